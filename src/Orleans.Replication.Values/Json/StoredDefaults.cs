using System.Collections;
using Newtonsoft.Json;
using Newtonsoft.Json.Serialization;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.Json;

/// <summary>
/// Lets writes store 0, false and null where a new object may have another value. Orleans' JSON settings leave them out, so
/// <c>Enabled { get; set; } = true</c> could never be false.
/// </summary>
/// <remarks>
/// Writing all defaults would be no remedy: a null grain reference cannot be read, and setters that validate would throw.
/// So this class looks at a new object. From cluster version 9 on, it also stores each default that no code can refuse,
/// because a later build may add an initial value. Marking twice does no harm.
/// </remarks>
internal sealed class StoredDefaults(JsonProbe probe, SharedObjects shared, JsonAdvice advice)
{
    /// <summary>Initial objects can contain each other, or be created by a getter without an end.</summary>
    private const int MaxDepth = 4;

    /// <param name="contractOf">Returns a contract for writes, which may not be marked yet.</param>
    public void Mark(Type type, Func<Type, JsonContract> contractOf)
    {
        if (FindClass(contractOf(type)) is not { } contract)
            return;
        var blank = contract.Properties.Count > 0 ? probe.CreateBlank(contract) : null;
        var twin = blank is null ? null : probe.CreateBlank(contract);
        Mark(contract, new(blank, twin, shared.Root, Depth: 0), contractOf);
        foreach (var member in JsonMember.Of(contract))
            advice.ReviewStack(member);
        if (probe.StoresAllOf(contract))
            StoreSimple(contract);
    }

    private static bool HidesDefault(JsonMember member, object? initial) => (initial is not null && member.Declared.MayBeNull)
        || (member.Omitted is { } omitted && JsonProbe.Try(() => omitted.Equals(initial)) is not true);

    private JsonObjectContract? FindClass(JsonContract contract) =>
        contract is JsonObjectContract { CreatedType.IsAbstract: false } found
        && found.CreatedType.IsOfApplication && probe.FindConverter(found.CreatedType) is null
            ? found
            : null;

    private void StoreSimple(JsonObjectContract contract)
    {
        foreach (var member in JsonMember.Of(contract))
        {
            if ((member.Property.Writable || member.IsParameter) && member.HasSimpleType && probe.StoresDefault(member))
                member.IncludeDefaults(probe.Given, withNull: true);
        }
    }

    private void Mark(JsonObjectContract contract, Blanks blanks, Func<Type, JsonContract> contractOf)
    {
        foreach (var member in JsonMember.Of(contract))
        {
            if (member.HasPrivateSetter && !member.Property.Writable && !member.IsParameter)
                advice.CannotCreate(member);
            if (member is { HasSimpleType: false, IsParameter: false, Property.Writable: true, Declared.MayBeNull: false } && probe.StoresNull(member)
                && (blanks.First is null || member.ValueIn(blanks.First) is not null))
                ExactMark.StoreNull(member, probe.Given);
            if (blanks.First is null)
                MarkWithoutBlank(member);
            else if (member.HoldsValue)
                MarkInitial(member, blanks, contractOf);
            else if (!member.Type.IsValueType && FindClass(contractOf(member.Type)) is not null)
                IsShared(member, member.ValueIn(blanks.First), blanks);
        }
    }

    /// <summary>Any member may have an initial value, as in <c>Open { get; set; } = Amount</c>.</summary>
    private void MarkWithoutBlank(JsonMember member)
    {
        if (member.IsParameter ? member.Property.DefaultValue is not null : member.Property.Writable)
            TryStore(member);
    }

    private void MarkInitial(JsonMember member, Blanks blanks, Func<Type, JsonContract> contractOf)
    {
        var initial = member.ValueIn(blanks.First);
        if (member.Property.Writable && HidesDefault(member, initial) && !TryStore(member) && initial is not IEnumerable)
            advice.LosesDefault(member);
        var creation = member.Property.ObjectCreationHandling ?? probe.Given.ObjectCreationHandling;
        if (member.Property.Converter is not null || (member.Property.Writable && creation == ObjectCreationHandling.Replace))
            return;
        var inner = initial is null or ValueType ? null : FindClass(contractOf(initial.GetType()));
        var isShared = IsShared(member, initial, blanks);
        if (inner is not null && isShared && !probe.CanCreate(inner.CreatedType))
            advice.CannotCreate(member);
        if (inner is not null && !isShared && blanks.Depth < MaxDepth)
            Mark(inner, new(initial, member.ValueIn(blanks.Second), blanks.Place.Of(member), blanks.Depth + 1), contractOf);
    }

    /// <summary>What is learnt here spares the first reading a restart.</summary>
    private bool IsShared(JsonMember member, object? initial, Blanks blanks) =>
        initial is not (null or string or ValueType) && member.ValueIn(blanks.Second) is { } second
        && shared.Learn(blanks.Place.Of(member), initial, second);

    /// <returns>False if the default could not be read again.</returns>
    private bool TryStore(JsonMember member)
    {
        var property = member.Property;
        var empty = member.Default;
        var isOwnStruct = empty is not (null or Enum) && member.Type.IsOfApplication;
        if (empty is null && !member.Declared.MayBeNull ? property.DefaultValue is null : !isOwnStruct && !probe.ReadsDefault(member))
            return false;
        if (member is { IsPlain: false } or { IsParameter: true } && property.ValueProvider is not Suspecting)
            property.ValueProvider = new Suspecting(property.ValueProvider!, empty);
        var isStored = (property.DefaultValueHandling ?? probe.Given.DefaultValueHandling) == DefaultValueHandling.Include;
        if (isOwnStruct && !isStored)
            TryDefaultWhenWritten(member, hasBlank: !JsonMember.UsesParameters(member.Owner));
        member.IncludeDefaults(probe.Given);
        return true;
    }

    /// <summary>The trial of a struct gives zeros to its constructor. So it waits until the application stores them.</summary>
    private void TryDefaultWhenWritten(JsonMember member, bool hasBlank)
    {
        var empty = member.Default;
        var isRead = new Lazy<bool>(() =>
        {
            var reads = probe.ReadsDefault(member);
            if (!reads && hasBlank)
                advice.LosesDefault(member);
            return reads;
        });
        var isWanted = member.Property.ShouldSerialize;
        member.Property.ShouldSerialize = owner => isWanted?.Invoke(owner) != false
            && (!Equals(member.ValueIn(owner), empty) || isRead.Value);
    }

    /// <summary>The objects in one place of two new states; null if there are none.</summary>
    /// <param name="Depth">Above 0 for an initial object inside another one, as in <c>= new() { Max = 10 }</c>.</param>
    private readonly record struct Blanks(object? First, object? Second, SharedObjects.Place Place, int Depth);

    /// <summary>The setter of this member may refuse its default. So a value with that default is decoded before it is stored.</summary>
    private sealed class Suspecting(IValueProvider member, object? empty) : IValueProvider
    {
        public void SetValue(object target, object? value) => member.SetValue(target, value);

        public object? GetValue(object target)
        {
            var value = member.GetValue(target);
            if (Equals(value, empty))
                JsonWatch.Suspect();
            return value;
        }
    }
}
