namespace Behaviours.Areas;

/// <summary>Replicated dictionaries, queues and logs.</summary>
public static class Collections
{
    [Behaviour]
    public static async Task Dictionary(Facts facts, IReplicationGroup group)
    {
        var items = group.GetDictionary(new DictionaryReference<string, int>(facts.Grain, "items"));
        var version = await items.SetAsync("b", 1, expectedVersion: 0);
        facts.Note("TryAdd of an old and a new key", (await items.TryAddAsync("b", 2), await items.TryAddAsync("a/1", 3)));
        await facts.Try("Add of an old key", () => items.AddAsync("b", 4).AsTask());
        await facts.Try("Set with a wrong version", () => items.SetAsync("b", 5, version + 1).AsTask());
        await facts.Try("Remove with a wrong version", () => items.RemoveAsync("b", version + 1).AsTask());
        await facts.Try("a key that is null", () => items.SetAsync(null!, 6).AsTask());
        await items.SetManyAsync([new("a/2", 7), new("B", 8)]);
        facts.Note("an operation", await items.ApplyAsync(new Sum("sum")));
        facts.Note("all", await items.EnumerateAsync().Select(item => (item.Key, item.Value)).ToListAsync());
        facts.Note("a prefix", await items.EnumerateAsync(ItemRange.StartsWith("a/")).Select(item => item.Key).ToListAsync());
        facts.Note("several", (await items.GetManyAsync(["sum", "missing", "b"])).Select(item => item.Key));
        var page = await items.GetRangeAsync(maxItems: 3);
        facts.Note("two pages",
            (page.Items.Count, (await items.GetRangeAsync(page.Next!.Value)).Items.Select(item => item.Key)));
        facts.Note("two removals", (await items.RemoveAsync("b"), await items.RemoveAsync("b"), await items.CountAsync()));
        await items.ClearAsync();
        facts.Note("after a clear", (await items.CountAsync(), await items.TryGetValueAsync("sum")));

        var changes = await items.WatchAsync(version).Take(5).ToListAsync();
        facts.Note("changes", changes.Select(change => (change.Kind, change.Written.Select(item => item.Key), change.Removed)));
    }

    [Behaviour]
    public static async Task KeysAndExpiry(Facts facts, IReplicationGroup group)
    {
        var scores =
            group.GetDictionary(new DictionaryReference<(Descending<int> Score, string Name), bool>(facts.Grain, "scores"));
        await scores.SetAsync((new(-1), "ann"), true);
        await scores.SetAsync((new(7), "bob"), true, timeToLive: TimeSpan.FromDays(1));
        await scores.SetAsync((new(7), "al"), true);
        await scores.SetAsync((new(9), "brief"), true, timeToLive: TimeSpan.FromMilliseconds(200));
        await Wait.For("the item has expired", async () => await scores.CountAsync() == 3);
        facts.Note("left, and whether it expires",
            await scores.EnumerateAsync().Select(item => (item.Key.Name, item.ExpiresAt is not null)).ToListAsync());
        var other = group.GetDictionary(new DictionaryReference<Guid, bool>(facts.Grain, "scores"));
        await facts.Try("another type of key", () => other.TryAddAsync(Guid.Empty, true).AsTask());
    }

    [Behaviour]
    public static async Task Queue(Facts facts, IReplicationGroup group)
    {
        var queue = group.GetQueue(new LogReference<string>(facts.Grain, "queue"));
        await facts.Try("Dequeue when empty", () => queue.DequeueAsync().AsTask());
        facts.Note("TryDequeue when empty", await queue.TryDequeueAsync());
        var waiting = queue.WaitAsync().AsTask();
        facts.Note("offsets", (await queue.EnqueueAsync("a"), await queue.EnqueueManyAsync(["b", "c", "d"])));
        await waiting;
        facts.Note("Peek, Dequeue, Count", (await queue.PeekAsync(), await queue.DequeueAsync(), await queue.CountAsync()));
        await queue.SetLimitsAsync(new LogLimits { MaxItems = 3 });
        await facts.Try("Enqueue when full", () => queue.EnqueueAsync("e").AsTask());

        var take = new GroupTransaction().RequireFirst(queue.Reference, 1).RemoveThrough(
            queue.Reference, 1).Enqueue(queue.Reference, "f");
        facts.Note("a transaction, twice",
            ((await group.TransactAsync(take)).Committed, (await group.TransactAsync(take)).Committed));
        facts.Note("the rest", (await queue.DequeueManyAsync(9)).Select(item => (item.Offset, item.Value)));
        await queue.DeleteAsync();
        facts.Note("the offset after Delete", await queue.EnqueueAsync("g"));
    }

    [Behaviour]
    public static async Task Log(Facts facts, IReplicationGroup group)
    {
        var log = group.GetLog(new LogReference<int>(facts.Grain, "log"));
        await log.AppendManyAsync(Enumerable.Range(0, 6));
        var extent = await log.TrimAsync(beforeOffset: 2);
        facts.Note("after a trim", (extent.FirstOffset, extent.NextOffset));
        facts.Note("a read from a trimmed offset", (await log.ReadAsync(0, maxItems: 2)).Select(item => item.Value));
        var watched = log.WatchAsync(5).Take(2).Select(item => item.Value).ToListAsync().AsTask();
        await log.SetLimitsAsync(new LogLimits { MaxItems = 3, DropsOldest = true });
        await log.AppendAsync(6);
        facts.Note("a watch", await watched);
        var kept = await log.ReadAsync(0);
        facts.Note("kept with MaxItems", kept.Select(item => item.Value));
        var cursor = LogCursor.After(kept[0]);
        facts.Note("a read from a cursor", (await log.ReadFromAsync(cursor)).Select(item => item.Value));
        await log.DeleteAsync();
        await log.AppendManyAsync(Enumerable.Range(10, 8));
        await facts.Try("a cursor whose item was replaced", async () => (await log.ReadFromAsync(cursor)).Count);
    }

    /// <summary>A larger record would make a log with a limit keep fewer items.</summary>
    [Behaviour]
    public static async Task Retention(Facts facts, IReplicationGroup group)
    {
        var log = group.GetLog(new LogReference<Stock>(facts.Grain, "log"));
        await log.SetLimitsAsync(new LogLimits { MaxBytes = 4096, DropsOldest = true });
        for (var batch = 0; batch < 20; batch++)
            await log.AppendManyAsync(Enumerable.Repeat(new Stock(1), 50));
        facts.Note("small items that are kept in 4 KiB", (await log.GetExtentAsync()).Count);
    }
}

[GenerateSerializer, Immutable, Alias("Sum")]
public sealed record Sum([property: Id(0)] string Key) : IDictionaryOperation<string, int, long>
{
    public long Apply(IDictionaryItems<string, int> items, in OperationContext context)
    {
        items.Set(Key, items.GetRange(default, 100).Sum(item => item.Value));
        return items.Count;
    }
}
