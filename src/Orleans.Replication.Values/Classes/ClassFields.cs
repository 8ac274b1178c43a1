using System.Collections;
using System.Collections.Concurrent;
using System.Reflection;
using Orleans.Runtime;

namespace Orleans.Replication.Serialization.Classes;

/// <summary>Where the objects of one class keep their data, for <see cref="OmittedFields"/>.</summary>
internal sealed class ClassFields
{
    /// <summary>A generic class can have members of ever larger types.</summary>
    private const int MaxTypes = 1024;

    private static readonly ConcurrentDictionary<Type, ClassFields> Known = [];

    private readonly Lazy<bool> _declaresOmitted;

    private ClassFields(Type type)
    {
        var stored = StoredMembers.Of(type);
        var levels = LevelsOf(type).ToList();
        Type[] arguments = type.IsArray ? [type.GetElementType()!] : [.. levels.SelectMany(level => level.GenericTypeArguments)];
        IsScalar = IsScalarType(type);
        HasItems = levels.Exists(IsLibraryCollection);
        IsUnordered = type.IsAssignableTo(typeof(IDictionary)) || Implements(type, typeof(ISet<>));
        MayHoldOmitted = !IsScalar && (stored is not null || !arguments.All(IsScalarType));
        Fields =
        [
            .. from level in levels.TakeWhile(level => !IsScalar && !IsLibraryCollection(level))
               from member in level.GetFields(StoredMembers.Own)
               let isStored = stored?.All.Exists(one => IsKeptIn(one.Member, member)) == true
               where isStored || !member.IsDefined(typeof(NonSerializedAttribute))
               select (member, stored is not null && !isStored && !IsLibrary(level)),
        ];
        DeclaredTypes = stored is null ? arguments : [.. arguments, .. Fields.Select(one => one.Field.FieldType)];
        _declaresOmitted = new(() => FindOmitted(type));
    }

    /// <summary>True if <see cref="object.Equals(object)"/> compares all data.</summary>
    public bool IsScalar { get; }

    /// <summary>True for a collection of .NET, or a subclass. Its items count, and its capacity does not.</summary>
    public bool HasItems { get; }

    public bool IsUnordered { get; }

    /// <summary>False for scalars, collections of scalars, and classes with a serializer of their own.</summary>
    public bool MayHoldOmitted { get; }

    /// <summary>The fields, also those of base classes, without those that are marked as caches.</summary>
    public (FieldInfo Field, bool IsOmitted)[] Fields { get; }

    /// <summary>True if this class has an omitted field, or the declared type of a member at any depth has one.</summary>
    public bool DeclaresOmitted => _declaresOmitted.Value;

    private Type[] DeclaredTypes { get; }

    public static ClassFields Of(Type type) => Known.GetOrAdd(type, static type => new(type));

    private static bool FindOmitted(Type root)
    {
        List<Type> types = [root];
        for (var i = 0; i < Math.Min(types.Count, MaxTypes); i++)
        {
            var next = Of(types[i]);
            if (next.Fields.Any(one => one.IsOmitted))
                return true;
            types.AddRange([.. next.DeclaredTypes.Except(types)]);
        }

        return false;
    }

    private static IEnumerable<Type> LevelsOf(Type type)
    {
        for (var level = type; level is not null; level = level.BaseType)
            yield return level;
    }

    private static bool IsKeptIn(MemberInfo member, FieldInfo field) => member.DeclaringType == field.DeclaringType
        && (field.Name == member.Name || field.Name == $"<{member.Name}>k__BackingField");

    private static bool IsScalarType(Type type) =>
        type.IsPrimitive || Type.GetTypeCode(type) != TypeCode.Object
        || type == typeof(Guid) || type == typeof(Uri) || type == typeof(Pointer)
        || type.IsAssignableTo(typeof(MemberInfo)) || type.IsAssignableTo(typeof(GrainReference));

    /// <summary>True for the types of .NET, and for those that the compiler makes for a collection expression.</summary>
    private static bool IsLibrary(Type type) =>
        type.IsArray || type.Name.StartsWith('<') || type.Namespace?.Split('.')[0] == nameof(System);

    /// <summary>A struct is read by its fields, because a default <c>ImmutableArray</c> cannot be enumerated.</summary>
    private static bool IsLibraryCollection(Type type) => type.IsClass && IsLibrary(type)
        && (type.IsAssignableTo(typeof(ICollection)) || Implements(type, typeof(IReadOnlyCollection<>)));

    private static bool Implements(Type type, Type open) =>
        type.GetInterfaces().Any(one => one.IsGenericType && one.GetGenericTypeDefinition() == open);
}
