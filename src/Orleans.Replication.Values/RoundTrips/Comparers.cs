using System.Collections.Concurrent;
using System.Collections.Immutable;
using System.Reflection;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.RoundTrips;

/// <summary>The comparers of sets and dictionaries. A set that ignores case answers differently without its comparer.</summary>
internal static class Comparers
{
    /// <summary>By the interface of a comparer. It grows only with the types of the program.</summary>
    private static readonly ConcurrentDictionary<Type, object?> Defaults = [];

    /// <summary>By the collection within a view. It grows only with the types of the program.</summary>
    private static readonly ConcurrentDictionary<Type, PropertyInfo?> Properties = [];

    /// <summary>Returns the property with the comparer. For a read-only view, that is the protected one with its collection.</summary>
    /// <returns>Null for a collection without a comparer.</returns>
    public static PropertyInfo? PropertyOf(Type collection) => collection.Levels.FirstOrDefault(level => level.IsRuntimeCollection)
        ?.GetProperties(BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic)
        .FirstOrDefault(one => one.GetMethod is { IsFamily: true }
            ? one.Name is "Dictionary" or "Set" && one.PropertyType.IsGenericType
            : one.Name is nameof(HashSet<>.Comparer) or nameof(ImmutableHashSet<>.KeyComparer));

    public static bool Sorts(Type collection) => PropertyOf(collection)?.PropertyType.Definition == typeof(IComparer<>);

    /// <summary>Returns the comparer of a collection; null for the default one. An ordinal comparer counts as the default.</summary>
    public static object? In(object collection, PropertyInfo? property)
    {
        if (property?.GetValue(collection) is not { } comparer || ReferenceEquals(comparer, StringComparer.Ordinal))
            return null;
        if (property.GetMethod!.IsFamily)
            return In(comparer, Properties.GetOrAdd(comparer.GetType(), PropertyOf));
        return ReferenceEquals(comparer, Defaults.GetOrAdd(property.PropertyType, FindDefault)) ? null : comparer;
    }

    /// <summary>A comparer of the application rarely has an <c>Equals</c>, so its class decides.</summary>
    public static bool AreEqual(object? one, object? other) =>
        Equals(one, other) || (one?.GetType() == other?.GetType() && (one is not StringComparer || one.GetType().IsOfApplication));

    private static object? FindDefault(Type contract) => contract.GenericTypeArguments is [var item]
        ? (contract.Definition == typeof(IComparer<>) ? typeof(Comparer<>) : typeof(EqualityComparer<>)).MakeGenericType(item)
            .GetProperty(nameof(Comparer<>.Default))!.GetValue(null)
        : null;
}
