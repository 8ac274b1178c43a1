using Orleans.Concurrency;
using Orleans.Replication;

namespace KeyValue.Grains;

/// <summary>Like <see cref="ICounterGrain"/>, but additions that wait together are stored as one change.</summary>
[Alias("KeyValue.IHotCounterGrain")]
public interface IHotCounterGrain : IGrainWithStringKey
{
    /// <inheritdoc cref="ICounterGrain.Get"/>
    [ReadOnly]
    [Alias("Get")]
    ValueTask<long> Get(ReadConsistency consistency);

    /// <inheritdoc cref="ICounterGrain.Add"/>
    [Alias("Add")]
    ValueTask<long> Add(long amount);
}

/// <summary>The replicated state of a hot counter.</summary>
[GenerateSerializer]
[BatchedOperations]
[Alias("KeyValue.HotCount")]
public sealed class HotCount
{
    /// <summary>The sum of all that was added.</summary>
    [Id(0)]
    public long Value { get; set; }

    /// <summary>Adds to the sum, and returns it.</summary>
    [Operation]
    public long Add(long amount) => Value = checked(Value + amount);
}

/// <inheritdoc cref="IHotCounterGrain"/>
[Replicated]
public sealed class HotCounterGrain([ReplicatedState("count")] IReplicatedState<HotCount> count) : Grain, IHotCounterGrain
{
    /// <inheritdoc/>
    public ValueTask<long> Get(ReadConsistency consistency) => count.ReadAsync(state => state.Value, consistency);

    /// <inheritdoc/>
    public ValueTask<long> Add(long amount) => count.ApplyAsync(state => state.Add(amount));
}
