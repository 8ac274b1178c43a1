using System.Collections.Concurrent;
using System.Collections.Immutable;
using System.Reflection;
using System.Runtime.CompilerServices;
using Orleans.Concurrency;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.RoundTrips;

/// <summary>How the objects of a type are compared with their decoded copies.</summary>
internal enum Likeness
{
    /// <summary>A converter decides what is read, even null. Nothing is compared.</summary>
    Converted,

    /// <summary>Code may change the object while it is read. The copy only has to exist.</summary>
    Opaque,

    Scalar,

    /// <summary>Its members and its items are compared.</summary>
    Parts,
}

/// <param name="Members">The fields and properties that must come back.</param>
/// <param name="HasItems">True for a collection of .NET, or a subclass.</param>
internal sealed record ValueShape(Likeness Likeness, MemberInfo[] Members, bool HasItems = false)
{
    /// <summary>True for a tuple, and for other types of a library whose fields only hold the application's values.</summary>
    public bool IsHolder { get; init; }
}

/// <summary>A member that comes back whenever its value does.</summary>
/// <param name="HasInitial">True if a reader starts with an initial value. Null or another class may not replace that.</param>
internal readonly record struct ProvenMember(MemberInfo Member, bool HasInitial = false);

/// <summary>
/// What one serializer promises for the types of an application. <see cref="ValueComparison"/> holds values to that promise, and
/// <see cref="RoundTripProof"/> knows where that is needless. Thread-safe.
/// </summary>
internal abstract class StoredFormat
{
    /// <summary>The types of .NET and of Orleans that only hold other values in their fields.</summary>
    private static readonly Type[] Holders = [typeof(KeyValuePair<,>), typeof(ImmutableArray<>), typeof(Immutable<>)];

    /// <summary>The properties of types such as <c>Memory</c> and <c>PriorityQueue</c> that a lost content changes.</summary>
    private static readonly string[] Signs = ["Count", "Length"];

    /// <summary>It grows only with the classes of the program.</summary>
    private readonly ConcurrentDictionary<Type, ValueShape> _shapes = [];

    /// <summary>True if a reader takes the key of a dictionary for its own metadata when it starts with <c>$</c>.</summary>
    public abstract bool ReservesKeys { get; }

    public ValueShape ShapeOf(Type type) => _shapes.GetOrAdd(type, static (type, self) => self.CreateShape(type), this);

    /// <summary>Returns the members of a class whose objects always come back if these do; null for any other class.</summary>
    public abstract ProvenMember[]? ProveClass(Type type);

    /// <summary>True if a scalar or a collection of this type is stored in the serializer's own way.</summary>
    public abstract bool ProveBuiltIn(Type type);

    /// <summary>True if an object keeps its type in a place that declares another one.</summary>
    public abstract bool KeepsType(Type declared, Type actual);

    /// <summary>True if null comes back from a place of this type that has no initial value.</summary>
    public abstract bool KeepsNull(Type declared);

    /// <summary>Returns a sentence that says how a member can keep its value.</summary>
    public abstract string RemedyFor(MemberInfo member);

    /// <summary>True for a field, and for a property whose accessors only use its own field.</summary>
    protected static bool IsAutomatic(MemberInfo member) => member is not PropertyInfo property
        || property.GetAccessors(nonPublic: true).All(accessor => accessor.IsDefined(typeof(CompilerGeneratedAttribute)));

    protected static bool HasSetterWithCode(MemberInfo member) =>
        member is PropertyInfo { SetMethod: { } setter } && !setter.IsDefined(typeof(CompilerGeneratedAttribute));

    /// <summary>True if the application has marked a member as one that is not stored, for any serializer.</summary>
    protected static bool IsTransient(MemberInfo member) =>
        member.CustomAttributes.Any(attribute => attribute.AttributeType.Name is "JsonIgnoreAttribute" or "IgnoreDataMemberAttribute")
        || FieldOf(member)?.IsDefined(typeof(NonSerializedAttribute)) == true;

    /// <returns>Null for a property without a field of its own.</returns>
    protected static FieldInfo? FieldOf(MemberInfo member) =>
        member as FieldInfo ?? member.DeclaringType!.GetField($"<{member.Name}>k__BackingField", StoredMembers.Own);

    /// <summary>Returns the fields and properties of a class and its base classes, as far as the application owns them.</summary>
    protected static IEnumerable<MemberInfo> DeclaredIn(Type type) =>
        from level in LevelsOf(type)
        from member in level.GetFields(StoredMembers.Own).Concat<MemberInfo>(level.GetProperties(StoredMembers.Own))
        where member is FieldInfo or PropertyInfo { CanRead: true }
        select member;

    protected static IEnumerable<Type> LevelsOf(Type type)
    {
        for (var level = type; level is not null && IsOwnClass(level); level = level.BaseType)
            yield return level;
    }

    protected abstract bool IsConverted(Type type);

    /// <summary>Returns the members of an application's class that must come back; null if its code decides what is read.</summary>
    protected abstract MemberInfo[]? FindMembers(Type type);

    /// <summary>False for .NET's and Orleans' types, and for those that the compiler makes for a collection expression.</summary>
    private static bool IsOwnClass(Type type) => StoredMembers.IsOfApplication(type) && !type.IsArray && !type.Name.StartsWith('<');

    private ValueShape CreateShape(Type type)
    {
        if (IsConverted(type))
            return new(Likeness.Converted, []);
        if (Scalars.IsScalar(type))
            return new(Likeness.Scalar, []);

        var hasItems = ClassFields.Of(type).HasItems;
        var members = IsOwnClass(type) ? FindMembers(type) : FindFields(type, hasItems);
        return members is null ? new(Likeness.Opaque, []) : new(Likeness.Parts, members, hasItems) { IsHolder = !IsOwnClass(type) };
    }

    private static MemberInfo[]? FindFields(Type type, bool hasItems)
    {
        if (hasItems)
            return [];
        var isHolder = type.IsGenericType && (type.IsAssignableTo(typeof(ITuple)) || Holders.Contains(type.GetGenericTypeDefinition()));
        var fields = type.GetFields(StoredMembers.Own);
        if (isHolder || (type.IsValueType && Array.TrueForAll(fields, field => field.FieldType.IsPrimitive)))
            return [.. fields];

        // The inside of any other type is unknown. But its size shows a serializer that has stored none of it.
        MemberInfo[] signs = [.. type.GetProperties().Where(property => Signs.Contains(property.Name))];
        return signs.Length > 0 ? signs : null;
    }
}
