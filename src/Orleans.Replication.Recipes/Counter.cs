using Orleans.Concurrency;
using Orleans.Replication.Providers.States;

namespace Orleans.Replication.Recipes;

/// <summary>A counter that many callers can change at the same time. Each addition is applied exactly once. The initial value is 0.</summary>
[Alias("Orleans.Replication.Recipes.ICounterGrain")]
public interface ICounterGrain : IGrainWithStringKey
{
    /// <summary>Reads the counter from the caller's own silo.</summary>
    [ReadOnly]
    [Alias("Get")]
    ValueTask<long> Get(ReadConsistency consistency = ReadConsistency.Linearizable);

    /// <summary>Adds an amount to the counter. A negative amount decreases it.</summary>
    /// <returns>The new value. When all amounts are positive, every caller gets a different value.</returns>
    /// <exception cref="OperationRejectedException">The sum does not fit into 64 bits. The counter was not changed.</exception>
    [Alias("Add")]
    ValueTask<long> Add(long amount = 1);

    /// <summary>Sets the counter to 0.</summary>
    /// <returns>The value before the reset: the sum of all additions since the previous reset. Each addition is counted in exactly one sum.</returns>
    [Alias("Reset")]
    ValueTask<long> Reset();
}

/// <inheritdoc cref="ICounterGrain"/>
[Replicated]
internal sealed class CounterGrain([ReplicatedState("counter")] IReplicatedState<CounterState> counter) : Grain, ICounterGrain
{
    public ValueTask<long> Get(ReadConsistency consistency) => counter.ReadAsync(state => state.Value, consistency);

    public ValueTask<long> Add(long amount) => counter.ApplyAsync(new AddToCounter(amount));

    public ValueTask<long> Reset() => counter.ApplyAsync(new ResetCounter());
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.CounterState")]
internal sealed record CounterState : IDeletedWhenEmpty
{
    [Id(0)] public long Value { get; init; }

    bool IDeletedWhenEmpty.IsEmpty => Value == 0;
}

/// <summary>Adds an amount on the leader. Additions from different silos therefore do not overwrite each other.</summary>
[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.AddToCounter")]
internal sealed record AddToCounter([property: Id(0)] long Amount) : IReplicatedOperation<CounterState, long>
{
    public OperationResult<CounterState, long> Apply(CounterState state, in OperationContext context)
    {
        var sum = checked(state.Value + Amount);
        return (new CounterState { Value = sum }, sum);
    }
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.ResetCounter")]
internal sealed record ResetCounter : IReplicatedOperation<CounterState, long>
{
    public OperationResult<CounterState, long> Apply(CounterState state, in OperationContext context) => (new CounterState(), state.Value);
}
