using System.Collections.Immutable;
using Newtonsoft.Json;
using Newtonsoft.Json.Serialization;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.Json;

/// <summary>
/// The member <c>$exact</c>, by which a reader tells the form of a record: <c>true</c> for cluster version 9, and <c>10</c> for version
/// 10. Only an object that would otherwise be read differently has it. The highest mark in any place counts for the whole record.
/// </summary>
/// <remarks>
/// The root cannot carry the mark for all, because it may be a list or a dictionary. And a mark that is a member survives an
/// export, an edit with another program, and the revert of a part.
/// </remarks>
/// <param name="mayUseNewest">False while a silo of an earlier release may read the record.</param>
internal sealed class ExactMark(Func<bool> mayUseNewest) : IValueProvider
{
    public const string Name = "$exact";

    /// <summary>The forms of records, by the cluster versions that have introduced them (docs/reference/formats.md).</summary>
    public const int Unmarked = 8, Whole = 9, Newest = 10;

    private static readonly object WholeValue = true;
    private static readonly object NewestValue = Newest;

    private bool _isUnion;

    /// <summary>The members whose null only the newest form stores.</summary>
    private ImmutableArray<JsonMember> _nulls = [];

    public static bool IsIn(ReadOnlySpan<byte> json) => FormOf(json) > Unmarked;

    public static int FormOf(ReadOnlySpan<byte> json)
    {
        var form = Unmarked;
        var name = "$exact\""u8;
        while (json.IndexOf(name) is >= 0 and var at)
        {
            var isQuoted = json[..at] is [.., not (byte)'\\', (byte)'"'];
            json = json[(at + name.Length)..];
            if (!isQuoted || json.TrimStart(" \t\r\n"u8) is not [(byte)':', .. var value])
                continue;
            if (value.TrimStart(" \t\r\n"u8).StartsWith("10"u8))
                return Newest;
            form = Whole;
        }

        return form;
    }

    /// <summary>Lets a class read the mark. An earlier build of any class may have needed it.</summary>
    public static void Accept(JsonObjectContract contract) => new ExactMark(static () => false).AddTo(contract, typeof(bool), isNeeded: null);

    /// <summary>Lets a reader that refuses unknown names skip the mark. Its contract never writes it.</summary>
    public static void Skip(JsonObjectContract contract) => new ExactMark(static () => false).AddTo(contract, typeof(bool), static _ => false);

    /// <summary>Lets the objects of a class write the mark where they need it.</summary>
    public static void Write(JsonObjectContract contract, JsonProbe probe)
    {
        var members = JsonMember.Of(contract).ToList();
        var mark = new ExactMark(probe.MayUseNewest) { _isUnion = contract.CreatedType.UnionValue is not null };
        if (members.Exists(member => IdMembers.Contains(member.Property) || MayKeepInitialItems(member)))
        {
            mark.AddTo(contract, typeof(object), isNeeded: null);
            return;
        }

        var nullable = members.FindAll(member => member is { Property.Writable: true, IsParameter: false } && probe.StoresNull(member));
        IValueProvider[] texts = [.. nullable.Where(member => member.Type == typeof(string)).Select(member => member.Property.ValueProvider!)];
        if (nullable.Count > 0)
            mark.AddTo(contract, typeof(object), owner => HasNull(texts, owner) || mark.NeedsNewest(owner));
    }

    /// <summary>Lets a member store null in place of its initial object, although it is not declared nullable. Idempotent.</summary>
    public static void StoreNull(JsonMember member, JsonSerializerSettings given)
    {
        if (member.Owner.Properties.GetClosestMatchProperty(Name)?.ValueProvider is not ExactMark mark
            || !ImmutableInterlocked.Update(ref mark._nulls, all => all.Contains(member) ? all : all.Add(member)))
            return;
        var isWanted = member.Property.ShouldSerialize;
        member.Property.ShouldSerialize = owner => isWanted?.Invoke(owner) != false && mark.MayWrite(member, owner);
        member.IncludeDefaults(given, withNull: true);
    }

    public object GetValue(object target) => NeedsNewest(target) ? NewestValue : WholeValue;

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

    private bool MayWrite(JsonMember member, object owner) => member.Property.ValueProvider!.GetValue(owner) is not null || mayUseNewest();

    private bool NeedsNewest(object owner)
    {
        foreach (var member in _nulls)
        {
            if (member.Property.ValueProvider!.GetValue(owner) is null)
                return mayUseNewest();
        }

        return _isUnion && mayUseNewest();
    }

    /// <param name="isNeeded">Null if each object needs the mark.</param>
    private void AddTo(JsonObjectContract contract, Type type, Predicate<object>? isNeeded)
    {
        if (contract.Properties.Contains(Name))
            return;
        contract.Properties.Add(new()
        {
            PropertyName = Name,
            UnderlyingName = Name,
            PropertyType = type,
            ValueProvider = this,
            Readable = true,
            Writable = true,
            Required = Required.Default,
            ShouldSerialize = isNeeded,
        });
    }
}
