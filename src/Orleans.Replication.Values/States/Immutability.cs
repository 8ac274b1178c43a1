using System.Collections;
using System.Reflection;
using System.Runtime.CompilerServices;
using Orleans.Replication.Serialization.Binary;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.States;

/// <summary>Decides whether several callers may get the same object of a type.</summary>
internal static class Immutability
{
    /// <summary>A generic class can have a member of its own kind with ever longer type arguments.</summary>
    private const int MaxTypes = 1_000;

    /// <summary>True if the type claims to be immutable, and no stored member contradicts that.</summary>
    public static bool Of(Type type) => IsClaimed(type) && FindMutable(type, []) is null;

    /// <summary>Returns a member through which a caller could change a type that claims to be immutable; else null.</summary>
    public static string? FindContradiction(Type type) => IsClaimed(type) ? FindMutable(type, [])?.TrimStart('.') : null;

    /// <summary>
    /// True for a type with <see cref="ImmutableAttribute"/>, and for the immutable types of .NET. A generic type cannot
    /// speak for its arguments, so they must be immutable too.
    /// </summary>
    private static bool IsClaimed(Type type) => type.IsGenericType
        ? (IsMarked(type) || type.Is(TypeTraits.Shareable)) && type.GenericTypeArguments.All(IsClaimed)
        : IsMarked(type) || type.Is(TypeTraits.Value);

    private static bool IsMarked(MemberInfo member) => member.Has<ImmutableAttribute>();

    /// <returns>
    /// A path such as ".Lines.Count"; empty if the type itself is a mutable collection; null if nothing can change.
    /// </returns>
    private static string? FindMutable(Type type, HashSet<Type> seen)
    {
        if (type.Is(TypeTraits.Value) || seen.Count >= MaxTypes || !seen.Add(type))
            return null;
        if (IsMutableCollection(type) || (type.IsClass && IsMutableCollection(type.BaseType)))
            return string.Empty;
        var paths = BinaryModels.ClassOf(type)?.Members.SelectMany(one => Reachable(one.Declared!)).Select(one => FindMutable(one, type, seen))
            ?? type.GenericTypeArguments.Select(argument => FindMutable(argument, seen));
        return paths.FirstOrDefault(path => path is not null);
    }

    /// <summary>Returns a stored member. For a private one, it returns all properties that could expose it.</summary>
    private static IEnumerable<MemberInfo> Reachable(MemberInfo stored) =>
        IsMarked(stored) || stored is not (FieldInfo { IsPrivate: true } or PropertyInfo { GetMethod.IsPrivate: true })
            ? [stored]
            : stored.DeclaringType!.OwnMembers.Where(member => member is PropertyInfo { GetMethod.IsPrivate: false });

    /// <remarks>
    /// A caller changes only its own copy of a struct. With the attribute on a member, its author vouches for the
    /// content.
    /// </remarks>
    private static string? FindMutable(MemberInfo member, Type owner, HashSet<Type> seen) =>
        !owner.IsValueType && IsWritable(member) ? $".{member.Name}"
        : !IsMarked(member) && FindMutable(member.ValueType, seen) is { } path ? $".{member.Name}{path}"
        : null;

    private static bool IsWritable(MemberInfo member) => member is FieldInfo { IsPublic: true, IsInitOnly: false }
        || (member is PropertyInfo { SetMethod: { IsPublic: true } setter }
            && !setter.ReturnParameter.GetRequiredCustomModifiers().Any(modifier => modifier.Name == nameof(IsExternalInit)));

    private static bool IsMutableCollection(Type? type) => type is not null
        && (type.IsArray || type.Definition == typeof(Memory<>) || type.Definition == typeof(Span<>)
            || (type.IsAssignableTo(typeof(IEnumerable)) && !type.Is(TypeTraits.ReadOnly) && !type.Has<GenerateSerializerAttribute>()
                && !IsMarked(type)));
}
