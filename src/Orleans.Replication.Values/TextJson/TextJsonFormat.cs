using System.Collections.Immutable;
using System.Reflection;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.RoundTrips;

namespace Orleans.Replication.Serialization.TextJson;

/// <summary>Orleans' serializer for System.Text.Json. Its records are never corrected, so each loss refuses the write.</summary>
internal sealed class TextJsonFormat(TextJsonModels models) : StoredFormat(models)
{
    public const string UnionRemedy = "If its cases are classes with different members, give the union "
        + $"[{Namespace}.JsonUnion(TypeClassifier = typeof(JsonUnionTypeStructuralClassifier))]. Otherwise first wrap each case in such a class.";

    private const string Namespace = "System.Text.Json.Serialization";

    private readonly bool _isUsual = models.Options is
    {
        ReferenceHandler: null,
        DictionaryKeyPolicy: null,
        DefaultIgnoreCondition: JsonIgnoreCondition.Never or JsonIgnoreCondition.WhenWritingNull,
        PreferredObjectCreationHandling: JsonObjectCreationHandling.Replace,
        NumberHandling: JsonNumberHandling.Strict or JsonNumberHandling.AllowReadingFromString,
        RespectRequiredConstructorParameters: false,
        RespectNullableAnnotations: false,
        MaxDepth: 0 or >= RoundTripProof.MaxJsonDepth,
    } && !HasOwnResolver(models.Options);

    public override string UsualCauses => "System.Text.Json needs a constructor whose parameters have the names and the types of members.";

    public override string RemedyForComparer => "Or let the member's initializer create a mutable collection with that comparer, in a class "
        + "without parameters in its constructor, and give the member "
        + $"[{Namespace}.JsonObjectCreationHandling(JsonObjectCreationHandling.Populate)].";

    /// <summary>What the options would store without the application's resolver.</summary>
    private TextJsonModels Unmodified => field ??= new(new(models.Options) { TypeInfoResolver = new DefaultJsonTypeInfoResolver() });

    public static string SubclassRemedy(Type parent) => parent.GetCustomAttributesData().Any(one => one.AttributeType.Name == "IsClosedTypeAttribute")
        ? $"Give {parent.Name} [{Namespace}.JsonPolymorphic(InferClosedTypePolymorphism = true)]."
        : $"Give {parent.Name} a [{Namespace}.JsonDerivedType(typeof(SUBCLASS), \"name\")] for each subclass.";

    public override ProvenMember[]? ProveClass(Type type)
    {
        if (!_isUsual || !type.IsClass || Of(type) is not { Mode: ComparisonMode.Parts, HasCode: false, Unstored: [], Model: { } model } compared
            || models.InfoOf(type) is not { PolymorphismOptions: null, NumberHandling: null, PreferredPropertyObjectCreationHandling: null } info
            || info.Properties.Any(HasSettings))
            return null;
        var members = Array.FindAll(model.Members, member => member.HoldsValue);
        var isPlain = members.Length == compared.Members.Length
            && members.All(member => member is { IsRead: true, IsWritten: true, Declared.IsAutomatic: true } && !member.Declared.HasConditionalIgnore)
            && info.ConstructorAttributeProvider is ConstructorInfo constructor
            && (constructor.GetParameters() is [] || (type.BaseType == typeof(object) && Constructors.OnlyAssign(constructor)));
        var constructorHasParameters = !model.HasKnownInitialValues || info.Properties.Any(one => one.AssociatedParameter is not null);

        // A null is left out. So it fails a required member, and it does not replace an initial value.
        return isPlain ? [.. members.Select(member => new ProvenMember(member.Declared!, member.IsRequired || MayHaveInitial(member)))] : null;

        bool MayHaveInitial(MemberModel member) => model.InitialValueOf(member) is not null
            || (info.Properties.First(one => one.Name == member.Key.Name).AssociatedParameter is { } parameter
                ? parameter.IsMemberInitializer || parameter.DefaultValue is not null
                : constructorHasParameters);
    }

    public override bool ProveBuiltIn(Type type) => _isUsual && models.InfoOf(type) is not null && models.ConversionOf(type) == Conversion.None;

    public override string? FindObstacleIn(Type type, object? value) =>
        value is JsonElement { ValueKind: JsonValueKind.Undefined }
        || (value?.GetType().Definition == typeof(ImmutableArray<>) && value.Equals(Activator.CreateInstance(value.GetType())))
            ? "was never set, and System.Text.Json cannot write that. Give it an initial value, or declare it nullable."
            : base.FindObstacleIn(type, value);

    public override string RemedyFor(MemberInfo member, object? value)
    {
        var exempt = HowToExempt(member, $"{Namespace}.JsonIgnore");
        if (member.DeclaringType!.IsAssignableTo(typeof(System.Collections.IEnumerable)) && !member.DeclaringType.IsValueType)
            return $"System.Text.Json stores only the items of a collection. Keep the collection in a member of the class. {exempt}";
        var isIncluded = member.IsDefined(typeof(JsonIncludeAttribute));
        return member switch
        {
            FieldInfo { IsInitOnly: true } or PropertyInfo { SetMethod: null } =>
                $"Let a reader set it: give it [{Namespace}.JsonInclude], and a setter, or remove 'readonly'. {exempt}",
            FieldInfo { IsPublic: false } or PropertyInfo { SetMethod.IsPublic: false } or PropertyInfo { GetMethod.IsPublic: false }
                when !isIncluded => $"Give it [{Namespace}.JsonInclude]. System.Text.Json ignores [Id]. {exempt}",
            _ when value is null || member.HasConditionalIgnore => $"Give it [{Namespace}.JsonIgnore(Condition = JsonIgnoreCondition.Never)].",
            _ when value is JsonElement { ValueKind: JsonValueKind.Null } => "A JSON null is read as null there. Store null instead.",
            _ => "No constructor, setter or callback may reset it. System.Text.Json also reverses a stack, so use a List.",
        };
    }

    public override string RemedyForType(Type original, Type read) => read.IsOfApplication && original.IsSubclassOf(read)
        ? SubclassRemedy(read)
        : "Declare its exact type. System.Text.Json reads each value of the type object as a JsonElement.";

    public override string RemedyForUnion(Type union) => UnionRemedy;

    protected override IEnumerable<MemberInfo> LeftOutOf(Type type) =>
        HasOwnResolver(models.Options) ? WrittenBy(Unmodified, type).Except(WrittenBy(models, type)) : [];

    private static bool HasSettings(JsonPropertyInfo property) =>
        property is not { CustomConverter: null, NumberHandling: null, ObjectCreationHandling: null, IsExtensionData: false };

    private static bool HasOwnResolver(JsonSerializerOptions options) => !options.TypeInfoResolverChain.All(resolver =>
        resolver is JsonSerializerContext || (resolver is DefaultJsonTypeInfoResolver { Modifiers: [] } && !resolver.GetType().IsOfApplication));

    private static IEnumerable<MemberInfo> WrittenBy(TextJsonModels models, Type type) =>
        ((models.Of(type) as ClassModel)?.Members ?? []).Where(member => member.IsWritten).Select(member => member.Declared).OfType<MemberInfo>();
}
