using System.Reflection;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.RoundTrips;

/// <summary>A member that comes back whenever its value does.</summary>
/// <param name="HasInitial">True if a reader starts with an initial value. Null or another class may not replace that.</param>
internal readonly record struct ProvenMember(MemberInfo Member, bool HasInitial = false);

/// <summary>
/// What one serializer promises for the types of an application. <see cref="ValueComparison"/> holds values to that promise, and
/// <see cref="RoundTripProof"/> knows where that is needless. Thread-safe.
/// </summary>
internal abstract class StoredFormat(TypeModels models) : ComparisonRules
{
    /// <summary>The properties of types such as <c>Memory</c> and <c>PriorityQueue</c> that a lost content changes.</summary>
    private static readonly string[] Signs = ["Count", "Length"];

    /// <summary>Returns the members of a class whose objects always come back if these do; null for any other class.</summary>
    public abstract ProvenMember[]? ProveClass(Type type);

    /// <summary>True if a scalar or a collection of this type is stored in the serializer's own way.</summary>
    public abstract bool ProveBuiltIn(Type type);

    /// <summary>True if an object keeps its type in a place that declares another one.</summary>
    public abstract bool KeepsType(Type declared, Type actual);

    /// <summary>True if null comes back from a place of this type that has no initial value.</summary>
    public abstract bool KeepsNull(Type declared);

    protected virtual bool IsConverted(Type type) => models.ConversionOf(type) == Conversion.Custom;

    /// <summary>True for a declared member that the application expects back, even if the serializer does not write it.</summary>
    protected abstract bool LooksStored(MemberInfo member);

    /// <summary>Returns further members of which the application decides whether they come back.</summary>
    protected virtual IEnumerable<MemberInfo> LeftOutOf(Type type) => [];

    protected override ComparedType Describe(Type type)
    {
        if (IsConverted(type))
            return new(type, ComparisonMode.Converted, []);
        if (type.Is(TypeTraits.BuiltIn))
            return new(type, ComparisonMode.Scalar, []);

        var isOwnClass = type is { IsOfApplication: true, IsArray: false } && !type.Name.StartsWith('<');
        var members = isOwnClass ? FindMembers(models.Of(type)) : type.HasItems ? [] : FindFields(type);
        return members is null ? new(type, ComparisonMode.Opaque, []) : new(type, ComparisonMode.Parts, members) { IsHolder = !isOwnClass };
    }

    private static MemberInfo[]? FindFields(Type type)
    {
        var fields = type.GetFields(ReflectionExtensions.Own);
        if (type.IsTuple || type.Is(TypeTraits.Wrapper) || (type.IsValueType && Array.TrueForAll(fields, field => field.FieldType.IsPrimitive)))
            return [.. fields];

        // The inside of any other type is unknown. But its size shows a serializer that has stored none of it.
        MemberInfo[] signs = [.. type.GetProperties().Where(property => Signs.Contains(property.Name))];
        return signs.Length > 0 ? signs : null;
    }

    /// <summary>Returns the members of an application's class that must come back; null if its code decides what is read.</summary>
    private MemberInfo[]? FindMembers(TypeModel model)
    {
        if (model is not (ClassModel or CollectionModel) or { HasCallbacks: true } or { InnerConversion: Conversion.Custom })
            return null;
        var written = Array.FindAll((model as ClassModel)?.Members ?? [], one => one is { IsWritten: true, IsIdMember: false, Declared: not null });
        var stored = written.Where(one => one.HoldsValue).Select(one => one.Declared!).ToList();
        var expected = model.Type.OwnLevels.SelectMany(level => level.OwnMembers)
            .Where(member => member is FieldInfo or PropertyInfo { CanRead: true } && LooksStored(member) && !member.IsTransient);
        var members = stored.Union(expected).ToList();
        if (members.Exists(member => member.HasSetterWithCode && (member.Has<IdAttribute>() || (stored.Contains(member) && !member.IsTransient))))
            return null;

        var decided = from member in written
                      where member.IsConditional || member.Conversion == Conversion.Custom || member.InnerConversion == Conversion.Custom
                      select member.Declared!;
        return [.. members.Where(member => !member.IsTransient).Except(decided).Except(LeftOutOf(model.Type))];
    }
}
