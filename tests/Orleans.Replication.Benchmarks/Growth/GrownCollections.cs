using Orleans.Runtime;

namespace Orleans.Replication.Benchmarks.Growth;

/// <summary>Collections with one number of items, and the operations that are measured on them. Each value has 100 random bytes.</summary>
internal sealed class GrownCollections
{
    public const int BatchItems = 1_000;

    private readonly int _size;
    private readonly IReplicatedDictionary<long, byte[]> _items;

    /// <summary>As many items have passed through these two, and only a few are left.</summary>
    private readonly IReplicatedDictionary<long, byte[]> _usedItems;
    private readonly IReplicatedQueue<byte[]> _usedQueue;
    private readonly IReplicatedQueue<byte[]> _queue;

    public GrownCollections(IReplicationGroup group, int size)
    {
        var grain = GrainId.Create("growth", "one");
        _size = size;
        _items = group.GetDictionary(new DictionaryReference<long, byte[]>(grain, "items"));
        _usedItems = group.GetDictionary(new DictionaryReference<long, byte[]>(grain, "used-items"));
        _queue = group.GetQueue(new LogReference<byte[]>(grain, "queue"));
        _usedQueue = group.GetQueue(new LogReference<byte[]>(grain, "used-queue"));
        var log = group.GetLog(_queue.Reference);
        var (added, removed, passed, trimmed) = (0L, 0L, (long)size, 0L);

        // The filled keys are even. Keys that are added later lie between them, spread over the whole range.
        long Between(long number) => (2 * (number * 7_919 % size)) + 1;
        Operations =
        [
            ("get", async () => await _items.TryGetValueAsync(AnyKey())),
            ("count", async () => await _items.CountAsync()),
            ("range of 100", async () => await _items.GetRangeAsync(ItemRange.From(AnyKey() / 2), maxItems: 100)),
            ("set", async () => await _items.SetAsync(AnyKey(), Value())),
            ("set with expiry", async () => await _items.SetAsync(AnyKey(), Value(), timeToLive: TimeSpan.FromDays(1))),
            ("add", async () => await _items.SetAsync(Between(added++), Value())),
            ("remove", async () => await _items.RemoveAsync(Between(removed++))),
            ("operation on 2 items", async () => await _items.ApplyAsync(new Swap(AnyKey(), AnyKey()))),
            ("transaction", async () => await group.TransactAsync(
                new GroupTransaction().Set(_items.Reference, AnyKey(), Value()).Enqueue(_queue.Reference, Value()))),
            ("used dictionary: first", async () => await _usedItems.GetRangeAsync(maxItems: 1)),
            ("used dictionary: add, remove first", async () => await _usedItems.ApplyAsync(new Advance(passed++, Value(), 1))),
            ("log: read 100", async () => await log.ReadAsync(AnyKey() / 4, maxItems: 100)),
            ("enqueue", async () => await _queue.EnqueueAsync(Value())),
            ("peek", async () => await _queue.PeekAsync()),
            ("log: trim", async () => await log.TrimAsync(beforeOffset: ++trimmed)),
            ("dequeue", async () => await _queue.DequeueAsync()),
            ("used queue: enqueue", async () => await _usedQueue.EnqueueAsync(Value())),
            ("used queue: peek", async () => await _usedQueue.PeekAsync()),
            ("used queue: dequeue", async () => await _usedQueue.DequeueAsync()),
        ];
    }

    /// <summary>In the order in which they must run: later ones remove what earlier ones have added.</summary>
    public IReadOnlyList<(string Name, Func<Task> Run)> Operations { get; }

    public async Task FillAsync(CancellationToken cancellationToken)
    {
        await _usedItems.SetAsync(-1, Value(), cancellationToken: cancellationToken);
        await Task.WhenAll(
            InBatchesAsync(async (_, values) => await _items.SetManyAsync(values, cancellationToken: cancellationToken)),
            InBatchesAsync(async (_, values) => await _queue.EnqueueManyAsync(values.Values, cancellationToken)),
            InBatchesAsync(async (first, values) => await _usedItems.ApplyAsync(new Advance(first, Value(), values.Count), cancellationToken)),
            InBatchesAsync(async (_, values) =>
            {
                await _usedQueue.EnqueueManyAsync(values.Values, cancellationToken);
                await _usedQueue.DequeueManyAsync(BatchItems, cancellationToken);
            }));

        async Task InBatchesAsync(Func<int, Dictionary<long, byte[]>, Task> add)
        {
            for (var first = 0; first < _size; first += BatchItems)
                await add(first, Enumerable.Range(first, Math.Min(BatchItems, _size - first)).ToDictionary(i => 2L * i, _ => Value()));
        }
    }

    private static byte[] Value()
    {
        var value = new byte[100];
        Random.Shared.NextBytes(value);
        return value;
    }

    private long AnyKey() => 2 * Random.Shared.NextInt64(_size);
}

/// <summary>Exchanges two values.</summary>
[GenerateSerializer, Alias("Growth.Swap")]
internal sealed record Swap([property: Id(0)] long One, [property: Id(1)] long Other) : IDictionaryOperation<long, byte[], bool>
{
    public bool Apply(IDictionaryItems<long, byte[]> items, in OperationContext context)
    {
        var (one, other) = (items.Find(One)!.Value.Value, items.Find(Other)!.Value.Value);
        items.Set(One, other);
        items.Set(Other, one);
        return true;
    }
}

/// <summary>Adds items at the end, and removes as many at the start, like a schedule.</summary>
[GenerateSerializer, Alias("Growth.Advance")]
internal sealed record Advance([property: Id(0)] long First, [property: Id(1)] byte[] Value, [property: Id(2)] int Count)
    : IDictionaryOperation<long, byte[], bool>
{
    public bool Apply(IDictionaryItems<long, byte[]> items, in OperationContext context)
    {
        var oldest = items.GetRange(default, Count);
        for (var i = 0; i < Count; i++)
            items.Set(First + i, Value);
        foreach (var item in oldest)
            items.Remove(item.Key);
        return true;
    }
}
