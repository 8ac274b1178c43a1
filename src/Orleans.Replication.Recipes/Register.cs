using Orleans.Concurrency;
using Orleans.Replication.Providers.States;

namespace Orleans.Replication.Recipes;

/// <summary>A value with compare-and-set. Use it for algorithms that read a value, compute a new one, and write it only if no other caller has changed it.</summary>
/// <typeparam name="TValue">The type of the value. Orleans must be able to serialize it. Reads are faster if it has <c>[Immutable]</c>.</typeparam>
[Alias("Orleans.Replication.Recipes.IRegisterGrain`1")]
public interface IRegisterGrain<TValue> : IGrainWithStringKey
{
    /// <summary>Reads the value and its version from the caller's own silo. The version is 0 when the value was never written.</summary>
    [ReadOnly]
    [Alias("Get")]
    ValueTask<RegisterValue<TValue>> Get(ReadConsistency consistency = ReadConsistency.Linearizable);

    /// <summary>Writes the value without a condition.</summary>
    /// <returns>The new version, which is greater than every earlier one.</returns>
    [Alias("Set")]
    ValueTask<long> Set(TValue value);

    /// <summary>Writes the value if it still has the expected version.</summary>
    /// <param name="expectedVersion">The version that the caller has read; 0 when the value must never have been written.</param>
    /// <param name="value">The new value.</param>
    /// <returns>Whether the value was written, and the current value. After a failure, compute the new value again from the current one.</returns>
    [Alias("CompareAndSet")]
    ValueTask<CompareAndSetResult<TValue>> CompareAndSet(long expectedVersion, TValue value);
}

/// <summary>A value and its version.</summary>
/// <param name="Value">The value; the default when it was never written.</param>
/// <param name="Version">Increases with every write, and is never used for another value; 0 when the value was never written.</param>
/// <typeparam name="TValue">The type of the value.</typeparam>
[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.RegisterValue`1")]
public readonly record struct RegisterValue<TValue>([property: Id(0)] TValue? Value, [property: Id(1)] long Version);

/// <summary>The result of a compare-and-set.</summary>
/// <param name="Written">Whether the value was written.</param>
/// <param name="Current">The current value and version.</param>
/// <typeparam name="TValue">The type of the value.</typeparam>
[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.CompareAndSetResult`1")]
public readonly record struct CompareAndSetResult<TValue>([property: Id(0)] bool Written, [property: Id(1)] RegisterValue<TValue> Current);

/// <inheritdoc cref="IRegisterGrain{TValue}"/>
[Replicated]
internal sealed class RegisterGrain<TValue>([ReplicatedState("register")] IReplicatedState<RegisterState<TValue>> register) : Grain, IRegisterGrain<TValue>
{
    public ValueTask<RegisterValue<TValue>> Get(ReadConsistency consistency) => register.ReadAsync(state => state.Current, consistency);

    public async ValueTask<long> Set(TValue value) => (await register.ApplyAsync(new SetRegister<TValue>(null, value))).Current.Version;

    public ValueTask<CompareAndSetResult<TValue>> CompareAndSet(long expectedVersion, TValue value) =>
        register.ApplyAsync(new SetRegister<TValue>(expectedVersion, value));
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.RegisterState`1")]
internal sealed record RegisterState<TValue> : IHasTokens<RegisterState<TValue>>
{
    [Id(0)] public RegisterValue<TValue> Current { get; init; }

    public RegisterState<TValue> After(RegisterState<TValue> former, long version) =>
        new() { Current = Current with { Version = Math.Max(Current.Version, version + 1) } };
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.SetRegister`1")]
internal sealed record SetRegister<TValue>([property: Id(0)] long? ExpectedVersion, [property: Id(1)] TValue Value)
    : IReplicatedOperation<RegisterState<TValue>, CompareAndSetResult<TValue>>
{
    public OperationResult<RegisterState<TValue>, CompareAndSetResult<TValue>> Apply(RegisterState<TValue> state, in OperationContext context)
    {
        if (ExpectedVersion is { } expected && expected != state.Current.Version)
            return (state, new(false, state.Current));

        // The version is the index in the log, which is unique and always increases.
        var written = new RegisterValue<TValue>(Value, context.Index);
        return (new RegisterState<TValue> { Current = written }, new(true, written));
    }
}
