using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Benchmarks.Silos;
using Orleans.Storage;

namespace Orleans.Replication.Benchmarks.Storage;

/// <summary>A grain with a value that survives its silo.</summary>
public interface IValueGrain : IGrainWithIntegerKey
{
    /// <summary>Replaces the value. Returns when the new one is durable.</summary>
    Task Put(byte[] value);
}

/// <summary>An ordinary grain: Orleans' grain storage keeps its state, whichever provider the silo has.</summary>
public interface IStoredGrain : IValueGrain
{
    /// <summary>Reads the state from the storage.</summary>
    Task Load();

    /// <summary>Writes the value under a key that was never used.</summary>
    Task PutNew(byte[] value);

    /// <summary>Like <see cref="IValueGrain.Put"/>, and then waits until a replica of Redis has the value.</summary>
    Task PutAndWait(byte[] value);
}

/// <summary>Like <see cref="IStoredGrain"/>, but the grain storage uses a shard set.</summary>
public interface IShardedGrain : IValueGrain;

/// <summary>A replicated grain: an operation changes its state.</summary>
public interface IAppliedGrain : IValueGrain;

/// <summary>Like <see cref="IAppliedGrain"/>, but the operation is a method of the state.</summary>
public interface IMethodGrain : IValueGrain;

/// <summary>The state of all these grains.</summary>
[GenerateSerializer]
[Immutable]
public sealed record StoredValue
{
    /// <summary>The value.</summary>
    [Id(0), Immutable]
    public byte[] Value { get; init; } = [];

    /// <summary>Does the same as <see cref="PutValue"/>.</summary>
    [Operation]
    public OperationResult<StoredValue, bool> Put(byte[] value) => (this with { Value = value }, true);
}

/// <summary>Replaces the value.</summary>
/// <param name="Value">The new one.</param>
[GenerateSerializer]
[Immutable]
public sealed record PutValue([property: Id(0)] byte[] Value) : IReplicatedOperation<StoredValue, bool>
{
    /// <inheritdoc/>
    public OperationResult<StoredValue, bool> Apply(StoredValue state, in OperationContext context) => (new StoredValue { Value = Value }, true);
}

/// <inheritdoc cref="IStoredGrain"/>
public sealed class StoredGrain([PersistentState("value")] IPersistentState<StoredValue> state, IGrainStorage storage)
    : StoringGrain(state), IStoredGrain
{
    private readonly IPersistentState<StoredValue> _state = state;

    /// <inheritdoc/>
    public Task Load() => _state.ReadStateAsync();

    /// <inheritdoc/>
    public Task PutNew(byte[] value) =>
        storage.WriteStateAsync("value", GrainId.Create("once", $"{Guid.NewGuid():N}"), new GrainState<StoredValue>(new() { Value = value }));

    /// <inheritdoc/>
    public async Task PutAndWait(byte[] value)
    {
        await Put(value);
        await ServiceProvider.GetRequiredService<ReplicaBarrier>().WaitAsync();
    }
}

/// <inheritdoc cref="IShardedGrain"/>
[PlaceWithState(BenchSilo.ShardSet)]
public sealed class ShardedGrain([PersistentState("value", BenchSilo.ShardSet)] IPersistentState<StoredValue> state) : StoringGrain(state), IShardedGrain;

/// <summary>A grain that writes its state to its grain storage.</summary>
/// <param name="state">The state.</param>
public abstract class StoringGrain(IPersistentState<StoredValue> state) : Grain
{
    /// <inheritdoc cref="IValueGrain.Put"/>
    public Task Put(byte[] value)
    {
        state.State = new StoredValue { Value = value };
        return state.WriteStateAsync();
    }
}

/// <inheritdoc cref="IAppliedGrain"/>
[Replicated]
public sealed class AppliedGrain([ReplicatedState("value")] IReplicatedState<StoredValue> state) : Grain, IAppliedGrain
{
    /// <inheritdoc/>
    public Task Put(byte[] value) => state.ApplyAsync(new PutValue(value)).AsTask();
}

/// <inheritdoc cref="IMethodGrain"/>
[Replicated]
public sealed class MethodGrain([ReplicatedState("value")] IReplicatedState<StoredValue> state) : Grain, IMethodGrain
{
    /// <inheritdoc/>
    public Task Put(byte[] value) => state.ApplyAsync(stored => stored.Put(value)).AsTask();
}
