using Newtonsoft.Json;
using Newtonsoft.Json.Serialization;

namespace Orleans.Replication.Serialization.Json;

/// <summary>
/// The member <c>"$exact":true</c>, by which a reader tells a record of cluster version 9 from an earlier one. Only an object
/// that would otherwise be read differently has it. One mark in any place counts for the whole record.
/// </summary>
/// <remarks>
/// The root cannot carry the mark for all, because it may be a list or a dictionary. And a mark that is a member survives an
/// export, an edit with another program, and the revert of a part.
/// </remarks>
internal sealed class ExactMark : IValueProvider
{
    public const string Name = "$exact";

    private static readonly object True = true;

    public static bool IsIn(ReadOnlySpan<byte> json)
    {
        var name = "$exact\""u8;
        while (json.IndexOf(name) is >= 0 and var at)
        {
            var isQuoted = json[..at] is [.., not (byte)'\\', (byte)'"'];
            json = json[(at + name.Length)..];
            if (isQuoted && json.TrimStart(" \t\r\n"u8) is [(byte)':', ..])
                return true;
        }

        return false;
    }

    /// <summary>Lets a class read the mark. An earlier build of any class may have needed it.</summary>
    public static void Accept(JsonObjectContract contract) => Add(contract, isNeeded: null);

    /// <summary>Lets a reader that refuses unknown names skip the mark. Its contract never writes it.</summary>
    public static void Skip(JsonObjectContract contract) => Add(contract, isNeeded: static _ => false);

    /// <summary>Lets the objects of a class write the mark where they need it.</summary>
    /// <returns>False if they never need it.</returns>
    public static bool Write(JsonObjectContract contract, JsonProbe probe)
    {
        var members = JsonMember.Of(contract).ToList();
        if (members.Exists(member => IdMembers.Contains(member.Property) || MayKeepInitialItems(member)))
            return Add(contract, isNeeded: null);
        IValueProvider[] texts = [.. from member in members
                                     where member is { Property.Writable: true, IsParameter: false } && probe.StoresNull(member)
                                     select member.Property.ValueProvider];
        return texts.Length > 0 && Add(contract, owner => HasNull(texts, owner));
    }

    public object GetValue(object target) => True;

    public void SetValue(object target, object? value)
    {
        // The reader has looked for the mark before it began.
    }

    /// <summary>A list with a setter is corrected in any record.</summary>
    private static bool MayKeepInitialItems(JsonMember member) =>
        member.HoldsCollection && !(member.Property.Writable && JsonProbe.IsList(member.Type));

    private static bool HasNull(IValueProvider[] texts, object owner)
    {
        foreach (var text in texts)
        {
            if (text.GetValue(owner) is null)
                return true;
        }

        return false;
    }

    /// <param name="isNeeded">Null if each object needs the mark.</param>
    private static bool Add(JsonObjectContract contract, Predicate<object>? isNeeded)
    {
        if (contract.Properties.Contains(Name))
            return false;
        contract.Properties.Add(new()
        {
            PropertyName = Name,
            UnderlyingName = Name,
            PropertyType = typeof(bool),
            ValueProvider = new ExactMark(),
            Readable = true,
            Writable = true,
            Required = Required.Default,
            ShouldSerialize = isNeeded,
        });
        return true;
    }
}
