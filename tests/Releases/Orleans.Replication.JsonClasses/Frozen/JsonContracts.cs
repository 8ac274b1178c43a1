// A copy from release 0.5.0. Never correct it: it shows what that release does.
using System.Collections.Concurrent;
using System.Reflection;
using Newtonsoft.Json;
using Newtonsoft.Json.Serialization;

namespace Orleans.Replication.JsonClasses.Frozen;

/// <summary>
/// Makes Orleans' JSON settings keep the values that they would lose: those that <see cref="InitialValues"/> describes,
/// and those of properties with an [Id] and a private setter. Other classes keep their bytes. Thread-safe.
/// </summary>
/// <remarks>A resolver of the application decides the stored names. So it is never hidden, even if it is set later.</remarks>
internal sealed class JsonContracts : DefaultContractResolver
{
    [ThreadStatic]
    private static bool _ignoresDefaults;

    private readonly ConcurrentDictionary<Type, JsonContract> _contracts = [];
    private readonly JsonSerializerSettings _given;
    private readonly InitialValues _initial;
    private Tuple<Delegate, IContractResolver?>? _defaults;

    private JsonContracts(JsonSerializerSettings given, JsonAdvice advice)
    {
        var probe = new JsonProbe(given, base.ResolveContract);
        (_given, _initial) = (given, new(given, probe, new(probe, advice), advice));
    }

    /// <returns>Null if the settings have a resolver already.</returns>
    public static JsonContracts? Create(JsonSerializerSettings given, JsonAdvice advice)
    {
        if ((given.ContractResolver ?? JsonConvert.DefaultSettings?.Invoke()?.ContractResolver) is not { } own)
            return new(given, advice);
        if (own is not JsonContracts && given.DefaultValueHandling == DefaultValueHandling.Ignore)
            advice.OwnResolver(own.GetType());
        return null;
    }

    /// <summary>Returns the application's resolver in some settings; null if they have none.</summary>
    public static IContractResolver? OwnOf(JsonSerializerSettings? settings) =>
        settings?.ContractResolver is JsonContracts ? null : settings?.ContractResolver;

    /// <summary>Calls the serializer with a stream, for which it ignores <see cref="JsonConvert.DefaultSettings"/>.</summary>
    public static T WithoutDefaults<T>(Func<T> call)
    {
        (var outer, _ignoresDefaults) = (_ignoresDefaults, true);
        try
        {
            return call();
        }
        finally
        {
            _ignoresDefaults = outer;
        }
    }

    public override JsonContract ResolveContract(Type type) =>
        (OwnOf(_given) ?? FindDefault())?.ResolveContract(type)
        ?? _contracts.GetOrAdd(type, static (type, self) => self.Prepare(type), this);

    protected override JsonProperty CreateProperty(MemberInfo member, MemberSerialization memberSerialization)
    {
        var property = base.CreateProperty(member, memberSerialization);
        if (!JsonMember.IsOfApplication(member.DeclaringType!))
            return property;
        property.Writable |= member is PropertyInfo { SetMethod: not null } && member.IsDefined(typeof(IdAttribute));
        if (property.PropertyType is ({ IsValueType: false } or { IsGenericType: true }) and var type && type != typeof(string))
        {
            var isWanted = property.ShouldSerialize;
            property.ShouldSerialize = owner => JsonWatch.MayGoDeeper() && isWanted?.Invoke(owner) != false;
        }

        return property;
    }

    /// <summary>The compiler's classes for collection expressions cannot be read, unless their member is skipped.</summary>
    protected override JsonArrayContract CreateArrayContract(Type objectType)
    {
        var contract = base.CreateArrayContract(objectType);
        if (objectType.Name.StartsWith("<>z__", StringComparison.Ordinal))
            contract.OnSerializingCallbacks.Add(static (_, _) => JsonWatch.Suspect());
        return contract;
    }

    /// <summary>A dictionary without an empty constructor, such as an immutable one, cannot be read with an <c>$id</c>.</summary>
    protected override JsonDictionaryContract CreateDictionaryContract(Type objectType)
    {
        var contract = base.CreateDictionaryContract(objectType);
        if (contract.DefaultCreator is null)
            contract.OnSerializingCallbacks.Add(static (_, _) => JsonWatch.Suspect());
        return contract;
    }

    /// <summary>A reader can take these keys for its own metadata.</summary>
    protected override string ResolveDictionaryKey(string dictionaryKey)
    {
        if (dictionaryKey is "$id" or "$ref" or "$type" or "$values")
            JsonWatch.Suspect();
        return dictionaryKey;
    }

    private IContractResolver? FindDefault()
    {
        if (JsonConvert.DefaultSettings is not { } defaults || _ignoresDefaults)
            return null;
        if (_defaults is not { } known || !ReferenceEquals(known.Item1, defaults))
            _defaults = known = new(defaults, OwnOf(defaults()));
        return known.Item2;
    }

    private JsonContract Prepare(Type type)
    {
        _initial.Mark(type);
        return base.ResolveContract(type);
    }
}
