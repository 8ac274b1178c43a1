using Orleans.GrainDirectory;
using Orleans.Replication.Benchmarks.Silos;

namespace Orleans.Replication.Benchmarks.Storage;

/// <summary>One of a few grains that all requests read.</summary>
public interface IHotGrain : IValueGrain
{
    /// <summary>Returns the size of the value.</summary>
    ValueTask<int> Read();
}

/// <summary>A replicated grain with a read lease of 250 ms.</summary>
public interface ILeasedGrain : IHotGrain;

/// <summary>A replicated grain whose reads ask the leader.</summary>
public interface IUnleasedGrain : IHotGrain;

/// <summary>An ordinary grain that answers from its memory.</summary>
public interface IRememberingGrain : IHotGrain;

/// <summary>An order in grain storage, as Orleans' JSON.</summary>
public interface IOrderGrain : IGrainWithIntegerKey
{
    /// <summary>Fills the order to a number of lines, changes one of them, and writes it.</summary>
    Task Edit(int lines, bool thenDeactivate);
}

/// <summary>The same order, with Orleans' binary serializer.</summary>
public interface IBinaryOrderGrain : IGrainWithIntegerKey
{
    /// <inheritdoc cref="IOrderGrain.Edit"/>
    Task Edit(int lines, bool thenDeactivate);
}

/// <summary>Like <see cref="IOrderGrain"/>, but with a grain directory in Redis.</summary>
public interface IRedisOrderGrain : IGrainWithIntegerKey
{
    /// <inheritdoc cref="IOrderGrain.Edit"/>
    Task Edit(int lines, bool thenDeactivate);
}

/// <summary>Like <see cref="IBinaryOrderGrain"/>, but with a grain directory in Redis.</summary>
public interface IRedisBinaryOrderGrain : IGrainWithIntegerKey
{
    /// <inheritdoc cref="IOrderGrain.Edit"/>
    Task Edit(int lines, bool thenDeactivate);
}

/// <summary>A state whose start and end change with each write.</summary>
[GenerateSerializer]
public sealed class Order
{
    /// <summary>The time of the last change.</summary>
    [Id(0)]
    public DateTime Changed { get; set; }

    /// <summary>The lines.</summary>
    [Id(1)]
    public List<OrderLine> Lines { get; set; } = [];

    /// <summary>The price of all lines.</summary>
    [Id(2)]
    public decimal Total { get; set; }
}

/// <summary>A line of an <see cref="Order"/>.</summary>
[GenerateSerializer]
public sealed record OrderLine(Guid Product, string Name, int Quantity, decimal Price, DateTime Added);

/// <summary>Reads and writes a replicated state.</summary>
public abstract class HotGrain(IReplicatedState<StoredValue> state) : Grain, IHotGrain
{
    /// <inheritdoc/>
    public Task Put(byte[] value) => state.ApplyAsync(new PutValue(value)).AsTask();

    /// <inheritdoc/>
    public ValueTask<int> Read() => state.ReadAsync(stored => stored.Value.Length);
}

/// <inheritdoc cref="ILeasedGrain"/>
[Replicated]
public sealed class LeasedGrain([ReplicatedState("value", ReadLease = "00:00:00.25")] IReplicatedState<StoredValue> state)
    : HotGrain(state), ILeasedGrain;

/// <inheritdoc cref="IUnleasedGrain"/>
[Replicated]
public sealed class UnleasedGrain([ReplicatedState("value")] IReplicatedState<StoredValue> state)
    : HotGrain(state), IUnleasedGrain;

/// <inheritdoc cref="IRememberingGrain"/>
public sealed class RememberingGrain([PersistentState("value")] IPersistentState<StoredValue> state)
    : StoringGrain(state), IRememberingGrain
{
    private readonly IPersistentState<StoredValue> _state = state;

    /// <inheritdoc/>
    public ValueTask<int> Read() => new(_state.State.Value.Length);
}

/// <summary>Edits an order in any grain storage.</summary>
public abstract class EditingGrain(IPersistentState<Order> state) : Grain
{
    /// <inheritdoc cref="IOrderGrain.Edit"/>
    public async Task Edit(int lines, bool thenDeactivate)
    {
        var (order, random) = (state.State, Random.Shared);
        while (order.Lines.Count < lines)
        {
            var added = DateTime.UtcNow.AddSeconds(-random.Next(1_000_000));
            order.Lines.Add(new(Guid.NewGuid(), $"Article {random.Next()}", 1, random.Next(100_000) / 100m, added));
        }

        var changed = random.Next(lines);
        var line = order.Lines[changed];
        order.Lines[changed] = line with { Quantity = line.Quantity + 1 };
        (order.Changed, order.Total) = (DateTime.UtcNow, order.Total + line.Price);
        await state.WriteStateAsync();
        if (thenDeactivate)
            DeactivateOnIdle();
    }
}

/// <inheritdoc cref="IOrderGrain"/>
public sealed class OrderGrain([PersistentState("order")] IPersistentState<Order> state) : EditingGrain(state), IOrderGrain;

/// <inheritdoc cref="IBinaryOrderGrain"/>
public sealed class BinaryOrderGrain([PersistentState("order", BenchSilo.BinaryStorage)] IPersistentState<Order> state)
    : EditingGrain(state), IBinaryOrderGrain;

/// <inheritdoc cref="IRedisOrderGrain"/>
[GrainDirectory(BenchSilo.RedisDirectory)]
public sealed class RedisOrderGrain([PersistentState("order")] IPersistentState<Order> state) : EditingGrain(state), IRedisOrderGrain;

/// <inheritdoc cref="IRedisBinaryOrderGrain"/>
[GrainDirectory(BenchSilo.RedisDirectory)]
public sealed class RedisBinaryOrderGrain([PersistentState("order", BenchSilo.BinaryStorage)] IPersistentState<Order> state)
    : EditingGrain(state), IRedisBinaryOrderGrain;
