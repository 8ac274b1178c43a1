using System.Reflection;
using Newtonsoft.Json;
using Newtonsoft.Json.Converters;
using Newtonsoft.Json.Serialization;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.RoundTrips;

namespace Orleans.Replication.Serialization.Json;

/// <summary>Orleans' JSON serializer with the settings of one provider, as they are at one moment.</summary>
internal sealed class JsonFormat : StoredFormat
{
    private readonly JsonSerializerSettings _settings;
    private readonly JsonSerializer _serializer;
    private readonly Delegate? _defaults = JsonConvert.DefaultSettings;
    private readonly int _converters;
    private readonly IContractResolver? _own;

    /// <summary>Null if the settings are so unusual that nothing is proven.</summary>
    private readonly PlainJsonClasses? _plain;

    public JsonFormat(JsonSerializerSettings settings)
    {
        _settings = settings;
        _converters = settings.Converters.Count;
        _serializer = JsonSerializer.CreateDefault(settings);
        _own = JsonContracts.FindOwn(settings);
        if (settings.ContractResolver is JsonContracts && _own is null && _defaults is null && PlainJsonClasses.AreUsual(settings))
            _plain = new(settings.SerializationBinder);
    }

    /// <summary>False after the application has added a converter, a resolver or default settings, as in a startup task.</summary>
    public bool IsCurrent => _settings.Converters.Count == _converters && ReferenceEquals(JsonConvert.DefaultSettings, _defaults)
        && JsonContracts.FindOwn(_settings)?.GetType() == _own?.GetType();

    public override bool ReservesKeys => true;

    private IContractResolver Contracts => _own ?? JsonProbe.Plain;

    public override ProvenMember[]? ProveClass(Type type)
    {
        if (_plain is null || HasConverter(type) || ShapeOf(type) is not { Likeness: Likeness.Parts } shape)
            return null;
        var members = _plain.Prove(type, HasConverter);
        var isWhole = members is not null && members.All(one => IsAutomatic(one.Member))
            && !shape.Members.Except(members.Select(one => one.Member)).Any();
        return isWhole ? members : null;
    }

    public override bool ProveBuiltIn(Type type) =>
        _plain is not null && !HasConverter(type) && (Scalars.IsScalar(type) || _plain.CanName(type));

    /// <summary>JSON stores no type for a scalar.</summary>
    public override bool KeepsType(Type declared, Type actual) => !Scalars.IsScalar(actual) && !HasConverter(declared)
        && JsonProbe.Plain.ResolveContract(declared).GetType() == JsonProbe.Plain.ResolveContract(actual).GetType();

    /// <summary>A converter may fail at null, as Orleans' one for grain references does.</summary>
    public override bool KeepsNull(Type declared) => !HasConverter(declared);

    public override string RemedyFor(MemberInfo member)
    {
        var isSet = member is FieldInfo { IsPublic: true, IsInitOnly: false } or PropertyInfo { SetMethod.IsPublic: true };
        if (!isSet && !member.IsDefined(typeof(JsonPropertyAttribute)))
        {
            var remedy = _own is null && !member.IsDefined(typeof(IdAttribute)) ? "an [Id]" : "a setter and [JsonProperty]";
            return $"Give it {remedy}. If it need not be stored, mark it [JsonIgnore].";
        }

        return "If it has an initial value, remove that, and set it when you create the state. Otherwise JSON may not know its type: "
            + "store an array, a List, a Dictionary, or a class with a constructor that JSON can call."
            + (_own is null ? "" : " With your own resolver, a stack must be a list.");
    }

    protected override bool IsConverted(Type type)
    {
        var changesTimes = _serializer.DateTimeZoneHandling != DateTimeZoneHandling.RoundtripKind || !PlainJsonClasses.HasIsoTimes(_serializer);
        if (changesTimes && (type == typeof(DateTime) || type == typeof(DateTimeOffset)))
            return true;
        return MayChangeValue(FindConverter(type)) || (type.IsValueType && MayChangeValue(FindConverter(NullableOf(type))));
    }

    protected override MemberInfo[]? FindMembers(Type type)
    {
        var contract = Contracts.ResolveContract(type);
        if (contract is not (JsonObjectContract or JsonArrayContract or JsonDictionaryContract) || HasCallbacks(contract)
            || MayChangeValue(((JsonContainerContract)contract).ItemConverter))
            return null;

        var written = WrittenBy(contract);
        var members = written.Where(one => one.HoldsValue).Select(one => one.Declared)
            .Union(DeclaredIn(type).Where(member => member.IsDefined(typeof(IdAttribute))))
            .Where(member => !IsTransient(member)).ToList();
        if (members.Exists(HasSetterWithCode))
            return null;

        // The application decides about these members: with a converter, with a condition, or by leaving them out in its resolver.
        var decided = written.Where(one => one.Property.ShouldSerialize is not null || one.Property.GetIsSpecified is not null
            || MayChangeValue(one.Property.Converter) || MayChangeValue(one.Property.ItemConverter));
        var leftOut = WrittenBy(JsonProbe.Plain.ResolveContract(type)).ExceptBy(written.Select(one => one.Declared), one => one.Declared);
        members.RemoveAll(member => member.IsDefined(typeof(JsonExtensionDataAttribute)) || member.IsDefined(typeof(JsonConverterAttribute)));
        return [.. members.Except(decided.Concat(leftOut).Select(one => one.Declared))];
    }

    private static List<JsonMember> WrittenBy(JsonContract contract) => contract is JsonObjectContract found ? [.. JsonMember.Of(found)] : [];

    private static Type NullableOf(Type type) => Nullable.GetUnderlyingType(type) is null ? typeof(Nullable<>).MakeGenericType(type) : type;

    private static bool HasCallbacks(JsonContract contract) =>
        contract.OnSerializingCallbacks.Count + contract.OnSerializedCallbacks.Count + contract.OnDeserializingCallbacks.Count
        + contract.OnDeserializedCallbacks.Count + contract.OnErrorCallbacks.Count > 0;

    /// <summary>Orleans' converters and the names of enums give each value back.</summary>
    private static bool MayChangeValue(JsonConverter? converter) =>
        converter is not (null or StringEnumConverter) && StoredMembers.IsOfApplication(converter.GetType());

    private bool HasConverter(Type type) => FindConverter(type) is not null || IsConverted(type);

    private JsonConverter? FindConverter(Type type) =>
        Contracts.ResolveContract(type).Converter ?? _serializer.Converters.FirstOrDefault(converter => converter.CanConvert(type));
}
