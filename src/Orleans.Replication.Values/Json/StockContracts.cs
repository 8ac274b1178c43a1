using Newtonsoft.Json.Serialization;
using Orleans.Replication.Serialization.RoundTrips;

namespace Orleans.Replication.Serialization.Json;

/// <summary>
/// Orleans' own contracts, with which the target of a migration out reads after the switch. Until then the target has the
/// <see cref="JsonContracts"/>, and uses these only within <see cref="TryAsync"/>. Thread-safe.
/// </summary>
/// <remarks>Orleans' reader would fill objects that the running application shares. These contracts report that instead.</remarks>
internal sealed class StockContracts(SharedObjects shared, JsonProbe probe) : DefaultContractResolver
{
    public const string Replace = "[Newtonsoft.Json.JsonProperty(ObjectCreationHandling = ObjectCreationHandling.Replace)]";

    private const string DeclareMark = $"declare a bool with [Newtonsoft.Json.JsonProperty(\"{ExactMark.Name}\")]";

    /// <summary>Only the target knows its serializer. So the trial follows the call into that provider.</summary>
    private static readonly AsyncLocal<Trial?> Current = new();

    /// <summary>Runs a read of the target.</summary>
    /// <returns>Whether it has used these contracts, and a fault that the value which was read does not show.</returns>
    public static async Task<(bool IsUsed, ValueDifference? Fault)> TryAsync(Func<Task> read)
    {
        var trial = new Trial();
        Current.Value = trial;
        try
        {
            await read().ConfigureAwait(false);
        }
        catch (Exception error) when (trial.IsUsed && error is not (OutOfMemoryException or OperationCanceledException))
        {
            // The message may quote the state.
            trial.Fault ??= new(Member: null, $"would fail with a {error.GetBaseException().GetType().Name}. A class needs a constructor that "
                + $"JSON can call. If it refuses unknown names, {DeclareMark}.");
        }
        finally
        {
            trial.HasEnded = true;
        }

        return (trial.IsUsed, trial.Fault);
    }

    /// <summary>Returns these contracts within a trial, and otherwise null.</summary>
    public StockContracts? Enter()
    {
        if (Current.Value is not { HasEnded: false } trial)
            return null;
        trial.IsUsed = true;
        return this;
    }

    protected override JsonObjectContract CreateObjectContract(Type objectType)
    {
        var contract = base.CreateObjectContract(objectType);
        foreach (var member in JsonMember.Of(contract))
            member.Property.ValueProvider = new Guard(member, member.Property.ValueProvider!, shared, probe);
        if (contract.ExtensionDataSetter is { } extend)
        {
            contract.ExtensionDataSetter = (owner, key, value) =>
            {
                if (key == ExactMark.Name)
                    Current.Value?.Fault ??= new(Member: null, $"would give {objectType} more extension data. In that class, {DeclareMark}.");
                extend(owner, key, value);
            };
        }

        return contract;
    }

    private sealed class Trial
    {
        public bool IsUsed { get; set; }

        /// <summary>A task that the provider has started during the read keeps the trial in its context.</summary>
        public bool HasEnded { get; set; }

        public ValueDifference? Fault { get; set; }
    }

    /// <summary>A reader asks for the present value of a member only to fill it.</summary>
    private sealed class Guard(JsonMember member, IValueProvider inner, SharedObjects shared, JsonProbe probe) : IValueProvider
    {
        public void SetValue(object target, object? value) => inner.SetValue(target, value);

        public object? GetValue(object target)
        {
            if (inner.GetValue(target) is not { } value)
                return null;
            var isDoubled = !member.Property.Writable && JsonProbe.IsList(value) && JsonProbe.HasItems(value) && value == inner.GetValue(target);
            if (!isDoubled && !shared.Contains(value))
                return value;
            var isFilled = member.Property.Converter is null && probe.FindConverter(member.Type) is null
                && (JsonProbe.IsFillable(value) || probe.Contracts.ResolveContract(value.GetType()) is JsonObjectContract);
            if (isFilled && (isDoubled || member.Property.Writable || member.HasPrivateSetter))
            {
                Current.Value?.Fault ??= new(member.Declared, isDoubled
                    ? $"would get its items twice. If it is computed, mark it [Newtonsoft.Json.JsonIgnore]. Otherwise give it a setter and {Replace}."
                    : $"would be read into an object that all states share. Give it {Replace}.");
            }

            return null;
        }
    }
}
