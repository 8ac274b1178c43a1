using Orleans.Replication;

namespace KeyValue.Grains;

/// <summary>A counter whose additions are replicated operations: the leader adds, so concurrent callers need no retries.</summary>
[Replicated]
public sealed class CounterGrain([ReplicatedState("count")] IReplicatedState<Count> count) : Grain, ICounterGrain
{
    /// <inheritdoc/>
    public ValueTask<long> Get(ReadConsistency consistency) => count.ReadAsync(state => state.Value, consistency);

    /// <inheritdoc/>
    public ValueTask<long> Add(long amount) => count.ApplyAsync(new Add(amount));
}
