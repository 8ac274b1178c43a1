using System.Collections;
using System.Collections.Concurrent;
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

/// <summary>Finds the first difference between a value and its decoded copy. It does not recurse. Not thread-safe.</summary>
internal sealed class ValueComparison(StoredFormat format)
{
    private const string HalfCharacter = "has half of a character, such as a cut emoji, which cannot be stored. Cut text with StringInfo.";
    private const string ReservedKey = "has a key that JSON uses itself, such as $id or $type. Put a prefix before keys from users.";
    private const string OtherType = "would be read as another type. Declare its exact type, and give it no initial value of another one.";

    private readonly Stack<Pair> _waiting = [];
    private readonly HashSet<Pair> _seen = [];

    /// <returns>Null if each member that the format promises is equal.</returns>
    public ValueDifference? Find(object? value, object? copy)
    {
        var difference = Compare(value, copy, member: null);
        while (difference is null && _waiting.TryPop(out var pair))
            difference = CompareMembers(pair) ?? (pair.Shape.HasItems ? CompareItems(pair) : null);
        return difference;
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

    /// <summary>Returns the items of a collection. An item of a set is its own key.</summary>
    private static List<(object? Key, object? Value)> EntriesOf(object collection)
    {
        List<(object? Key, object? Value)> entries = [];
        if (collection is IDictionary dictionary)
        {
            for (var entry = dictionary.GetEnumerator(); entry.MoveNext();)
                entries.Add((entry.Key, entry.Value));
        }
        else
        {
            entries.AddRange(((IEnumerable)collection).Cast<object?>().Select(item => (item, (object?)null)));
        }

        return entries;
    }

    private static bool IsOneOf(object collection, params ReadOnlySpan<Type> definitions) =>
        collection.GetType().IsGenericType && definitions.Contains(collection.GetType().GetGenericTypeDefinition());

    /// <summary>Compares scalars at once, and lets other objects wait.</summary>
    private ValueDifference? Compare(object? value, object? copy, MemberInfo? member)
    {
        if (ReferenceEquals(value, copy))
            return null;
        var shape = format.ShapeOf((value ?? copy)!.GetType());
        if (shape.Likeness == Likeness.Converted)
            return null;
        if (value is null || copy is null)
            return Changed(member);
        if (shape.Likeness == Likeness.Opaque)
            return null;
        if (shape.Likeness == Likeness.Scalar)
            return Scalars.AreEqual(value, copy) ? null : Explain(value, copy, member);

        // A member such as IReadOnlyList<T> may get its items in another collection.
        if (value.GetType() != copy.GetType() && !(shape is { HasItems: true, Members: [] } && ClassFields.Of(copy.GetType()).HasItems))
            return new(member, OtherType);
        var pair = new Pair(value, copy, shape, member);
        if (value is ValueType || _seen.Add(pair))
            _waiting.Push(pair);
        return null;
    }

    private ValueDifference? CompareMembers(Pair pair)
    {
        foreach (var member in pair.Shape.Members)
        {
            // The fields of a tuple mean nothing to the application, so its own member is named.
            var named = pair.Shape.IsHolder ? pair.Member : member;
            if (TryGet(member, pair.Value, out var value)
                && (TryGet(member, pair.Copy, out var copy) ? Compare(value, copy, named) : Changed(named)) is { } difference)
                return difference;
        }

        return null;
    }

    private ValueDifference? CompareItems(Pair pair)
    {
        var entries = EntriesOf(pair.Value);
        var copies = EntriesOf(pair.Copy);
        var difference = entries.Count == copies.Count ? CompareEntries(pair, entries, copies) : Changed(pair.Member);
        if (difference is null)
            return null;
        if (entries.Exists(entry => entry.Key is string text && !Scalars.IsKept(text)))
            return new(pair.Member, HalfCharacter);
        var isReserved = format.ReservesKeys && pair.Value is IDictionary
            && entries.Exists(entry => Scalars.IsReservedKey(entry.Key as string));
        return isReserved ? new(pair.Member, ReservedKey) : difference;
    }

    private ValueDifference? CompareEntries(
        Pair pair, List<(object? Key, object? Value)> entries, List<(object? Key, object? Value)> copies)
    {
        var isUnordered = ClassFields.Of(pair.Value.GetType()).IsUnordered || IsOneOf(pair.Value, typeof(ConcurrentBag<>));
        var keepsOrder = !isUnordered || IsOneOf(pair.Copy, typeof(HashSet<>), typeof(Dictionary<,>), typeof(List<>));
        ILookup<object?, (object? Key, object? Value)>? byKey = null;
        foreach (var (index, entry) in entries.Index())
        {
            var partner = copies[index];
            if (isUnordered && !Equals(entry.Key, partner.Key))
            {
                // A key without an equality of its own is found only by its place, if the reader has kept the order.
                byKey ??= copies.ToLookup(copy => copy.Key);
                if (byKey.Contains(entry.Key))
                    partner = byKey[entry.Key].First();
                else if (!keepsOrder && (entry.Key is null || format.ShapeOf(entry.Key.GetType()).Likeness != Likeness.Scalar))
                    continue;
            }

            if ((Compare(entry.Key, partner.Key, pair.Member) ?? Compare(entry.Value, partner.Value, pair.Member)) is { } difference)
                return difference;
        }

        return null;
    }

    private ValueDifference Explain(object value, object copy, MemberInfo? member)
    {
        if (value is string text ? !Scalars.IsKept(text) : value is char character && !Scalars.IsKept(character))
            return new(member, HalfCharacter);
        return value.GetType() == copy.GetType() ? Changed(member) : new(member, OtherType);
    }

    private ValueDifference Changed(MemberInfo? member) =>
        new(member, $"would be read with another value. {(member is null ? "" : format.RemedyFor(member))}".TrimEnd());

    /// <summary>The objects at the same place in a value and in its copy. Pairs are compared by reference.</summary>
    /// <param name="Member">The innermost member of the application that holds them.</param>
    private readonly record struct Pair(object Value, object Copy, ValueShape Shape, MemberInfo? Member)
    {
        public bool Equals(Pair other) => Value == other.Value && Copy == other.Copy;

        public override int GetHashCode() => HashCode.Combine(RuntimeHelpers.GetHashCode(Value), RuntimeHelpers.GetHashCode(Copy));
    }
}
