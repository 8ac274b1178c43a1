using System.Collections;
using System.Reflection;
using System.Runtime.CompilerServices;

namespace Orleans.Replication.Groups.States;

/// <summary>
/// Finds the data that a binary value would lose. A field is <i>omitted</i> if its class has a generated serializer, and
/// it has neither an <c>[Id]</c> nor <c>[NonSerialized]</c>. That alone is no loss: a constructor or a setter may restore it.
/// </summary>
/// <remarks>It reads only fields and items, so no getter of the application runs. It does not recurse.</remarks>
internal static class OmittedFields
{
    /// <summary>True if a value has an omitted field: in a declared type, or in a subclass that it holds.</summary>
    /// <param name="namesTypes">False if each object has its declared type. The objects are then not visited.</param>
    public static bool AreIn(object root, bool namesTypes) =>
        DeclaresOmitted(root) || (namesTypes && Walk(root, root).Any(pair => DeclaresOmitted(pair.Value)));

    /// <summary>Returns the name of an omitted field with another value in the decoded copy; null if there is none.</summary>
    public static string? FindLost(object root, object copy) => FindAllLost(root, copy).Select(NameOf).FirstOrDefault();

    /// <summary>Returns each omitted field with another value in the decoded copy, once.</summary>
    public static IEnumerable<FieldInfo> FindAllLost(object root, object copy) =>
        Walk(root, copy).Where(pair => pair.Omitted is not null && Differs(pair)).Select(pair => pair.Omitted!).Distinct();

    /// <summary>Returns the name in the source. The compiler puts that of a property or a parameter in angle brackets.</summary>
    public static string NameOf(FieldInfo field) => $"{field.DeclaringType}.{field.Name.TrimStart('<').Split('>')[0]}";

    private static IEnumerable<Pair> Walk(object root, object copy)
    {
        var seen = new HashSet<Pair>();
        var waiting = new Stack<Pair>([new(root, copy, Omitted: null)]);
        while (waiting.TryPop(out var pair))
        {
            yield return pair;
            if (pair.Value is null || pair.Copy is null)
                continue;
            var kind = ClassFields.Of(pair.Value.GetType());
            var hasParts = pair.Omitted is null ? kind.MayHoldOmitted : !kind.IsScalar && pair.Value != pair.Copy;
            if (!hasParts || !seen.Add(pair))
                continue;
            foreach (var part in PartsOf(kind, pair.Value, pair.Copy, pair.Omitted))
                waiting.Push(part);
        }
    }

    /// <summary>Compares two objects, without their parts.</summary>
    private static bool Differs(Pair pair)
    {
        var (value, copy, _) = pair;
        if (value is null || copy is null || ClassFields.Of(value.GetType()).IsScalar)
            return !Equals(value, copy);

        // A collection expression comes back as a list.
        return HasItems(value) && HasItems(copy)
            ? ItemsOf(value).Count != ItemsOf(copy).Count
            : value.GetType() != copy.GetType();
    }

    private static IEnumerable<Pair> PartsOf(ClassFields kind, object value, object copy, FieldInfo? omitted)
    {
        foreach (var (field, isOmitted) in value.GetType() == copy.GetType() ? kind.Fields : [])
            yield return new(field.GetValue(value), field.GetValue(copy), omitted ?? (isOmitted ? field : null));
        if (!kind.HasItems || !HasItems(copy))
            yield break;
        var copies = ItemsOf(copy);
        var byKey = kind.IsUnordered && value != copy ? copies.ToLookup(KeyOf) : null;
        foreach (var (item, atSamePlace) in ItemsOf(value).Zip(copies))
        {
            // An item without an equality of its own is only found by its place.
            var equal = byKey?[KeyOf(item)];
            yield return new(item, equal?.Count() == 1 ? equal.First() : atSamePlace, omitted);
        }
    }

    private static bool DeclaresOmitted(object? value) => value is not null && ClassFields.Of(value.GetType()).DeclaresOmitted;

    private static bool HasItems(object value) => ClassFields.Of(value.GetType()).HasItems;

    private static List<object?> ItemsOf(object collection)
    {
        if (collection is not IDictionary dictionary)
            return [.. ((IEnumerable)collection).Cast<object?>()];
        List<object?> items = [];
        var entries = dictionary.GetEnumerator();
        while (entries.MoveNext())
            items.Add(KeyValuePair.Create(entries.Key, entries.Value));
        return items;
    }

    private static object? KeyOf(object? item) => item is KeyValuePair<object, object?> entry ? entry.Key : item;

    /// <summary>The objects at the same place in a value and in its copy. Pairs are compared by reference.</summary>
    /// <param name="Omitted">The omitted field through which they are reached; null if they are stored.</param>
    private readonly record struct Pair(object? Value, object? Copy, FieldInfo? Omitted)
    {
        public bool Equals(Pair other) => Value == other.Value && Copy == other.Copy && Omitted == other.Omitted;

        public override int GetHashCode() =>
            HashCode.Combine(RuntimeHelpers.GetHashCode(Value), RuntimeHelpers.GetHashCode(Copy));
    }
}
