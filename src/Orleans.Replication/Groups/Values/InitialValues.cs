using System.Collections;
using Newtonsoft.Json;
using Newtonsoft.Json.Serialization;

namespace Orleans.Replication.Groups.Values;

/// <summary>
/// Keeps the initial values of a class from replacing stored ones. Orleans' JSON settings neither write nor read 0, false
/// and null, so <c>Enabled { get; set; } = true</c> can never be false. They also add stored items to the initial ones.
/// </summary>
/// <remarks>
/// Writing all defaults would be no remedy: a null grain reference cannot be read, and setters that validate would throw.
/// So this class reads an empty record, and changes only the members that then have a value. Marking twice does no harm.
/// </remarks>
/// <param name="contractOf">Returns a contract, which may not be marked yet.</param>
internal sealed class InitialValues(JsonSerializerSettings given, Func<Type, JsonContract> contractOf, JsonAdvice advice)
{
    /// <summary>Initial objects can contain each other, or be created by a getter without an end.</summary>
    private const int MaxDepth = 4;

    private static readonly DefaultContractResolver Unmarked = new();

    private JsonSerializerSettings Probing => new(given) { ContractResolver = Unmarked, Error = null };

    /// <summary>Returns the contract of a class of the application that is read member by member; null for others.</summary>
    public JsonObjectContract? AsClass(JsonContract contract) =>
        contract is JsonObjectContract { Converter: null, CreatedType: { IsAbstract: false } type } members
        && JsonMember.IsOfApplication(type) && !JsonSerializer.CreateDefault(given).Converters.Any(one => one.CanConvert(type))
            ? members
            : null;

    public void Mark(JsonObjectContract contract)
    {
        if (!JsonMember.Of(contract).Any(member => member.HoldsValue))
            return;
        var blank = CreateBlank(contract);
        if (blank is not null)
            Mark(contract, blank, CreateBlank(contract), depth: 0);

        // An initial value can come from a parameter, as in "Open { get; set; } = Amount". No empty record shows that.
        if (blank is null || JsonMember.UsesParameters(contract))
        {
            foreach (var member in JsonMember.Of(contract).Where(one => one is { Property.Writable: true, IsPlain: true, IsParameter: false }))
                TryStoreDefault(member);
        }
    }

    /// <summary>Runs the application's code on values that it has not made. A failure only means that nothing is known.</summary>
    private static object? Try(Func<object?> get)
    {
        try
        {
            return get();
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            return null;
        }
    }

    private static object? DefaultOf(Type type) => Array.CreateInstance(type, 1).GetValue(0);

    private static object? ValueOf(JsonMember member, object? owner) =>
        owner is null ? null : Try(() => member.Property.ValueProvider!.GetValue(owner));

    private static bool Is(Type type, Type definition) => type.IsGenericType && type.GetGenericTypeDefinition() == definition;

    private object? CreateBlank(JsonObjectContract contract) =>
        Try(() => JsonConvert.DeserializeObject("{}", contract.CreatedType, Probing))
        ?? Try(() => contract.DefaultCreator?.Invoke());

    /// <param name="twin">A second blank. An object that both contain is shared by all states.</param>
    /// <param name="depth">Above 0 for an initial object inside another one, as in <c>= new() { Max = 10 }</c>.</param>
    private void Mark(JsonObjectContract contract, object blank, object? twin, int depth)
    {
        foreach (var member in JsonMember.Of(contract).Where(member => member.HoldsValue))
        {
            // The contract of an inner object also serves other members, whose values its setters might refuse.
            var (property, initial) = (member.Property, ValueOf(member, blank));
            var isSet = property.Writable || (depth == 0 && member.IsParameter);
            var mayChange = isSet && (depth == 0 || member.IsPlain);
            var omitted = property.DefaultValue ?? DefaultOf(member.Type);
            var hidesNull = initial is not null && member.MayBeNull;
            var hidesOmitted = omitted is not null && Try(() => omitted.Equals(initial)) is not true;
            if (isSet && (hidesNull || hidesOmitted) && !(mayChange && TryStoreDefault(member)) && initial is not IEnumerable)
                advice.LosesDefault(member);

            var isReplaced = isSet && ((depth == 0 && JsonMember.UsesParameters(contract))
                || (property.ObjectCreationHandling ?? given.ObjectCreationHandling) == ObjectCreationHandling.Replace);
            var isFilled = !isReplaced && initial is not (null or ValueType) && property.Converter is null
                && MarkFilled(member, initial, ValueOf(member, twin), mayChange, depth);
            if (!isSet && !isFilled && property.Converter is null)
                advice.IsNotRead(member);
        }
    }

    /// <summary>JSON fills the initial object of a member. Lets it create a new one where filling cannot work.</summary>
    /// <returns>False if the object cannot be filled, such as a text or an array.</returns>
    private bool MarkFilled(JsonMember member, object initial, object? twin, bool mayChange, int depth)
    {
        var (type, isShared) = (initial.GetType(), ReferenceEquals(initial, twin));
        var contract = contractOf(type);
        if (AsClass(contract) is { } inner)
        {
            // Filling would change a shared object such as Money.Zero, or skip what only a constructor sets.
            var needsNew = JsonMember.Of(inner).Any(one => one.Property.Writable ? isShared : one.IsParameter);
            if (needsNew && (inner.DefaultCreator is not null || inner.CreatorParameters.Count > 0))
                return mayChange && Replace(member);
            if (depth < MaxDepth)
                Mark(inner, initial, twin, depth + 1);
            return true;
        }

        if (contract.DefaultCreator is null || !type.GetInterfaces().Any(one => Is(one, typeof(ICollection<>))))
            return false;

        // A new set or dictionary would lack its comparer, and the entries that a later build adds.
        var hasItems = ((IEnumerable)initial).Cast<object>().Any();
        if (mayChange && (isShared || (hasItems && Is(type, typeof(List<>)))))
            Replace(member);
        else if (hasItems)
            advice.KeepsInitialItems(member);
        return true;
    }

    private bool Replace(JsonMember member)
    {
        member.Property.ObjectCreationHandling ??= ObjectCreationHandling.Replace;
        advice.NeedsContracts(member, "ObjectCreationHandling = ObjectCreationHandling.Replace");
        return true;
    }

    /// <summary>Lets JSON write and read the default of a member, unless its type cannot read that.</summary>
    private bool TryStoreDefault(JsonMember member)
    {
        var (property, empty) = (member.Property, DefaultOf(member.Type));
        if (empty is null && !member.MayBeNull ? property.DefaultValue is null : !CanRead(member, empty))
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
            advice.NeedsContracts(member, "DefaultValueHandling = DefaultValueHandling.Include, NullValueHandling = NullValueHandling.Include");
        return true;
    }

    /// <summary>Converters can fail at a default, and so can structs such as <c>ImmutableArray</c>.</summary>
    private bool CanRead(JsonMember member, object? empty)
    {
        var settings = Probing;
        if (member.Property.Converter is { } converter)
            settings.Converters.Insert(0, converter);
        return Try(() => Equals(empty, JsonConvert.DeserializeObject(
            JsonConvert.SerializeObject(empty, member.Type, settings), member.Type, settings))) is true;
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
