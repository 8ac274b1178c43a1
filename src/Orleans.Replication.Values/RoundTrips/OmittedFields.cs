using System.Collections;
using System.Reflection;
using System.Runtime.CompilerServices;

namespace Orleans.Replication.Serialization.Classes;

/// <summary>
/// Finds the data that a binary value would lose. A field is <i>omitted</i> if its class has a generated serializer, and
/// it has neither an <c>[Id]</c> nor <c>[NonSerialized]</c>. That alone is no loss: a constructor or a setter may restore it.
/// </summary>
/// <remarks>It reads only fields and items, so no getter of the application runs. It does not recurse.</remarks>
internal static class OmittedFields
{
    /// <summary>True if a value has an omitted field: in a declared type, or in a subclass that it holds.</summary>
    /// <param name="namesTypes">False if each object has its declared type. The objects are then not visited.</param>
    /// <param name="limit">Null to visit the whole value.</param>
    public static bool AreIn(object root, bool namesTypes, Limit? limit = null) => DeclaresOmitted(root)
        || (namesTypes && Walk(root, root, limit ?? Limit.None()).Any(pair => DeclaresOmitted(pair.Value)));

    /// <summary>Returns the name of an omitted field with another value in the decoded copy; null if there is none.</summary>
    public static string? FindLost(object root, object copy) => FindAllLost(root, copy, Limit.None()).Select(NameOf).FirstOrDefault();

    /// <summary>Returns each omitted field with another value in the decoded copy, once.</summary>
    public static IEnumerable<FieldInfo> FindAllLost(object root, object copy, Limit limit) =>
        Walk(root, copy, limit).Where(pair => pair.Omitted is not null && Differs(pair, limit)).Select(pair => pair.Omitted!).Distinct();

    /// <summary>Returns the name in the source. The compiler puts that of a property or a parameter in angle brackets.</summary>
    public static string NameOf(FieldInfo field) => $"{field.DeclaringType}.{field.Name.TrimStart('<').Split('>')[0]}";

    private static IEnumerable<Pair> Walk(object root, object copy, Limit limit)
    {
        var seen = new HashSet<Pair>();
        var waiting = new Stack<Pair>([new(root, copy, Omitted: null)]);
        while (waiting.TryPop(out var pair))
        {
            yield return pair;
            if (pair.Value is null || pair.Copy is null || limit.IsReached)
                continue;
            var kind = ClassFields.Of(pair.Value.GetType());
            var hasParts = pair.Omitted is null ? kind.MayHoldOmitted : !kind.IsScalar && pair.Value != pair.Copy;
            if (!hasParts || !seen.Add(pair))
                continue;
            foreach (var part in PartsOf(kind, pair.Value, pair.Copy, pair.Omitted, limit))
                waiting.Push(part);
        }
    }

    /// <summary>Compares two objects, without their parts.</summary>
    private static bool Differs(Pair pair, Limit limit)
    {
        var (value, copy, _) = pair;
        if (value is null || copy is null || ClassFields.Of(value.GetType()).IsScalar)
            return !Equals(value, copy);
        if (!HasItems(value) || !HasItems(copy))
            return value.GetType() != copy.GetType();

        // A collection expression comes back as a list.
        if (value is ICollection items && copy is ICollection copies)
            return items.Count != copies.Count;
        return !limit.IsReached && ItemsOf(value, limit).Count != ItemsOf(copy, limit).Count;
    }

    private static IEnumerable<Pair> PartsOf(ClassFields kind, object value, object copy, FieldInfo? omitted, Limit limit)
    {
        limit.Count(kind.Fields.Length);
        foreach (var (field, isOmitted) in value.GetType() == copy.GetType() ? kind.Fields : [])
            yield return new(field.GetValue(value), field.GetValue(copy), omitted ?? (isOmitted ? field : null));
        if (!kind.HasItems || !HasItems(copy))
            yield break;
        var copies = ItemsOf(copy, limit);
        var byKey = kind.IsUnordered && value != copy ? copies.ToLookup(KeyOf) : null;
        foreach (var (item, atSamePlace) in ItemsOf(value, limit).Zip(copies))
        {
            // An item without an equality of its own is only found by its place. But an equal one may be beyond the limit.
            var equal = byKey?[KeyOf(item)];
            if (equal?.Count() == 1)
                yield return new(item, equal.First(), omitted);
            else if (byKey is null || copies.Count < limit.MaxItems)
                yield return new(item, atSamePlace, omitted);
        }
    }

    private static bool DeclaresOmitted(object? value) => value is not null && ClassFields.Of(value.GetType()).DeclaresOmitted;

    private static bool HasItems(object value) => ClassFields.Of(value.GetType()).HasItems;

    private static List<object?> ItemsOf(object collection, Limit limit)
    {
        var all = collection is IDictionary dictionary ? EntriesOf(dictionary) : ((IEnumerable)collection).Cast<object?>();
        var items = all.Take(limit.MaxItems).ToList();
        limit.Count(items.Count);
        return items;
    }

    private static IEnumerable<object?> EntriesOf(IDictionary dictionary)
    {
        var entries = dictionary.GetEnumerator();
        while (entries.MoveNext())
            yield return KeyValuePair.Create(entries.Key, entries.Value);
    }

    private static object? KeyOf(object? item) => item is KeyValuePair<object, object?> entry ? entry.Key : item;

    /// <summary>Limits one walk. At the limit, the walk opens no more objects, and only compares those that it has found.</summary>
    /// <param name="maxParts">The fields and items that it reads in all.</param>
    /// <param name="maxItems">The items that it reads of one collection.</param>
    internal sealed class Limit(long maxParts, int maxItems)
    {
        private long _parts;

        public int MaxItems => maxItems;

        public bool IsReached => _parts >= maxParts;

        public static Limit None() => new(long.MaxValue, int.MaxValue);

        public void Count(int parts) => _parts += parts;
    }

    /// <summary>The objects at the same place in a value and in its copy. Pairs are compared by reference.</summary>
    /// <param name="Omitted">The omitted field through which they are reached; null if they are stored.</param>
    private readonly record struct Pair(object? Value, object? Copy, FieldInfo? Omitted)
    {
        public bool Equals(Pair other) => Value == other.Value && Copy == other.Copy && Omitted == other.Omitted;

        public override int GetHashCode() =>
            HashCode.Combine(RuntimeHelpers.GetHashCode(Value), RuntimeHelpers.GetHashCode(Copy));
    }
}
