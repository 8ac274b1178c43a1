using Orleans.Replication.Nemesis.Processes;

namespace Orleans.Replication.Docs.Tests.Moves;

/// <summary>The grains of an application, and the value that each must have. Each batch has all features and all kinds of keys.</summary>
internal sealed class Shop
{
    public const string Snapshots = "snapshots";
    public const string Streams = "events";

    private readonly List<Item> _items;
    private int _writes;

    public Shop(IGrainFactory grains, OtherStore store, int batches) => _items =
    [
        .. from batch in Enumerable.Range(0, batches)
           from grain in GrainsOf(grains, store, batch)
           select new Item(grain.GetGrainId(), batch),
    ];

    /// <summary>Waits until a stored subscription receives an event. Streams in memory may lose some after a restart.</summary>
    public static Task DeliverAsync(IGrainFactory grains, int batch) => Eventually.PollAsync(
        _ => grains.GetGrain<ISubscriber>($"shelf-{batch}").Publish(), "an event to arrive", TestContext.Current.CancellationToken);

    public static IItem One<TGrain>(IGrainFactory grains) => grains.GetGrain<ITextItem>("one", typeof(TGrain).FullName);

    public static async Task AwaitTickAsync(IGrainFactory grains)
    {
        var before = await One<TickingItem>(grains).Read();
        await Eventually.PollAsync(
            async _ => await One<TickingItem>(grains).Read() > before, "a reminder to tick", TestContext.Current.CancellationToken);
    }

    /// <summary>Gives new values to the grains of some batches, or clears them.</summary>
    public Task WriteAsync(IGrainFactory grains, Range batches, bool clears = false) => ForEachAsync(batches, item =>
    {
        var isCount = item.Id.Type.ToString() == "subscriberitem";
        item.Value = clears ? 0 : isCount ? item.Value + 1 : Interlocked.Increment(ref _writes);
        return grains.GetGrain<IItem>(item.Id).Write(item.Value);
    });

    /// <param name="mayFail">True if a call may throw. It must still not return another value.</param>
    public Task CompareAsync(IGrainFactory grains, Range batches, bool mayFail = false) => ForEachAsync(batches, async item =>
    {
        Task<int> read = grains.GetGrain<IItem>(item.Id).Read();
        await ((Task)read).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!mayFail || !read.IsFaulted)
            Assert.Equal((item.Id, item.Value), (item.Id, await read));
    });

    /// <summary>No two of these have the same row in the store.</summary>
    private static IEnumerable<IItem> GrainsOf(IGrainFactory grains, OtherStore store, int batch)
    {
        var guid = new Guid(batch, 1, 2, 3, 4, 5, 6, 7, 8, 9, 200);
        string[] keys =
        [
            $"user-{batch}", $"User-{batch}", $"user-{batch} ", $"{batch + 100}", $"00ab{batch}", $"{guid:N}", $"{guid}", $"7+x{batch}",
            $"/a/{batch} *?[\\\"'%\t名{store.RareCharacters}/",
        ];
        Type[] features =
        [
            typeof(EventsItem), typeof(SnapshotItem), typeof(TransactionItem), typeof(ReminderItem), typeof(SubscriberItem),
            .. store.HasStateNames ? [typeof(TwoStatesItem)] : Type.EmptyTypes,
        ];
        return
        [
            grains.GetGrain<INumberItem>(batch),
            grains.GetGrain<INumberItem>(long.MinValue + batch),
            grains.GetGrain<INumberAndTextItem>(batch, "x/y+z"),
            grains.GetGrain<INumberAndTextItem>(0, $"user-{batch}"),
            grains.GetGrain<IGuidItem>(guid),
            grains.GetGrain<IGuidItem>(Guid.Parse($"{batch + 1:x32}")),
            grains.GetGrain<IGuidAndTextItem>(guid, "é"),
            grains.GetGrain<IGenericItem<int>>($"g{batch}"),
            grains.GetGrain<IGenericItem<Dictionary<string, Guid>>>($"h{batch}"),
            .. keys.Select(key => grains.GetGrain<ITextItem>(key, typeof(TextItem).FullName)),
            .. from feature in features
               from key in new[] { $"shelf-{batch}", $"é/{batch}" }
               select grains.GetGrain<ITextItem>(key, feature.FullName),
        ];
    }

    private Task ForEachAsync(Range batches, Func<Item, Task> use) => Parallel.ForEachAsync(
        _items.GroupBy(item => item.Batch).Take(batches).SelectMany(batch => batch),
        new ParallelOptions { MaxDegreeOfParallelism = 16 },
        (item, _) => new(use(item)));

    private sealed record Item(GrainId Id, int Batch)
    {
        public int Value { get; set; }
    }
}
