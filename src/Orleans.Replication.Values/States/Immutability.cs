using System.Collections;
using System.Collections.Frozen;
using System.Collections.Immutable;
using System.Collections.ObjectModel;
using System.Reflection;
using System.Runtime.CompilerServices;

namespace Orleans.Replication.Serialization.Classes;

/// <summary>Decides whether several callers may get the same object of a type.</summary>
internal static class Immutability
{
    /// <summary>A generic class can have a member of its own kind with ever longer type arguments.</summary>
    private const int MaxTypes = 1_000;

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

    /// <summary>Collections without a way to change them, other than a cast.</summary>
    private static readonly HashSet<Type> ReadOnlyCollections =
    [
        .. Containers, typeof(ImmutableQueue<>), typeof(ImmutableStack<>), typeof(FrozenSet<>), typeof(FrozenDictionary<,>),
        typeof(IImmutableList<>), typeof(IImmutableSet<>), typeof(IImmutableDictionary<,>), typeof(IImmutableQueue<>),
        typeof(IImmutableStack<>), typeof(IEnumerable<>), typeof(IReadOnlyCollection<>), typeof(IReadOnlyList<>),
        typeof(IReadOnlySet<>), typeof(IReadOnlyDictionary<,>), typeof(ReadOnlyCollection<>), typeof(ReadOnlyDictionary<,>),
        typeof(ReadOnlySet<>),
    ];

    /// <summary>True if the type claims to be immutable, and no stored member contradicts that.</summary>
    public static bool Of(Type type) => IsClaimed(type) && FindMutable(type, []) is null;

    /// <summary>Returns a member through which a caller could change a type that claims to be immutable; else null.</summary>
    public static string? FindContradiction(Type type) => IsClaimed(type) ? FindMutable(type, [])?.TrimStart('.') : null;

    /// <summary>
    /// True for a type with <see cref="ImmutableAttribute"/>, and for the immutable types of .NET. A generic type cannot
    /// speak for its arguments, so they must be immutable too.
    /// </summary>
    private static bool IsClaimed(Type type) => type.IsGenericType
        ? (IsMarked(type) || Containers.Contains(type.GetGenericTypeDefinition())) && type.GenericTypeArguments.All(IsClaimed)
        : IsMarked(type) || IsValue(type);

    private static bool IsValue(Type type) => type.IsPrimitive || type.IsEnum || Values.Contains(type);

    private static bool IsMarked(MemberInfo member) => member.IsDefined(typeof(ImmutableAttribute), inherit: false);

    /// <returns>
    /// A path such as ".Lines.Count"; empty if the type itself is a mutable collection; null if nothing can change.
    /// </returns>
    private static string? FindMutable(Type type, HashSet<Type> seen)
    {
        if (IsValue(type) || seen.Count >= MaxTypes || !seen.Add(type))
            return null;
        if (IsMutableCollection(type) || (type.IsClass && IsMutableCollection(type.BaseType)))
            return string.Empty;
        var paths = StoredMembers.Of(type)?.All.SelectMany(Reachable)
            .Select(one => FindMutable(one.Member, one.Type, type, seen))
            ?? type.GenericTypeArguments.Select(argument => FindMutable(argument, seen));
        return paths.FirstOrDefault(path => path is not null);
    }

    /// <summary>Returns a stored member. For a private one, it returns all properties that could expose it.</summary>
    private static IEnumerable<(MemberInfo Member, Type Type)> Reachable(StoredMember stored) =>
        IsMarked(stored.Member)
            || stored.Member is not (FieldInfo { IsPrivate: true } or PropertyInfo { GetMethod.IsPrivate: true })
            ? [(stored.Member, stored.Type)]
            : stored.Member.DeclaringType!.GetProperties(StoredMembers.Own)
                .Where(property => property.GetMethod is { IsPrivate: false })
                .Select(property => ((MemberInfo)property, property.PropertyType));

    /// <remarks>
    /// A caller changes only its own copy of a struct. With the attribute on a member, its author vouches for the
    /// content.
    /// </remarks>
    private static string? FindMutable(MemberInfo member, Type type, Type owner, HashSet<Type> seen) =>
        !owner.IsValueType && IsWritable(member) ? $".{member.Name}"
        : !IsMarked(member) && FindMutable(type, seen) is { } path ? $".{member.Name}{path}"
        : null;

    private static bool IsWritable(MemberInfo member) => member is FieldInfo { IsPublic: true, IsInitOnly: false }
        || (member is PropertyInfo { SetMethod: { IsPublic: true } setter }
            && !setter.ReturnParameter.GetRequiredCustomModifiers().Any(modifier => modifier.Name == nameof(IsExternalInit)));

    private static bool IsMutableCollection(Type? type) =>
        (type is { IsGenericType: true } ? type.GetGenericTypeDefinition() : type) switch
        {
            null => false,
            var kind when kind == typeof(Memory<>) || kind == typeof(Span<>) => true,
            { IsArray: true } => true,
            var kind => kind.IsAssignableTo(typeof(IEnumerable)) && !ReadOnlyCollections.Contains(kind)
                && !kind.IsDefined(typeof(GenerateSerializerAttribute), inherit: false) && !IsMarked(kind),
        };
}
