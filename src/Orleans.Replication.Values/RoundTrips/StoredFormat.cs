using System.Collections;
using System.Reflection;
using System.Runtime.CompilerServices;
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
    /// <summary>False after the application has changed the settings of the serializer.</summary>
    public bool IsCurrent => models.IsCurrent;

    /// <summary>True if a set or a dictionary always comes back with its comparer.</summary>
    public virtual bool KeepsComparers => false;

    /// <summary>The usual reasons why the serializer cannot read what it has written. Its own error rarely shows them.</summary>
    public virtual string UsualCauses => "";

    /// <summary>Returns the members of a class whose objects always come back if these do; null for any other class.</summary>
    public abstract ProvenMember[]? ProveClass(Type type);

    /// <summary>True if a scalar or a collection of this type is stored in the serializer's own way.</summary>
    public abstract bool ProveBuiltIn(Type type);

    /// <summary>True if an object keeps its type in a place that declares another one.</summary>
    public virtual bool KeepsType(Type declared, Type actual) => false;

    /// <summary>True if null comes back from a place of this type that has no initial value.</summary>
    public virtual bool KeepsNull(Type declared) => !IsConverted(declared);

    public override string? FindObstacle(Type type) => models.FindObstacle(type);

    /// <summary>Says why the serializer fails at a value that has this declared or actual type; null if no reason is known.</summary>
    public virtual string? FindObstacleIn(Type type, object? value) => models.FindObstacleIn(type);

    /// <summary>Returns the sentence that says how the application gives a value up.</summary>
    /// <param name="ignore">The full name of the serializer's own attribute for that.</param>
    protected static string HowToExempt(MemberInfo member, string ignore) => member switch
    {
        FieldInfo { Name: ['<', ..] } when member.Name.EndsWith(">P", StringComparison.Ordinal) =>
            "For that, keep the parameter in a field. If it need not be stored, mark that field [System.NonSerialized].",
        FieldInfo { IsPublic: false, Name: not ['<', ..] } => "If it need not be stored, mark it [System.NonSerialized].",
        _ => $"If it need not be stored, mark it [{ignore}].",
    };

    protected virtual bool IsConverted(Type type) => models.ConversionOf(type) == Conversion.Custom;

    /// <summary>True for a declared member that the application expects back, even if the serializer does not write it.</summary>
    /// <remarks>A serializer that ignores [Id] does not store a private member. It may be a cache, so it counts as an unstored field.</remarks>
    protected virtual bool LooksStored(MemberInfo member) => member.IsDefined(typeof(IdAttribute)) && PublicGetters.IsPublicGetter(member);

    /// <summary>Returns further members of which the application decides whether they come back.</summary>
    protected virtual IEnumerable<MemberInfo> LeftOutOf(Type type) => [];

    /// <summary>Returns what is known of a class. That is only asked for the classes of the application and of Orleans.</summary>
    protected virtual TypeModel ModelOf(Type type) => models.Of(type);

    protected override ComparedType Describe(Type type)
    {
        if (IsConverted(type))
            return new(type, ComparisonMode.Converted, []);
        if (type.AsScalar is { Column: not null } || Scalars.IsJsonTree(type))
            return new(type, ComparisonMode.Scalar, []);
        if (type.UnionValue is { } value)
            return new(type, ComparisonMode.Parts, [value]) { IsHolder = true, IsUnion = true };
        if (type.IsTuple || type.Is(TypeTraits.Wrapper))
            return new(type, ComparisonMode.Parts, [.. type.GetFields(ReflectionExtensions.Own)]) { IsHolder = true };
        if (type.IsAssignableTo(typeof(Delegate)) || type.Namespace?.StartsWith("System.Threading", StringComparison.Ordinal) == true)
            return new(type, ComparisonMode.Opaque, []);

        // The name of a file-local class starts like that of a class which the compiler makes.
        if (type.IsOfRuntime && (type.IsArray || !type.IsOfApplication || type.Has<CompilerGeneratedAttribute>()))
        {
            return type.IsAssignableTo(typeof(IEnumerable))
                ? new(type, ComparisonMode.Parts, []) { HasItems = true }
                : new(type, ComparisonMode.Library, []) { Getters = PublicGetters.OfLibrary(type) };
        }

        var model = ModelOf(type);
        var isVisible = model is (ClassModel or CollectionModel) and not { InnerConversion: Conversion.Custom }
            && (type.IsOfApplication || models.ConversionOf(type) == Conversion.None);
        return isVisible ? DescribeClass(model) : new(type, ComparisonMode.Opaque, []);
    }

    /// <summary>Returns the fields of a class that no compared member stands for. A delegate is no data.</summary>
    private static IEnumerable<FieldInfo> OtherFieldsOf(TypeModel model, List<MemberInfo> compared) =>
        from field in model.Type.OwnLevels.SelectMany(level => level.OwnMembers).OfType<FieldInfo>()
        where !field.FieldType.IsAssignableTo(typeof(Delegate)) && !compared.Exists(member => member.IsAutomatic && member.OwnField == field)

        // The items are compared, whatever holds them. In a subclass of a collection of .NET, that is the base class.
        where model is not CollectionModel || model.Type.HasItems || field.FieldType == typeof(string)
            || !field.FieldType.IsAssignableTo(typeof(IEnumerable)) || field.Name.EndsWith(">k__BackingField", StringComparison.Ordinal)
        select field;

    private ComparedType DescribeClass(TypeModel model)
    {
        var type = model.Type;
        var all = Array.FindAll((model as ClassModel)?.Members ?? [], one => one.Declared is not null);
        var written = Array.FindAll(all, one => one is { IsWritten: true, IsIdMember: false });

        // A getter such as "Items => _items" counts if the reader fills it.
        var stored = written.Where(one => one.HoldsValue || (one.IsRead && one.ShowsField)).Select(one => one.Declared!).ToList();
        var declared = type.OwnLevels.SelectMany(level => level.OwnMembers).Where(one => one is FieldInfo or PropertyInfo { CanRead: true }).ToList();
        var expected = stored.Union(declared.Where(LooksStored)).ToList();
        var decided = written.Where(one => one.IsConditional || one.Conversion == Conversion.Custom || one.InnerConversion == Conversion.Custom);
        var exempt = declared.Union(stored).Where(member => member.IsTransient).Union(decided.Select(one => one.Declared!))
            .Where(member => !ShowsUnstoredId(member)).Union(LeftOutOf(type)).ToList();
        var compared = expected.Except(exempt).ToList();
        var fields = OtherFieldsOf(model, compared).ToLookup(field => exempt.Exists(member => IsFieldOf(member, field)));
        return new(type, ComparisonMode.Parts, [.. compared])
        {
            HasItems = type.HasItems || model is CollectionModel,
            HasCode = model.HasCallbacks || expected.Exists(member =>
                member.HasSetterWithCode && (member.Has<IdAttribute>() || (stored.Contains(member) && !member.IsTransient))),
            Model = model as ClassModel,
            Unsettable = [.. compared.Where(member => member is PropertyInfo or FieldInfo { IsPublic: true } && !IsRead(member))],
            Unstored = [.. fields[false].Select(field => new UnstoredField(field, PublicGetters.ReadersOf(field, type, compared)))],
            Exempt = [.. fields[true]],
            Getters = fields.Contains(false) ? PublicGetters.Of(type, except: [.. compared, .. exempt]) : [],
        };

        bool IsRead(MemberInfo member) => (model as ClassModel)?.IsIncomplete == true
            || Array.Exists(all, one => one.IsRead && MemberNames.AreSame(one.Declared!.Name, member.Name));

        // An application marks the getter of a field with an [Id] so that the value is not stored twice. That gives nothing up.
        bool ShowsUnstoredId(MemberInfo member) => member.MayCompute
            && declared.Except(expected).OfType<FieldInfo>().Any(field => field.Has<IdAttribute>() && !field.IsTransient && IsFieldOf(member, field));

        static bool IsFieldOf(MemberInfo member, FieldInfo field) =>
            member == field || (member is PropertyInfo && MemberNames.AreSame(field.Name, member.Name));
    }
}
