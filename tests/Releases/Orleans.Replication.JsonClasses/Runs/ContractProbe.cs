using System.Reflection;
using Newtonsoft.Json;
using Newtonsoft.Json.Linq;
using Orleans.Replication.JsonClasses.Classes;
using Orleans.Replication.Serialization.Contracts;

namespace Orleans.Replication.JsonClasses.Runs;

/// <summary>Checks the state contract of a class. It edits the record, to see which members the real reader uses.</summary>
internal sealed class ContractProbe(Assembly library, IServiceProvider services)
{
    /// <summary>No generated type can be read from both values. So only a reader that skips the member accepts both.</summary>
    private static readonly string[] Unreadable = ["""{ "$type": "No.Such.Class, Nowhere" }""", "[[true]]"];

    private readonly Worker _worker = new(library, CurrentSerializer.From(services));

    /// <summary>The number of members for which the reader has confirmed that they are computed.</summary>
    public int ComputedMembers { get; private set; }

    /// <summary>The number of members for which the reader has confirmed that they are read.</summary>
    public int ReadMembers { get; private set; }

    /// <summary>The number of <see cref="DoubleEdit"/>s after which the reader has lost a value.</summary>
    public int LosingEdits { get; private set; }

    /// <param name="record">What this checkout has written; null if it could not.</param>
    public IEnumerable<string> FindFaults(StateClass state, string? record)
    {
        var root = library.GetType($"C{state.Number}.Case")!.GetMethod("Create")!.ReturnType;
        var contract = CurrentSerializer.Describe(services, root);
        var parsed = ContractText.Parse(ContractText.Write(contract));
        var found = ContractComparison.Compare(parsed, parsed.States.Values.Single(), contract, contract.States.Values.Single(), new());
        foreach (var finding in found.Breaks.Concat(found.Notes))
            yield return $"It differs from its own text: {finding}";
        if (parsed.HashOf(parsed.States.Values.Single()) != contract.HashOf(contract.States.Values.Single()))
            yield return "Its text has another hash.";
        foreach (var type in contract.Types.Where(type => type.Kind == TypeKind.Opaque))
            yield return $"{type.Type} could not be described.";

        var name = $"C{state.Number}.{(state.Nesting == Nesting.Base ? "Root" : "State")}";
        var described = contract.Types.FirstOrDefault(type => type.Type.Text == name);
        if (described is null && state.Conversion == default)
            yield return $"{name} has no converter, but is not described.";

        // Only the generated members end with their position. Inner classes can have the other names too.
        var members = described?.Members.ConvertAll(member => CurrentSerializer.AsRead(described, member)) ?? [];
        foreach (var member in members.FindAll(member => char.IsDigit(member.Name[^1])))
        {
            if (record is not null && Check(state, record, member, edit => edit.IsNamed(contract, described!, member)) is { } fault)
                yield return fault;
        }
    }

    private static JToken Parse(string record) =>
        JsonConvert.DeserializeObject<JToken>(record, new JsonSerializerSettings { DateParseHandling = DateParseHandling.None })!;

    private static List<JProperty> Find(JToken json, string name) => json is JContainer container
        ? [.. container.Descendants().OfType<JProperty>().Where(one => one.Name.Equals(name, StringComparison.OrdinalIgnoreCase))]
        : [];

    /// <summary>True if the record has the member, and no other member refers to an object within it.</summary>
    private static bool IsSeparate(JToken json, string name)
    {
        var members = Find(json, name);
        var ids = members.SelectMany(member => Find(member, "$id")).Select(id => $"{id.Value}");
        return members.Count > 0 && !ids.Intersect(Find(json, "$ref").Select(reference => $"{reference.Value}")).Any();
    }

    /// <summary>
    /// JSON fills an object that it cannot set. But it skips a null, a shared list, and a list that it has filled through a view.
    /// A contract runs no constructor, so it cannot see which object a member has.
    /// </summary>
    private static bool DependsOnInitialValue(StateClass state, string name) => Array.Exists(state.Members, member =>
        member.Expand("@") == name && member.Kind is { Initial: "default", Type: [.., '?'] } or { Name: "view" or "empty static list" }
        && (member.HasPrivateSetter || member.Setter == Setter.GetOnly));

    /// <returns>Null if the contract is right, or if this record cannot show that.</returns>
    private string? Check(StateClass state, string record, MemberContract member, Func<DoubleEdit, bool> isNamed)
    {
        if (!IsSeparate(Parse(record), member.Name))
            return null;
        var whole = ReadEdited(_ => { });
        var without = ReadEdited(stored => stored.Remove());
        if (whole.Error is not null || without.Error is not null || !IsSame(ReadEdited(_ => { })))
            return null;
        var isUsed = !IsSame(without);
        if (member.Type.IsComputed)
        {
            ComputedMembers += isUsed ? 0 : 1;
            return isUsed ? $"{member.Name} is described as computed, but the reader gives its value back." : null;
        }

        ReadMembers += isUsed ? 1 : 0;
        if (isUsed)
            return CheckDoubleEdit();
        if (member.Type.WithoutNull.IsOpaque || DependsOnInitialValue(state, member.Name))
            return null;
        var isSkipped = Array.TrueForAll(Unreadable, value => IsSame(ReadEdited(stored => stored.Value = JToken.Parse(value))));
        return isSkipped ? $"{member.Name} is described as {member.Type}, but the reader skips it." : null;

        // The edits take turns, so that each member costs one more read.
        string? CheckDoubleEdit()
        {
            var edit = DoubleEdit.All[(state.Number + member.Name[^1]) % DoubleEdit.All.Length];
            if (IsSame(ReadEdited(stored => stored.Replace(edit.UndoInRecord(stored)))))
                return null;
            LosingEdits++;
            return isNamed(edit) ? null : $"If {member.Name} {edit.Name}, its value is lost. But no break names that.";
        }

        bool IsSame(Outcome other) => other.Error is null && other.Seen.SequenceEqual(whole.Seen);

        Outcome ReadEdited(Action<JProperty> edit)
        {
            var json = Parse(record);
            Find(json, member.Name).ForEach(edit);
            return _worker.Read(state, json.ToString(Formatting.None));
        }
    }
}
