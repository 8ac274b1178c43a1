using System.Collections;
using System.Collections.Concurrent;
using System.Reflection;
using Newtonsoft.Json;
using Newtonsoft.Json.Serialization;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.Json;

/// <summary>
/// The contracts for writes. They add the <see cref="StoredDefaults"/>, write last what a reader may skip, and report
/// risks to the <see cref="JsonWatch"/>. Thread-safe.
/// </summary>
/// <param name="prepare">Gets each new contract.</param>
internal sealed class WritingContracts(
    JsonProbe probe, StoredDefaults defaults, JsonAdvice advice, Action<JsonContract> prepare) : MarkedContracts
{
    private readonly ConcurrentDictionary<Type, JsonContract> _marked = [];

    public override JsonContract ResolveContract(Type type) =>
        _marked.GetOrAdd(type, static (type, self) => self.Mark(type), this);

    protected override JsonContract CreateContract(Type objectType)
    {
        var contract = base.CreateContract(objectType);
        prepare(contract);
        return contract;
    }

    protected override JsonObjectContract CreateObjectContract(Type objectType)
    {
        var contract = base.CreateObjectContract(objectType);
        if (!contract.CreatedType.IsOfApplication)
            return contract;
        var storesAll = probe.StoresAllOf(contract);
        if (storesAll)
            IdMembers.AddTo(contract, probe, CreateProperty);
        if (probe.WritesIds && !JsonMember.UsesParameters(contract))
            MoveSkippedMembers(contract);

        // Only the object of a writable member gets an "$id", and so keeps its identity.
        foreach (var member in JsonMember.Of(contract))
            member.Property.Writable = probe.CanSet(member);
        if (storesAll)
            ExactMark.Write(contract, probe);
        foreach (var member in probe.StoresAll ? JsonMember.Of(contract) : [])
            StackOrder.Review(member, probe);
        return contract;
    }

    protected override JsonProperty CreateProperty(MemberInfo member, MemberSerialization memberSerialization)
    {
        var property = base.CreateProperty(member, memberSerialization);
        var type = property.PropertyType!;
        var mayNest = (!type.IsValueType || type.IsGenericType) && type != typeof(string);
        if (mayNest && member.DeclaringType!.IsOfApplication)
        {
            var isWanted = property.ShouldSerialize;
            property.ShouldSerialize = owner => JsonWatch.MayGoDeeper() && isWanted?.Invoke(owner) != false;
        }

        // The [JsonIgnore] of System.Text.Json may only hide a stored value from the web. But a getter that throws has no value.
        if (member is { IsAutomatic: false, IsTransient: true } && property.ValueProvider is { } values)
        {
            var isWanted = property.ShouldSerialize;
            property.ShouldSerialize = owner => isWanted?.Invoke(owner) != false && JsonProbe.Try(() => values.GetValue(owner) ?? this) is not null;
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
        if (contract.DefaultCreator is null && probe.WritesIds)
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

    private static bool MayHoldId(JsonMember member) => JsonProbe.Plain.ResolveContract(member.Type) switch
    {
        JsonArrayContract { CollectionItemType: { } item } => JsonProbe.Plain.ResolveContract(item) is JsonContainerContract,
        JsonDictionaryContract { DictionaryValueType: { } item } when !member.HoldsValue =>
            JsonProbe.Plain.ResolveContract(item) is JsonContainerContract,
        var contract => contract is JsonContainerContract,
    };

    private static bool IsFilledInPlace(JsonMember member, object? blank) =>
        member.ValueIn(blank) is { } value
        && (value is not IEnumerable || JsonProbe.IsFillable(value))
        && ReferenceEquals(value, member.ValueIn(blank));

    /// <summary>
    /// An object is written where it is first met, and later places only refer to it. If a reader skips the first place,
    /// as it skips <c>Large => Payments.Where(…)</c>, the others get null. So such members come last.
    /// </summary>
    private void MoveSkippedMembers(JsonObjectContract contract)
    {
        var members = JsonMember.Of(contract).ToList();
        var holders = members.FindAll(MayHoldId);

        // A setter with code may need the members above it.
        var hasCode = members.Exists(member => probe.CanSet(member) && !member.IsPlain);
        var movable = holders.FindAll(member => member is { Property: { Writable: false, Order: null }, Type.IsValueType: false }
            && !(hasCode && probe.CanSet(member)));
        if (movable.Count == 0 || movable[0] == holders[^1])
            return;
        var blank = probe.CreateBlank(contract);
        foreach (var member in movable.Where(member => !IsFilledInPlace(member, blank)).OrderBy(member => !member.HoldsValue))
        {
            if (!member.HoldsValue && holders.IndexOf(member) < holders.FindLastIndex(other => other.HoldsValue))
                advice.ShowsOtherMember(member);
            contract.Properties.Remove(member.Property);
            contract.Properties.Add(member.Property);
        }
    }

    private JsonContract Mark(Type type)
    {
        defaults.Mark(type, base.ResolveContract);
        return base.ResolveContract(type);
    }
}
