using System.Collections;
using System.Reflection;
using System.Runtime.CompilerServices;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.RoundTrips;

/// <summary>A member that would come back changed. Its texts never contain a value, because they reach logs and callers.</summary>
/// <param name="Member">Null if the value is in no class of the application.</param>
internal sealed record ValueDifference(MemberInfo? Member, string Problem)
{
    public override string ToString() => $"{(Member is null ? "It" : $"The member {Member.DeclaringType}.{Member.Name}")} {Problem}";
}

/// <summary>Limits one comparison. At the limit, it opens no more objects, and only compares those that it has found.</summary>
/// <param name="MaxParts">The members and items that it reads in all.</param>
/// <param name="MaxItems">The items that it reads of one collection.</param>
internal sealed record WorkLimit(long MaxParts, int MaxItems);

/// <summary>Compares one value with its decoded copy. It does not recurse. Not thread-safe.</summary>
/// <param name="limit">Null to compare the whole value.</param>
internal sealed class ValueComparison(ComparisonRules rules, WorkLimit? limit = null)
{
    private const string HalfCharacter = "has half of a character, such as a cut emoji, which cannot be stored. Cut text with StringInfo.";
    private const string ReservedKey = "has a key that JSON uses itself, such as $id or $type. Put a prefix before keys from users.";
    private const string OtherValue = "would be read with another value.";
    private const string OtherType = "would be read as another type. Declare its exact type, and give it no initial value of another one.";

    private readonly Stack<Pair> _waiting = [];
    private readonly HashSet<Pair> _seen = [];

    /// <summary>Null if the first difference ends the comparison. Otherwise only omitted members count, and these have differed.</summary>
    private HashSet<MemberInfo>? _lost;

    private bool _opensSameObjects;
    private long _parts;

    private int MaxItems => limit?.MaxItems ?? int.MaxValue;

    /// <summary>Returns the first difference; null if there is none.</summary>
    public ValueDifference? Find(object? value, object? copy)
    {
        var difference = Compare(value, copy, place: default);
        while (difference is null && _waiting.TryPop(out var pair))
            difference = Open(pair);
        return difference;
    }

    /// <summary>Returns each omitted member that has another value in the copy.</summary>
    public HashSet<MemberInfo> FindLost(object value, object copy)
    {
        _lost = [];
        Find(value, copy);
        return _lost;
    }

    /// <summary>True if a value has an object of a wanted type, among those that may hold an omitted member.</summary>
    public bool Contains(object value, Func<Type, bool> isWanted)
    {
        _lost = [];
        _opensSameObjects = true;
        Compare(value, value, place: default);
        while (_waiting.TryPop(out var pair))
        {
            if (isWanted(pair.Type.Type))
                return true;
            Open(pair);
        }

        return false;
    }

    /// <summary>A getter that throws has no value to lose.</summary>
    private static bool TryGet(MemberInfo member, object owner, out object? value)
    {
        try
        {
            value = member is FieldInfo field ? field.GetValue(owner) : ((PropertyInfo)member).GetValue(owner);
            return true;
        }
        catch (TargetInvocationException)
        {
            value = null;
            return false;
        }
    }

    private static string? ProblemOf(object value, object copy)
    {
        if (value is string text ? !Scalars.IsKept(text) : value is char character && !Scalars.IsKept(character))
            return HalfCharacter;
        return value.GetType() == copy.GetType() ? null : OtherType;
    }

    /// <summary>Returns the items of a collection. An item of a set is its own key.</summary>
    private List<(object? Key, object? Value)> EntriesOf(object collection)
    {
        List<(object? Key, object? Value)> entries = [];
        if (collection is IDictionary dictionary)
        {
            for (var entry = dictionary.GetEnumerator(); entries.Count < MaxItems && entry.MoveNext();)
                entries.Add((entry.Key, entry.Value));
        }
        else
        {
            entries.AddRange(((IEnumerable)collection).Cast<object?>().Take(MaxItems).Select(item => (item, (object?)null)));
        }

        _parts += entries.Count;
        return entries;
    }

    /// <summary>Compares scalars at once, and lets other objects wait.</summary>
    private ValueDifference? Compare(object? value, object? copy, Place place)
    {
        if (ReferenceEquals(value, copy) && (value is null || !_opensSameObjects))
            return null;
        var type = rules.Of((value ?? copy)!.GetType());
        if (type.Mode == ComparisonMode.Converted || (_lost is not null && !place.IsOmitted && !type.MayHoldOmitted))
            return null;
        if (value is null || copy is null)
            return Report(place);
        if (type.Mode == ComparisonMode.Opaque)
            return null;
        if (type.Mode == ComparisonMode.Scalar)
            return Scalars.AreEqual(value, copy) ? null : Report(place, ProblemOf(value, copy));

        // A member such as IReadOnlyList<T> may get its items in another collection.
        if (value.GetType() != copy.GetType() && !(type is { HasItems: true, Members: [] } && rules.Of(copy.GetType()).HasItems))
            return Report(place, OtherType);
        var pair = new Pair(value, copy, type, place);
        if (value is ValueType || _seen.Add(pair))
            _waiting.Push(pair);
        return null;
    }

    private ValueDifference? Open(Pair pair)
    {
        if (_parts >= limit?.MaxParts)
            return pair.HasOtherCount ? Report(pair.Place) : null;
        return CompareMembers(pair) ?? (pair.Type.HasItems ? CompareItems(pair) : null);
    }

    private ValueDifference? CompareMembers(Pair pair)
    {
        _parts += pair.Type.Members.Length;
        foreach (var member in pair.Type.Members)
        {
            // The fields of a tuple mean nothing to the application, so its own member is named.
            var place = pair.Type.IsHolder || pair.Place.IsOmitted ? pair.Place : new(member, pair.Type.Omitted.Contains(member));
            if (TryGet(member, pair.Value, out var value)
                && (TryGet(member, pair.Copy, out var copy) ? Compare(value, copy, place) : Report(place)) is { } difference)
                return difference;
        }

        return null;
    }

    private ValueDifference? CompareItems(Pair pair)
    {
        var entries = EntriesOf(pair.Value);
        var copies = EntriesOf(pair.Copy);
        var hasOtherCount = entries.Count != copies.Count || pair.HasOtherCount;
        if (((hasOtherCount ? Report(pair.Place) : null) ?? CompareEntries(pair, entries, copies)) is not { } difference)
            return null;
        if (entries.Exists(entry => entry.Key is string text && !Scalars.IsKept(text)))
            return Report(pair.Place, HalfCharacter);
        var isReserved = rules.ReservesKeys && pair.Value is IDictionary && entries.Exists(entry => Scalars.IsReservedKey(entry.Key as string));
        return isReserved ? Report(pair.Place, ReservedKey) : difference;
    }

    private ValueDifference? CompareEntries(Pair pair, List<(object? Key, object? Value)> entries, List<(object? Key, object? Value)> copies)
    {
        ILookup<object?, (object? Key, object? Value)>? byKey = null;
        foreach (var (entry, atSamePlace) in entries.Zip(copies))
        {
            var partner = atSamePlace;
            if (pair.Type.IsUnordered && !Equals(entry.Key, partner.Key))
            {
                byKey ??= copies.ToLookup(copy => copy.Key);
                if (byKey.Contains(entry.Key))
                    partner = byKey[entry.Key].First();
                else if (copies.Count == MaxItems || !MayPairByPlace(entry.Key, pair.Copy))
                    continue;
            }

            if ((Compare(entry.Key, partner.Key, pair.Place) ?? Compare(entry.Value, partner.Value, pair.Place)) is { } difference)
                return difference;
        }

        return null;
    }

    /// <summary>
    /// A key without an equality of its own is found only by its place, and that is certain only if the reader has kept the order.
    /// A refusal must be certain. A search for omitted members must miss none.
    /// </summary>
    private bool MayPairByPlace(object? key, object copy) =>
        _lost is not null || copy.GetType().Is(TypeTraits.KeepsOrder) || (key is not null && rules.Of(key.GetType()).Mode == ComparisonMode.Scalar);

    /// <param name="problem">Null if the value is only another one.</param>
    /// <returns>Null if the comparison goes on.</returns>
    private ValueDifference? Report(Place place, string? problem = null)
    {
        if (_lost is null)
            return new(place.Member, problem ?? $"{OtherValue} {(place.Member is null ? "" : rules.RemedyFor(place.Member))}".TrimEnd());
        if (place.IsOmitted)
            _lost.Add(place.Member!);
        return null;
    }

    /// <param name="Member">The omitted member that leads to a value. Without one, the innermost member of the application.</param>
    private readonly record struct Place(MemberInfo? Member, bool IsOmitted);

    /// <summary>The objects at the same place in a value and in its copy. Pairs are compared by reference.</summary>
    private readonly record struct Pair(object Value, object Copy, ComparedType Type, Place Place)
    {
        public bool HasOtherCount => Type.HasItems && Value is ICollection items && Copy is ICollection copies && items.Count != copies.Count;

        public bool Equals(Pair other) =>
            Value == other.Value && Copy == other.Copy && (Place == other.Place || !(Place.IsOmitted || other.Place.IsOmitted));

        public override int GetHashCode() => HashCode.Combine(RuntimeHelpers.GetHashCode(Value), RuntimeHelpers.GetHashCode(Copy));
    }
}
