// A copy from release 0.5.0. Never correct it: it shows what that release does.
using System.Collections;
using Newtonsoft.Json;
using Newtonsoft.Json.Serialization;

namespace Orleans.Replication.JsonClasses.Frozen;

/// <summary>
/// Keeps the initial values of a class from replacing stored ones. Orleans' JSON settings neither write nor read 0, false
/// and null, so <c>Enabled { get; set; } = true</c> can never be false.
/// </summary>
/// <remarks>
/// Writing all defaults would be no remedy: a null grain reference cannot be read, and setters that validate would throw.
/// So this class reads an empty record, and changes only the members that then have a value. Marking twice does no harm.
/// </remarks>
internal sealed class InitialValues(JsonSerializerSettings given, JsonProbe probe, FilledMembers filled, JsonAdvice advice)
{
    /// <summary>Initial objects can contain each other, or be created by a getter without an end.</summary>
    private const int MaxDepth = 4;

    private const string Included =
        "DefaultValueHandling = DefaultValueHandling.Include, NullValueHandling = NullValueHandling.Include";

    public void Mark(Type type)
    {
        if (probe.FindClass(type) is not { } contract)
            return;
        var members = JsonMember.Of(contract).ToList();
        var (blank, twin) = members.Count > 0 ? (probe.CreateBlank(contract), probe.CreateBlank(contract)) : default;
        foreach (var member in members.Where(member => member.HasPrivateSetter))
            filled.MarkPrivateSetter(member, blank, twin);
        if (blank is not null)
            Mark(contract, blank, twin, depth: 0);
        foreach (var member in members)
        {
            // An initial value can come from a parameter, as in "Open { get; set; } = Amount". No empty record shows that.
            var isUnknown = blank is null || JsonMember.UsesParameters(contract);
            if (isUnknown && member is { Property.Writable: true, IsPlain: true, IsParameter: false })
                TryStoreDefault(member);
            else if (!isUnknown && !member.HoldsValue)
                filled.MarkGetter(member, blank!, twin);
        }

        advice.FindUnstored(contract, blank);
    }

    private static object? DefaultOf(Type type) => Array.CreateInstance(type, 1).GetValue(0);

    /// <param name="twin">A second blank. An object that both contain is shared by all states.</param>
    /// <param name="depth">Above 0 for an initial object inside another one, as in <c>= new() { Max = 10 }</c>.</param>
    private void Mark(JsonObjectContract contract, object blank, object? twin, int depth)
    {
        foreach (var member in JsonMember.Of(contract).Where(member => member.HoldsValue))
        {
            // The contract of an inner object also serves other members, whose values its setters might refuse.
            var (property, initial) = (member.Property, member.ValueIn(blank));
            var isSet = property.Writable || (depth == 0 && member.IsParameter);
            var mayChange = isSet && (depth == 0 || member.IsPlain);
            var omitted = property.DefaultValue ?? DefaultOf(member.Type);
            var hidesNull = initial is not null && member.MayBeNull;
            var hidesOmitted = omitted is not null && JsonProbe.Try(() => omitted.Equals(initial)) is not true;
            if (isSet && (hidesNull || hidesOmitted) && !(mayChange && TryStoreDefault(member)) && initial is not IEnumerable)
                advice.LosesDefault(member);

            var isReplaced = isSet && ((depth == 0 && JsonMember.UsesParameters(contract))
                || (property.ObjectCreationHandling ?? given.ObjectCreationHandling) == ObjectCreationHandling.Replace);
            var isFilled = !isReplaced && initial is not (null or ValueType) && property.Converter is null
                && MarkFilled(member, initial, member.ValueIn(twin), mayChange, depth);
            if (!isSet && !isFilled && property.Converter is null)
                advice.IsNotRead(member);
        }
    }

    /// <returns>False if JSON cannot fill the initial value.</returns>
    private bool MarkFilled(JsonMember member, object initial, object? twin, bool mayChange, int depth)
    {
        var isShared = ReferenceEquals(initial, twin);
        if (probe.FindClass(initial.GetType()) is not { } inner)
            return filled.MarkCollection(member, initial, isShared, mayChange);
        if (!filled.MarkObject(member, inner, initial, isShared, mayChange) && depth < MaxDepth)
            Mark(inner, initial, twin, depth + 1);
        return true;
    }

    /// <summary>Lets JSON write and read the default of a member, unless its type cannot read that.</summary>
    private bool TryStoreDefault(JsonMember member)
    {
        var (property, empty) = (member.Property, DefaultOf(member.Type));
        if (empty is null && !member.MayBeNull ? property.DefaultValue is null : !probe.CanRead(member, empty))
            return false;
        var isStored = (property.DefaultValueHandling ?? given.DefaultValueHandling) == DefaultValueHandling.Include;
        if ((!member.IsPlain || member.IsParameter) && property.ValueProvider is not Suspecting)
            property.ValueProvider = new Suspecting(property.ValueProvider!, empty);
        property.DefaultValueHandling ??= given.DefaultValueHandling & DefaultValueHandling.Populate;
        if (member.MayBeNull)
        {
            isStored &= (property.NullValueHandling ?? given.NullValueHandling) == NullValueHandling.Include;
            property.NullValueHandling ??= member.Owner.ItemNullValueHandling ?? NullValueHandling.Include;
        }

        if (!isStored)
            advice.NeedsContracts(member, Included);
        return true;
    }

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
