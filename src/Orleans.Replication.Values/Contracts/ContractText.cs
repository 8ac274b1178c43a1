using System.Globalization;
using System.Runtime.CompilerServices;
using System.Text;
using System.Text.RegularExpressions;
using Orleans.Replication.Groups.Catalog;
using static Orleans.Replication.Serialization.Contracts.StoredType;

namespace Orleans.Replication.Serialization.Contracts;

/// <summary>
/// The text of a <see cref="ContractSet"/>, in an application's file and in the cluster. docs/reference/formats.md defines
/// it. A line without indentation needs no other line, so the order of states and types has no meaning.
/// </summary>
/// <remarks>
/// A line that starts with <c>#+</c> is a remark. Release 0.7.0 takes it for a comment, no hash depends on it, and a parser
/// skips a remark that it does not know. So whatever a later release adds to a contract must be a remark.
/// </remarks>
internal static partial class ContractText
{
    private const string Retired = "retired";
    private const string Required = "required";
    private const string Remark = "#+";
    private const string IdMember = "id-member";
    private const string Union = "union";

    /// <summary>See <see cref="ContractSet.HasMarks"/>.</summary>
    private const string WithMarks = "with-marks";

    private static readonly CultureInfo Invariant = CultureInfo.InvariantCulture;

    /// <summary>A class is written for each state that contains it.</summary>
    private static readonly ConditionalWeakTable<TypeContract, string> Written = [];

    public static string Write(ContractSet set)
    {
        var text = new StringBuilder($"{Remark} {WithMarks}\n");
        foreach (var line in set.States.Values.Select(Write).Order(StringComparer.Ordinal))
            text.Append(line);
        var types = set.Types.OrderBy(type => type.Type.Text, StringComparer.Ordinal)
            .ThenBy(type => type.Format, StringComparer.Ordinal);
        foreach (var type in types)
            text.Append('\n').Append(Write(type));
        return text.ToString();
    }

    public static string Write(StateContract state)
    {
        var (grainType, stateName, provider) = state.Address;
        var (kind, name) = DataNames.Split(provider);
        var naming = state.IsBinary || state.Naming == StoredNaming.All ? "" : $" class-names {Word(state.Naming)}";
        return $"state {DataNames.Of(Escape(grainType), Escape(stateName))} in {DataNames.Of(kind, Escape(name))} "
            + $"{state.Format} {state.Type}{naming}\n";
    }

    public static string Write(TypeContract type) => Written.GetValue(type, WriteLines);

    /// <summary>Returns the remark of one of the <see cref="TypeContract.IdMembers"/>.</summary>
    public static string RemarkOf(MemberContract member) =>
        $"{IdMember} {Escape(member.Name)} {member.Type}{(member.IsObsolete ? " obsolete" : "")}";

    /// <summary>Returns a text as release 0.7.0 writes it.</summary>
    public static string WithoutRemarks(string text) => text.Contains(Remark, StringComparison.Ordinal) ? Remarks().Replace(text, "") : text;

    /// <summary>Reads what <see cref="Write(ContractSet)"/> has written. It parses only the types that have changed.</summary>
    /// <param name="known">The result shares each of these types that has the same text.</param>
    /// <exception cref="FormatException">A line is malformed.</exception>
    public static ContractSet Parse(string text, ContractSet known)
    {
        var byText = known.Types.ToDictionary(Write, StringComparer.Ordinal).GetAlternateLookup<ReadOnlySpan<char>>();
        var changed = new StringBuilder();
        List<TypeContract> shared = [];
        foreach (var range in text.AsSpan().Split("\n\n"))
        {
            var withLineEnd = text.AsSpan(range.Start..Math.Min(range.End.Value + 1, text.Length));
            if (byText.TryGetValue(withLineEnd, out var type))
                shared.Add(type);
            else
                changed.Append(withLineEnd);
        }

        var set = Parse(changed.ToString());
        return shared.TrueForAll(set.TryAdd) ? set : throw Repeated();
    }

    /// <exception cref="FormatException">A line is malformed. The message has its number.</exception>
    public static ContractSet Parse(string text)
    {
        var set = new ContractSet();
        var number = 0;
        TypeContract? open = null, remarked = null;
        foreach (var line in text.AsSpan().EnumerateLines())
        {
            number++;
            var words = line.ToString().Split((char[]?)null, StringSplitOptions.RemoveEmptyEntries);
            try
            {
                if (words is [Remark, _, ..])
                    remarked = AddRemark(set, remarked, isIndented: char.IsWhiteSpace(line[0]), words[1..]);
                if (words is [] or [['#', ..], ..])
                    continue;
                if (words[0] is "<<<<<<<" or "=======" or ">>>>>>>" or "|||||||")
                    throw Conflict();
                if (char.IsWhiteSpace(line[0]))
                    AddLine(open ?? throw new FormatException("It is indented, but follows no class."), words);
                else
                    open = remarked = Begin(set, words);
            }
            catch (Exception error) when (error is FormatException or OverflowException)
            {
                throw new FormatException($"Line {number} cannot be read. {error.Message}", error);
            }
        }

        return set;
    }

    private static string WriteLines(TypeContract type)
    {
        var sign = type.IsOfRetiredSubclass ? $"{Remark} " : "";
        var text = new StringBuilder($"{sign}{type.Format} {Word(type.Kind)} {type.Type}\n");
        foreach (var line in LinesOf(type))
            text.Append("  ").Append(sign).Append(line).Append('\n');
        foreach (var line in RemarksOf(type).Order(StringComparer.Ordinal))
            text.Append($"  {Remark} ").Append(line).Append('\n');
        return text.ToString();
    }

    private static IEnumerable<string> RemarksOf(TypeContract type) =>
    [
        .. type.Members.Where(member => member is { IsObsolete: true, IsRetired: false }).Select(one => $"obsolete {Escape(one.Name)}"),
        .. type.IdMembers.Select(RemarkOf),
        .. type.IsUnion ? [Union] : (string[])[],
        .. type.Members.Where(member => member.IsFilled).Select(one => $"filled {KeyOf(one, type)}"),
        .. type.Members.Where(member => member.IsKept).Select(one => $"kept {KeyOf(one, type)}"),
        .. type.Members.Where(member => member.WasDropped).Select(one => $"dropped {KeyOf(one, type)}"),
        .. type.Computed.Select(name => $"{Retired} getter {Escape(name)}"),
        .. type.RetiredSubclasses.Select(subclass => $"{Retired} subclass {subclass}"),
        .. type.RetiredByName.Select(value => $"{Retired} named-{LineOf(value)}"),
    ];

    /// <summary>A retired binary member can have the name of another one.</summary>
    private static string KeyOf(MemberContract member, TypeContract owner) => owner.Format == StateContract.Binary
        ? string.Create(Invariant, $"{member.Place.Section}.{member.Place.Id}")
        : Escape(member.Name);

    /// <summary>Matches a remark. Before the first line of a type, it also matches the empty line.</summary>
    [GeneratedRegex(@"^\n?#\+ .*\n|^ +#\+ .*\n", RegexOptions.Multiline)]
    private static partial Regex Remarks();

    private static string Word<T>(T value)
        where T : Enum => value.ToString().ToLowerInvariant();

    private static T Word<T>(string word)
        where T : struct, Enum =>
        char.IsAsciiLetter(word[0]) && Enum.TryParse<T>(word, ignoreCase: true, out var value) ? value : throw Unknown();

    private static FormatException Unknown() =>
        new("It is no line of a contract. If a later version of this package has written it, update the package.");

    private static string Plain(string word) => Uri.UnescapeDataString(word);

    private static IEnumerable<string> LinesOf(TypeContract type)
    {
        var ordinal = StringComparer.Ordinal;
        foreach (var alias in type.Aliases)
            yield return $"alias {Escape(alias)}";
        foreach (var name in type.FormerNames.Order(ordinal))
            yield return $"former-name {name}";
        foreach (var name in type.RetiredNames.Select(one => $"{one.FullName} {Escape(one.Alias ?? "")}".TrimEnd()).Order(ordinal))
            yield return $"{Retired} name {name}";
        foreach (var mark in type.Marks)
            yield return mark;
        if (type.Sections != 1)
            yield return string.Create(Invariant, $"sections {type.Sections}");
        if (type.Numbers.Text != "int")
            yield return $"numbers {type.Numbers}";
        foreach (var member in type.Members.OrderBy(one => one.Place).ThenBy(one => one.Name, ordinal))
            yield return Retire(member.IsRetired, LineOf(member, type));
        foreach (var value in type.Values.OrderBy(one => one.Number).ThenBy(one => one.Name, ordinal))
            yield return Retire(value.IsRetired, LineOf(value));
        foreach (var subclass in type.Subclasses.Select(one => one.Text).Order(ordinal))
            yield return $"subclass {subclass}";

        static string Retire(bool isRetired, string line) => isRetired ? $"{Retired} {line}" : line;
    }

    private static string LineOf(ValueContract value)
    {
        var stored = value.StoredName == value.Name ? "" : $" as {Escape(value.StoredName)}";
        return string.Create(Invariant, $"value {value.Number} {value.Name}{stored}");
    }

    private static string LineOf(MemberContract member, TypeContract owner)
    {
        var declaration = $"{Escape(member.Name)} {member.Type}";
        if (owner.Format != StateContract.Binary)
            return member.IsRequired ? $"member {declaration} {Required}" : $"member {declaration}";
        var (section, id) = member.Place;
        return string.Create(Invariant, $"{(member.HasId ? "id" : "position")} {section}.{id} {declaration}");
    }

    /// <returns>The type to which the next lines belong; null after a state.</returns>
    private static TypeContract? Begin(ContractSet set, string[] words)
    {
        if (words is ["state", var name, "in", var provider, var format, var stored, .. var rest])
        {
            var naming = rest switch
            {
                [] => StoredNaming.All,
                ["class-names", var word] => Word<StoredNaming>(word),
                _ => throw Unknown(),
            };
            var (grainType, stateName) = DataNames.Split(name);
            var address = new StateAddress(Plain(grainType), Plain(stateName), Plain(provider));
            return set.States.TryAdd(address, new(address, format, naming, StoredType.Parse(stored))) ? null : throw Repeated();
        }

        var type = TypeOf(words);
        return set.TryAdd(type) ? type : throw Repeated();
    }

    private static TypeContract TypeOf(string[] words) =>
        words is [var format, var kind, var text] ? new(format, Word<TypeKind>(kind), StoredType.Parse(text)) : throw Unknown();

    /// <param name="open">The type to which an indented remark belongs.</param>
    /// <returns>The type to which the next remarks belong.</returns>
    private static TypeContract? AddRemark(ContractSet set, TypeContract? open, bool isIndented, string[] words)
    {
        try
        {
            if (words is [WithMarks])
            {
                set.HasMarks = true;
                return open;
            }

            if (!isIndented)
                return TypeOf(words) with { IsOfRetiredSubclass = true } is var type && set.TryAdd(type) ? type : null;
            if (open is not null)
                AddRemark(open, words);
        }
        catch (Exception error) when (error is FormatException or OverflowException)
        {
            // A later release has written it, or it is a comment of the application.
        }

        return isIndented ? open : null;
    }

    private static void AddRemark(TypeContract type, string[] words)
    {
        switch (words)
        {
            case ["obsolete", var name]:
                if (type.Members.FindIndex(member => !member.IsRetired && member.Name == Plain(name)) is >= 0 and var at)
                    type.Members[at] = type.Members[at] with { IsObsolete = true };
                break;
            case [IdMember, var name, var stored, .. var rest]:
                type.IdMembers.Add(new(Plain(name), StoredType.Parse(stored)) { IsObsolete = rest is ["obsolete", ..] });
                break;
            case [("filled" or "kept" or "dropped") and var word, var key]:
                if (type.Members.FindIndex(member => KeyOf(member, type) == key) is >= 0 and var index)
                    type.Members[index] = With(type.Members[index], word);
                break;
            case [Union]:
                type.IsUnion = true;
                break;
            case [Retired, "getter", var name]:
                type.Computed.Add(Plain(name));
                break;
            case [Retired, "subclass", var subclass]:
                type.RetiredSubclasses.Add(StoredType.Parse(subclass));
                break;
            case [Retired, "named-value", .. var value]:
                type.RetiredByName.Add(ValueOf(value, isRetired: true));
                break;
            case var _ when type.IsOfRetiredSubclass:
                AddLine(type, words);
                break;
        }
    }

    private static MemberContract With(MemberContract member, string remark) => remark switch
    {
        "filled" => member with { IsFilled = true },
        "kept" => member with { IsKept = true },
        _ => member with { WasDropped = true },
    };

    private static ValueContract ValueOf(ReadOnlySpan<string> words, bool isRetired) => words switch
    {
        [var number, var name] => new(name, long.Parse(number, Invariant), name, isRetired),
        [var number, var name, "as", var stored] => new(name, long.Parse(number, Invariant), Plain(stored), isRetired),
        _ => throw Unknown(),
    };

    private static FormatException Conflict() =>
        new("It is the mark of a merge conflict. Take the whole file from the branch that you deploy, and run the test again.");

    private static FormatException Repeated() => new("It repeats an earlier line. Keep only one of them.");

    private static void AddLine(TypeContract type, string[] line)
    {
        var isRetired = line[0] == Retired;
        switch (line.AsSpan(isRetired ? 1 : 0))
        {
            case ["alias", var alias]:
                type.Aliases.Add(Plain(alias));
                break;
            case ["former-name", var name]:
                type.FormerNames.Add(name);
                break;
            case ["name", var name, .. { Length: <= 1 } alias] when isRetired:
                type.RetiredNames.Add(new(name, alias.IsEmpty ? null : Plain(alias[0])));
                break;
            case [var mark] when ContractMarks.IsMark(mark):
                type.Marks.Add(mark);
                break;
            case ["sections", var count]:
                type.Sections = int.Parse(count, NumberStyles.None, Invariant);
                break;
            case ["numbers", var numbers]:
                type.Numbers = StoredType.Parse(numbers);
                break;
            case ["member", var name, var stored, .. var rest] when rest is [] or [Required]:
                type.Members.Add(new(Plain(name), StoredType.Parse(stored)) { IsRequired = !rest.IsEmpty, IsRetired = isRetired });
                break;
            case [("id" or "position") and var kind, var place, var name, var stored] when place.Split('.') is [var section, var id]:
                var at = (int.Parse(section, NumberStyles.None, Invariant), uint.Parse(id, NumberStyles.None, Invariant));
                type.Members.Add(new(Plain(name), StoredType.Parse(stored), at) { HasId = kind == "id", IsRetired = isRetired });
                break;
            case ["value", .. var value]:
                type.Values.Add(ValueOf(value, isRetired));
                break;
            case ["subclass", var subclass]:
                type.Subclasses.Add(StoredType.Parse(subclass));
                break;
            default:
                throw Unknown();
        }
    }
}
