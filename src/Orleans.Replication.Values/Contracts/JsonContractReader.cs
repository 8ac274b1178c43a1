using System.Reflection;
using System.Runtime.CompilerServices;
using Newtonsoft.Json;
using Newtonsoft.Json.Converters;
using Newtonsoft.Json.Serialization;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.Json;

namespace Orleans.Replication.Serialization.Contracts;

/// <summary>Describes what Orleans' JSON serializer stores with the settings of one provider.</summary>
internal sealed class JsonContractReader(string format, JsonSerializerSettings settings, ContractSet set, KnownClasses classes)
    : ContractReader(format, set, classes)
{
    private readonly IContractResolver? _ownResolver = ResolverOf(settings);
    private readonly JsonConverter[] _converters = ConvertersOf(settings);

    /// <summary>A resolver keeps what it has found, maybe too early. So reads and writes must not share this one.</summary>
    private readonly JsonProbe _probe = new(settings, new DefaultContractResolver());

    public override StoredNaming Naming => settings.TypeNameHandling switch
    {
        var names when names.HasFlag(TypeNameHandling.All) => StoredNaming.All,
        var names when names.HasFlag(TypeNameHandling.Objects) => StoredNaming.Objects,
        _ => StoredNaming.None,
    };

    private IContractResolver Resolver => _ownResolver ?? _probe.Contracts;

    private IdMembers.Resolver WithIdMembers => field ??= new(_probe);

    /// <summary>True if settings store each class as Orleans' own do. Such providers share the contracts of their classes.</summary>
    public static bool IsUsual(JsonSerializerSettings settings) =>
        settings.TypeNameHandling == TypeNameHandling.All && ResolverOf(settings) is null && ConvertersOf(settings) is [];

    protected override StoredType CreateBare(Type type) => CreateBare(type, converter: null, itemConverter: null);

    protected override IEnumerable<Type> SubclassesOf(Type type) => Classes.JsonSubclassesOf(type);

    protected override void AddMembers(Type type, TypeContract contract)
    {
        var stored = Resolver.ResolveContract(type);
        var items = (stored as JsonContainerContract)?.ItemConverter;
        if (stored is JsonArrayContract { CollectionItemType: { } item })
            contract.Members.Add(new("(item)", TypeOf(item, items)));
        if (stored is JsonDictionaryContract { DictionaryKeyType: { } key, DictionaryValueType: { } value })
            contract.Members.AddRange([new("(key)", KeyOf(key)), new("(value)", TypeOf(value, items))]);
        if (stored is not JsonObjectContract members)
            return;

        // A member without a getter, or only a parameter, reads a former name.
        var parameters = members.CreatorParameters.Where(_ => JsonMember.UsesParameters(members));
        var properties = members.Properties.Where(one => !one.Ignored && (one.Readable || one.Writable))
            .Concat(parameters.Where(one => members.Properties.GetClosestMatchProperty(one.PropertyName!) is null));
        foreach (var property in properties.Where(one => !string.IsNullOrEmpty(one.PropertyName)))
        {
            var required = property.IsRequiredSpecified ? property.Required : members.ItemRequired;
            var declared = IsRead(property, members)
                ? TypeOf(property.PropertyType!, property.Converter ?? items, property.ItemConverter)
                : StoredType.Computed;
            contract.Members.Add(new MemberContract(property.PropertyName!, declared)
            {
                IsRequired = required is Required.Always or Required.AllowNull,
                IsObsolete = JsonMember.FindDeclared(property) is { } member && MemberNames.IsObsolete(member),
            }.WithMarksOf(JsonMember.FindDeclared(property)));
        }

        if (_ownResolver is null && items is null && IdMembers.MayBeIn(type))
            AddIdMembers(type, contract);
    }

    private static IContractResolver? ResolverOf(JsonSerializerSettings settings) =>
        JsonContracts.OwnOf(settings) ?? JsonContracts.OwnOf(JsonConvert.DefaultSettings?.Invoke());

    /// <summary>Orleans' converters are left out: their types, such as <c>GrainId</c>, have a fixed form.</summary>
    private static JsonConverter[] ConvertersOf(JsonSerializerSettings settings) =>
        [.. JsonSerializer.CreateDefault(settings).Converters.Where(one => JsonMember.IsOfApplication(one.GetType()))];

    /// <summary>True if JSON may add stored members or items to an existing object. It cannot add to a queue, for example.</summary>
    private static bool CanFill(Type type)
    {
        if (type.IsValueType || type.IsArray || type.Namespace is "System.Collections.Immutable" or "System.Collections.Frozen")
            return false;
        if (type.IsInterface || type == typeof(object) || JsonMember.IsOfApplication(type))
            return true;
        return !type.Name.StartsWith("ReadOnly", StringComparison.Ordinal) && Array.Exists(
            type.GetInterfaces(), one => one.IsGenericType && one.GetGenericTypeDefinition() == typeof(ICollection<>));
    }

    private void AddIdMembers(Type type, TypeContract contract)
    {
        foreach (var member in JsonMember.Of((JsonObjectContract)WithIdMembers.ResolveContract(type)))
        {
            var property = member.Property;
            var isListed = contract.Members.Exists(one => one.Name == property.PropertyName && !one.Type.IsComputed);
            if (isListed || !IdMembers.Contains(property) || !_probe.CanSet(member))
                continue;
            contract.IdMembers.Add(new(property.PropertyName!, TypeOf(member.Type, property.Converter, property.ItemConverter))
            {
                IsObsolete = MemberNames.IsObsolete(member.Declared),
            });
        }
    }

    /// <summary>False for a getter whose value JSON writes, but neither sets nor fills.</summary>
    private bool IsRead(JsonProperty property, JsonObjectContract owner)
    {
        if (property.Writable || !property.Readable
            || JsonMember.Of(owner).FirstOrDefault(one => one.Property == property) is not { } member)
            return true;

        // A parameter may have the declared name of a member whose stored name differs.
        var isParameter = member.IsParameter
            || (JsonMember.UsesParameters(owner) && owner.CreatorParameters.GetClosestMatchProperty(property.UnderlyingName!) is not null);
        if (isParameter || (member.HasPrivateSetter && _ownResolver is null && _probe.CanSet(member)))
            return true;
        var isReplaced = (property.ObjectCreationHandling ?? settings.ObjectCreationHandling) == ObjectCreationHandling.Replace;
        var isFixed = isReplaced || !CanFill(member.Type);
        if (isFixed || member.IsPlain)
            return !isFixed;

        // If the field is stored too, the getter is only a view of it.
        return Getters.FindField(member) is { } held
            && !owner.Properties.Any(one => !one.Ignored && one.UnderlyingName == held.Name);
    }

    /// <summary>Returns the type of a member, which may have converters of its own.</summary>
    private StoredType TypeOf(Type type, JsonConverter? converter, JsonConverter? itemConverter = null)
    {
        if (converter is null && itemConverter is null)
            return TypeOf(type);
        return Nullable.GetUnderlyingType(type) is { } bare
            ? new(StoredType.NullableName, CreateBare(bare, converter, itemConverter))
            : CreateBare(type, converter, itemConverter);
    }

    private StoredType CreateBare(Type type, JsonConverter? converter, JsonConverter? itemConverter)
    {
        // The application's resolver keeps its answer. The class may register a TypeConverter before its first object exists.
        if (_ownResolver is not null && !type.Attributes.HasFlag(TypeAttributes.BeforeFieldInit) && JsonMember.IsOfApplication(type))
            RuntimeHelpers.RunClassConstructor(type.TypeHandle);

        // Newtonsoft.Json compiles code for each contract, which would delay the start. The usual collections need none.
        var isSequence = _ownResolver is null
            && (type.IsSZArray || (type.IsGenericType && type.GetGenericTypeDefinition() == typeof(List<>)));
        var contract = isSequence ? null : Resolver.ResolveContract(type);
        converter ??= contract?.Converter ?? Array.Find(_converters, one => one.CanConvert(type));
        if (type.IsEnum && converter?.GetType() == typeof(StringEnumConverter))
            return ByName(type);
        var hasMembers = contract is JsonObjectContract or JsonArrayContract or JsonDictionaryContract;
        var isOwnClass = type is { IsEnum: false, IsArray: false } && JsonMember.IsOfApplication(type);
        if (converter is not null || (isOwnClass && !hasMembers))
            return Opaque(type);
        var hasKeys = contract is JsonDictionaryContract && !isOwnClass;
        return Compose(type, (argument, index) => hasKeys && index == 0 ? KeyOf(argument) : TypeOf(argument, itemConverter));
    }

    /// <summary>A key is a text, which no converter writes. A class decides that text in its own code.</summary>
    private StoredType KeyOf(Type key) =>
        key.IsEnum ? ByName(key) : JsonMember.IsOfApplication(key) ? Opaque(key) : TypeOf(key);

    private StoredType ByName(Type type) => new(StoredType.ByNameName, Compose(type, (argument, _) => TypeOf(argument)));
}
