using System.Collections.Immutable;

namespace Orleans.Replication.Groups.States;

/// <summary>Decides whether several callers may get the same object of a type.</summary>
internal static class Immutability
{
    private static readonly HashSet<Type> Values =
    [
        typeof(string), typeof(decimal), typeof(Guid), typeof(DateTime), typeof(DateTimeOffset), typeof(TimeSpan),
        typeof(DateOnly), typeof(TimeOnly),
    ];

    private static readonly HashSet<Type> Containers =
    [
        typeof(Nullable<>), typeof(ImmutableArray<>), typeof(ImmutableList<>), typeof(ImmutableHashSet<>),
        typeof(ImmutableSortedSet<>), typeof(ImmutableDictionary<,>), typeof(ImmutableSortedDictionary<,>),
    ];

    /// <summary>
    /// True for a type with <see cref="ImmutableAttribute"/>, and for the immutable types of .NET. A generic type cannot
    /// speak for its arguments, so they must be immutable too.
    /// </summary>
    public static bool Of(Type type) => type.IsGenericType
        ? (IsMarked(type) || Containers.Contains(type.GetGenericTypeDefinition())) && type.GenericTypeArguments.All(Of)
        : IsMarked(type) || type.IsPrimitive || type.IsEnum || Values.Contains(type);

    private static bool IsMarked(Type type) => type.IsDefined(typeof(ImmutableAttribute), inherit: false);
}
