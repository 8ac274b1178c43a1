using System.ComponentModel;
using System.Reflection;
using System.Runtime.CompilerServices;
using System.Runtime.Serialization;
using Newtonsoft.Json;
using Newtonsoft.Json.Converters;
using Newtonsoft.Json.Serialization;
using Orleans.Replication.Serialization.Classes;
using JsonDocument = System.Text.Json.JsonDocument;
using JsonElement = System.Text.Json.JsonElement;
using JsonNode = System.Text.Json.Nodes.JsonNode;
using TypeName = System.Reflection.Metadata.TypeName;

namespace Orleans.Replication.Serialization.Json;

/// <summary>Builds the models of types for Orleans' JSON serializer, with the settings of one provider as they are at one moment.</summary>
/// <remarks>It runs resolvers and converters of the application.</remarks>
/// <param name="own">The application's resolver; null if it has none.</param>
/// <param name="plain">
/// Null for the resolver that reads share. A resolver keeps what it has found. So a caller that may describe a class before the
/// application has prepared it passes a new one.
/// </param>
internal sealed class JsonModels(JsonSerializerSettings settings, IContractResolver? own, DefaultContractResolver? plain = null) : TypeModels
{
    private readonly JsonProbe _probe = new(settings, plain) { Form = ExactMark.Newest };
    private readonly Delegate? _defaults = JsonConvert.DefaultSettings;
    private readonly int _converters = settings.Converters.Count;

    /// <summary>Has the converters and the options of the settings, and of <see cref="JsonConvert.DefaultSettings"/>.</summary>
    public JsonSerializer Serializer { get; } = JsonSerializer.CreateDefault(settings);

    public bool HasOwnResolver => own is not null;

    public override bool IsCurrent => settings.Converters.Count == _converters && ReferenceEquals(JsonConvert.DefaultSettings, _defaults)
        && JsonContracts.FindOwn(settings)?.GetType() == own?.GetType();

    /// <summary>Has each member that is stored, also the <see cref="IdMembers"/>.</summary>
    public IContractResolver WholeResolver => field ??= own ?? new IdMembers.Resolver(_probe);

    private IContractResolver Resolver => own ?? _probe.Contracts;

    /// <summary>Returns the converter of a type, from its attribute or from the settings.</summary>
    public JsonConverter? ConverterOf(Type type) => DeclaredConverterOf(type) ?? Serializer.Converters.FirstOrDefault(one => one.CanConvert(type));

    /// <summary>True if Newtonsoft.Json stores a type in a form of its own: as a text, or as it does a union of F#.</summary>
    public bool HasOwnForm(Type type, out bool isText)
    {
        var contract = Resolver.ResolveContract(type);
        isText = contract is JsonStringContract;
        return isText || contract is JsonISerializableContract or JsonDynamicContract or { InternalConverter: not null };
    }

    public override string? StoredNameOf(FieldInfo value) => value.GetCustomAttribute<EnumMemberAttribute>()?.Value;

    public override Type? FindNamed(string name)
    {
        var parsed = TypeName.Parse(name, new() { MaxNodes = int.MaxValue });
        return Serializer.SerializationBinder.BindToType(parsed.AssemblyName?.FullName, parsed.FullName);
    }

    public override Conversion ConversionOf(Type type)
    {
        if (DeclaredConverterOf(type) is { } declared)
            return ConversionBy(declared);
        var converters = Serializer.Converters.Where(one => one.CanConvert(type));
        var first = converters.FirstOrDefault();

        // Orleans' converters come first. One of the application behind them is not used, but shows that the form may be another one.
        return first is null || converters.Any(one => one.GetType().IsOfApplication) ? ConversionBy(first) : Conversion.Fixed;
    }

    protected override TypeModel Create(Type type)
    {
        // The application's resolver keeps its answer. The class may register a TypeConverter before its first object exists.
        if (own is not null && !type.Attributes.HasFlag(TypeAttributes.BeforeFieldInit) && type.IsOfApplication)
            RuntimeHelpers.RunClassConstructor(type.TypeHandle);
        if (IsUsualList(type))
            return new CollectionModel(type, type.Parts[0]);
        var contract = Resolver.ResolveContract(type);
        var inner = ConversionBy((contract as JsonContainerContract)?.ItemConverter);
        var hasCallbacks = contract.OnSerializingCallbacks.Count + contract.OnSerializedCallbacks.Count + contract.OnDeserializingCallbacks.Count
            + contract.OnDeserializedCallbacks.Count + contract.OnErrorCallbacks.Count > 0;
        return contract switch
        {
            JsonObjectContract when type.IsInterface || type == typeof(object) => new AbstractModel(type),

            // A name that starts with $ describes the record.
            JsonObjectContract members => new ClassModel(
                type, () => MembersOf(members), isFree: key => key.Name is not (null or ['$', ..]) && members.ExtensionDataSetter is null)
            {
                ReadsDeclaredNames = _defaults is not null,
                InnerConversion = inner,
                HasCallbacks = hasCallbacks,
            },
            JsonArrayContract list => new CollectionModel(type, list.CollectionItemType) { InnerConversion = inner, HasCallbacks = hasCallbacks },
            JsonDictionaryContract entries => new CollectionModel(type, entries.DictionaryValueType)
            {
                HasTextKeys = true,
                Key = entries.DictionaryKeyType,
                InnerConversion = inner,
                HasCallbacks = hasCallbacks,
            },
            _ => type.AsScalar is { } scalar ? new ScalarModel(scalar) : new OpaqueModel(type),
        };
    }

    protected override string? CreateObstacle(Type type)
    {
        if (IsUsualList(type) || (type.IsAbstract && !type.IsAssignableTo(typeof(JsonNode))))
            return null;
        var problem = Resolver.ResolveContract(type) switch
        {
            _ when type == typeof(JsonElement) || type == typeof(JsonDocument) || type.IsAssignableTo(typeof(JsonNode)) =>
                "Store its text, from GetRawText() or ToJsonString(), or select Orleans' serializer for System.Text.Json.",
            JsonDictionaryContract { DictionaryKeyType: { } key } when Of(key) is ClassModel { Type.IsAbstract: false }
                && !TypeDescriptor.GetConverter(key).CanConvertFrom(typeof(string)) =>
                "Use texts or numbers as keys, or give the class of the keys a [System.ComponentModel.TypeConverter].",
            JsonDictionaryContract when !_probe.CanCreate(type) => "Store a Dictionary.",
            JsonObjectContract when type.Definition == typeof(Memory<>) || type.Definition == typeof(ReadOnlyMemory<>)
                || type.Definition == typeof(PriorityQueue<,>) => "Store an array or a List.",
            JsonObjectContract when type.UnionValue is not null && _probe.FindType($"{type.FullName}, {type.Assembly.GetName().Name}") is null
                && settings.TypeNameHandling.HasFlag(TypeNameHandling.Objects) && !type.Has<GenerateSerializerAttribute>() =>
                "Give the union [Orleans.GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)].",
            JsonObjectContract when type.IsOfApplication && !_probe.CanCreate(type) =>
                "Give it a constructor without parameters, or mark one [Newtonsoft.Json.JsonConstructor].",
            _ => null,
        };
        return problem is null ? null : $"has the type {type}, which Orleans' JSON serializer cannot store. {problem}";
    }

    /// <summary>Orleans' converters and the names of enums give each value back.</summary>
    private static Conversion ConversionBy(JsonConverter? converter) => converter switch
    {
        null => Conversion.None,
        StringEnumConverter => converter.GetType() == typeof(StringEnumConverter) ? Conversion.Names : Conversion.Lossless,
        _ => converter.GetType().IsOfApplication ? Conversion.Custom : Conversion.Lossless,
    };

    /// <summary>True if JSON may add stored members or items to an existing object. It cannot add to a queue, for example.</summary>
    private static bool CanFill(Type type)
    {
        if (type.IsValueType || type.IsArray || type.Namespace is "System.Collections.Immutable" or "System.Collections.Frozen")
            return false;
        if (type.IsInterface || type == typeof(object) || type.IsOfApplication)
            return true;
        return !type.Name.StartsWith("ReadOnly", StringComparison.Ordinal) && type.ArgumentsOf(typeof(ICollection<>)) is not null;
    }

    private static MemberModel Describe(JsonProperty property, JsonObjectContract owner, bool isRead)
    {
        var declared = JsonMember.FindDeclared(property);
        var computing = declared is { MayCompute: true } ? new JsonMember(owner, property, declared) : null;
        var converter = property.Converter ?? owner.ItemConverter;
        var isVisible = property.Readable && converter is null && property.ItemConverter is null;
        var required = property.IsRequiredSpecified ? property.Required : owner.ItemRequired;
        return new(property.UnderlyingName ?? property.PropertyName!, new(property.PropertyName), property.PropertyType ?? typeof(object), declared)
        {
            Getter = isVisible && property.ValueProvider is { } values ? values.GetValue : null,
            IsWritten = property.Readable,
            IsRead = isRead,
            IsConditional = property.ShouldSerialize is not null || property.GetIsSpecified is not null,
            IsRequired = required is Required.Always or Required.AllowNull,
            IsIdMember = IdMembers.Contains(property),
            MayCompute = computing is not null,
            HoldsValue = computing?.HoldsValue ?? true,
            ShowsField = computing is not null && (computing.HasOwnField || Getters.FindField(computing) is not null),
            Conversion = ConversionBy(converter),
            InnerConversion = ConversionBy(property.ItemConverter),
        };
    }

    /// <summary>Newtonsoft.Json compiles code for each contract, which would delay the start. These collections need none.</summary>
    private bool IsUsualList(Type type) => own is null && ((type.IsSZArray && type != typeof(byte[])) || type.Definition == typeof(List<>));

    private JsonConverter? DeclaredConverterOf(Type type) => IsUsualList(type) ? null : Resolver.ResolveContract(type).Converter;

    private IEnumerable<MemberModel> MembersOf(JsonObjectContract contract)
    {
        foreach (var property in contract.Properties.Where(one => one is { Ignored: false, PropertyName: not null }))
            yield return Describe(property, contract, IsRead(property, contract));

        // A parameter without a property reads a former name.
        foreach (var parameter in contract.CreatorParameters.Where(one => one.PropertyName is not null))
        {
            var namesake = contract.Properties.GetClosestMatchProperty(parameter.PropertyName!);
            if (namesake is not { Ignored: false })
                yield return Describe(parameter, contract, isRead: namesake is null && JsonMember.UsesParameters(contract));
        }

        if (own is not null || contract.ItemConverter is not null || !IdMembers.MayBeIn(contract.UnderlyingType))
            yield break;
        var whole = (JsonObjectContract)WholeResolver.ResolveContract(contract.UnderlyingType);
        foreach (var member in JsonMember.Of(whole).Where(member => IdMembers.Contains(member.Property)))
            yield return Describe(member.Property, whole, _probe.CanSet(member));
    }

    /// <summary>False for a getter whose value JSON writes, but neither sets nor fills.</summary>
    private bool IsRead(JsonProperty property, JsonObjectContract owner)
    {
        if (property.Writable || !property.Readable)
            return property.Writable;
        if (JsonMember.FindDeclared(property) is not { } declared)
            return true;

        // A parameter may have the declared name of a member whose stored name differs.
        var member = new JsonMember(owner, property, declared);
        var isParameter = member.IsParameter
            || (JsonMember.UsesParameters(owner) && owner.CreatorParameters.GetClosestMatchProperty(property.UnderlyingName!) is not null);
        if (isParameter || (member.HasPrivateSetter && own is null && _probe.CanSet(member)))
            return true;
        var isReplaced = (property.ObjectCreationHandling ?? settings.ObjectCreationHandling) == ObjectCreationHandling.Replace;
        var isFixed = isReplaced || !CanFill(member.Type);
        if (isFixed || member.IsPlain)
            return !isFixed;

        // If the field is stored too, the getter is only a view of it.
        return Getters.FindField(member) is { } held && !owner.Properties.Any(one => !one.Ignored && one.UnderlyingName == held.Name);
    }
}
