using System.Reflection;
using Newtonsoft.Json;
using Newtonsoft.Json.Serialization;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.RoundTrips;

namespace Orleans.Replication.Serialization.Json;

/// <summary>Orleans' JSON serializer with the settings of one provider, as they are at one moment.</summary>
internal sealed class JsonFormat : StoredFormat
{
    private readonly JsonModels _models;

    /// <summary>Null if the settings are so unusual that nothing is proven.</summary>
    private readonly PlainJsonClasses? _plain;

    public JsonFormat(JsonSerializerSettings settings)
        : this(new JsonModels(settings, JsonContracts.FindOwn(settings)))
    {
        var isUsual = !_models.HasOwnResolver && JsonConvert.DefaultSettings is null && PlainJsonClasses.AreUsual(settings);
        if (settings.ContractResolver is JsonContracts && isUsual)
            _plain = new(settings.SerializationBinder);
    }

    private JsonFormat(JsonModels models)
        : base(models) => _models = models;

    /// <inheritdoc cref="JsonModels.IsCurrent"/>
    public bool IsCurrent => _models.IsCurrent;

    public override bool ReservesKeys => true;

    public override ProvenMember[]? ProveClass(Type type)
    {
        if (_plain is null || HasConverter(type) || Of(type) is not { Mode: ComparisonMode.Parts } compared)
            return null;
        var members = _plain.Prove(type, HasConverter);
        var isWhole = members is not null && members.All(one => one.Member.IsAutomatic)
            && !compared.Members.Except(members.Select(one => one.Member)).Any();
        return isWhole ? members : null;
    }

    public override bool ProveBuiltIn(Type type) =>
        _plain is not null && !HasConverter(type) && (type.Is(TypeTraits.BuiltIn) || _plain.CanName(type));

    /// <summary>JSON stores no type for a scalar.</summary>
    public override bool KeepsType(Type declared, Type actual) => !actual.Is(TypeTraits.BuiltIn) && !HasConverter(declared)
        && JsonProbe.Plain.ResolveContract(declared).GetType() == JsonProbe.Plain.ResolveContract(actual).GetType();

    /// <summary>A converter may fail at null, as Orleans' one for grain references does.</summary>
    public override bool KeepsNull(Type declared) => !HasConverter(declared);

    public override string RemedyFor(MemberInfo member)
    {
        var isSet = member is FieldInfo { IsPublic: true, IsInitOnly: false } or PropertyInfo { SetMethod.IsPublic: true };
        if (!isSet && !member.IsDefined(typeof(JsonPropertyAttribute)))
        {
            var remedy = !_models.HasOwnResolver && !member.IsDefined(typeof(IdAttribute)) ? "an [Id]" : "a setter and [JsonProperty]";
            return $"Give it {remedy}. If it need not be stored, mark it [JsonIgnore].";
        }

        return "If it has an initial value, remove that, and set it when you create the state. Otherwise JSON may not know its type: "
            + "store an array, a List, a Dictionary, or a class with a constructor that JSON can call."
            + (_models.HasOwnResolver ? " With your own resolver, a stack must be a list." : "");
    }

    protected override bool IsConverted(Type type)
    {
        var serializer = _models.Serializer;
        var changesTimes = serializer.DateTimeZoneHandling != DateTimeZoneHandling.RoundtripKind || !PlainJsonClasses.HasIsoTimes(serializer);
        if (changesTimes && (type == typeof(DateTime) || type == typeof(DateTimeOffset)))
            return true;
        return base.IsConverted(type) || (type.IsValueType && base.IsConverted(NullableOf(type)));
    }

    protected override bool LooksStored(MemberInfo member) => member.IsDefined(typeof(IdAttribute));

    /// <summary>The application decides with an attribute, or by leaving a member out in its resolver.</summary>
    protected override IEnumerable<MemberInfo> LeftOutOf(Type type)
    {
        var marked = type.OwnLevels.SelectMany(level => level.OwnMembers)
            .Where(member => member.IsDefined(typeof(JsonExtensionDataAttribute)) || member.IsDefined(typeof(JsonConverterAttribute)));
        return _models.HasOwnResolver ? marked.Concat(WrittenBy(JsonProbe.Plain).Except(WrittenBy(_models.WholeResolver))) : marked;

        IEnumerable<MemberInfo> WrittenBy(IContractResolver resolver) =>
            resolver.ResolveContract(type) is JsonObjectContract found ? JsonMember.Of(found).Select(one => one.Declared) : [];
    }

    private static Type NullableOf(Type type) => Nullable.GetUnderlyingType(type) is null ? typeof(Nullable<>).MakeGenericType(type) : type;

    private bool HasConverter(Type type) => _models.ConversionOf(type) != Conversion.None || IsConverted(type);
}
