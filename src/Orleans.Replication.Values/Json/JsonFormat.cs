using System.Reflection;
using Newtonsoft.Json;
using Newtonsoft.Json.Serialization;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.RoundTrips;

namespace Orleans.Replication.Serialization.Json;

/// <summary>Orleans' JSON serializer with the settings of one provider, as they are at one moment.</summary>
internal sealed class JsonFormat : StoredFormat
{
    private const string Upgrade = "That is stored from cluster version 10 on, when all silos run this release.";

    private readonly JsonModels _models;

    /// <summary>Null if the settings are so unusual that nothing is proven.</summary>
    private readonly PlainJsonClasses? _plain;

    /// <summary>Null if the records are not corrected.</summary>
    private readonly JsonContracts? _contracts;

    public JsonFormat(JsonSerializerSettings settings)
        : this(new JsonModels(settings, JsonContracts.FindOwn(settings)))
    {
        _contracts = _models.HasOwnResolver ? null : settings.ContractResolver as JsonContracts;
        if (_contracts is not null && JsonConvert.DefaultSettings is null && PlainJsonClasses.AreUsual(settings))
            _plain = new(settings.SerializationBinder);
    }

    private JsonFormat(JsonModels models)
        : base(models) => _models = models;

    public override bool ReservesKeys => true;

    public override string UsualCauses => "JSON cannot read a collection expression in a member or getter of an interface type, or the "
        + "keys $type and $ref. Store a List, and mark a computed getter [Newtonsoft.Json.JsonIgnore]. A constructor needs parameters with "
        + "the names of its members.";

    public override string RemedyForComparer =>
        "Or let the member's initializer create a mutable collection with that comparer, and never replace that collection.";

    private bool AwaitsUpgrade => _contracts?.MayUseNewest() == false;

    public override ProvenMember[]? ProveClass(Type type)
    {
        if (_plain is null || HasConverter(type) || Of(type) is not { Mode: ComparisonMode.Parts, HasCode: false, Unstored: [] } compared)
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

    public override string RemedyFor(MemberInfo member, object? value)
    {
        var exempt = HowToExempt(member, "Newtonsoft.Json.JsonIgnore");
        if (member.DeclaringType!.HasItems)
            return $"JSON stores only the items of a collection. Keep the collection in a member of the class. {exempt}";
        var isSet = member is FieldInfo { IsPublic: true, IsInitOnly: false } or PropertyInfo { SetMethod.IsPublic: true };
        var hasId = member.IsDefined(typeof(IdAttribute));
        if (!isSet && !member.IsDefined(typeof(JsonPropertyAttribute)) && (_contracts is null || !hasId))
            return $"Give it {(_contracts is null ? "a setter and [Newtonsoft.Json.JsonProperty]" : "an [Id] (namespace Orleans)")}. {exempt}";
        if (value is null && _contracts is not null && !member.MayBeNull)
            return $"{(AwaitsUpgrade ? $"{Upgrade} Until then, declare" : "Declare")} it nullable.";
        if (value is not null && Scalars.IsJsonTree(value.GetType()))
            return "JSON changes a text in it that looks like a date, and the names $id, $ref and $type. Store its text.";
        return "If it has an initial value, remove that, and set it when you create the state. No setter or callback may reset it. Otherwise "
            + "JSON may not know its type: store an array, a List, a Dictionary, or a class with a constructor that JSON can call."
            + (_models.HasOwnResolver ? " With your own resolver, a stack must be a list." : "");
    }

    public override string RemedyForUnion(Type union) =>
        _contracts is null ? "With your own resolver, a union needs a [Newtonsoft.Json.JsonConverter]."
        : AwaitsUpgrade ? $"It holds a union. {Upgrade}"
        : $"JSON stores no type for a number, a text or a date. Wrap each such case of {union.Name} in a record with [GenerateSerializer].";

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
