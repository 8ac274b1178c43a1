using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Time.Testing;

namespace Orleans.Replication.Testing.Tests.Collections;

/// <summary>What dictionaries, queues and logs do, wherever they are stored. Each test has a grain of its own.</summary>
public abstract class CollectionContract(IReplicationGroup group) : IDisposable
{
    private static readonly TimeSpan Day = TimeSpan.FromDays(1);
    private static readonly TimeSpan Moment = TimeSpan.FromMilliseconds(1);

    private readonly GrainId _grain = GrainId.Create("owner", Guid.NewGuid().ToString());
    private readonly CancellationTokenSource _patience = new(TimeSpan.FromMinutes(2));

    private IReplicatedDictionary<string, int> Scores => field ??= Dictionary<string, int>();

    private IReplicatedQueue<string> Queue => field ??= group.GetQueue(new LogReference<string>(_grain, "log", group.Name));

    private IReplicatedLog<string> Log => field ??= group.GetLog(Queue.Reference);

    public void Dispose()
    {
        _patience.Dispose();
        GC.SuppressFinalize(this);
    }

    [Theory]
    [InlineData(ReadConsistency.Linearizable)]
    [InlineData(ReadConsistency.Lease)]
    [InlineData(ReadConsistency.Stale)]
    public async Task Items_are_set_read_counted_and_removed(ReadConsistency consistency)
    {
        Assert.Null(await Scores.TryGetValueAsync("a", consistency));
        await Scores.SetAsync("a", 1);
        var version = await Scores.SetAsync("a", 2);
        await Scores.SetManyAsync([new("c", 3), new("b", 4)]);

        Assert.Equal(new("a", 2, version, null), await Scores.TryGetValueAsync("a", consistency));
        Assert.Equal([3, 2], (await Scores.GetManyAsync(["c", "x", "a"], consistency)).Select(item => item.Value));
        Assert.Equal(3, await Scores.CountAsync(consistency));
        Assert.Equal((true, false), (await Scores.RemoveAsync("b"), await Scores.RemoveAsync("b")));
        Assert.Equal((true, false), (await Scores.ContainsKeyAsync("c", consistency), await Scores.ContainsKeyAsync("b", consistency)));
        Assert.Equal(["a", "c"], (await Scores.GetRangeAsync(consistency: consistency)).Items.Select(item => item.Key));
    }

    [Fact]
    public async Task A_wrong_version_changes_nothing_and_versions_rise_after_a_removal()
    {
        var version = await Scores.SetAsync("a", 1, expectedVersion: 0);
        var mismatch = await Assert.ThrowsAsync<VersionMismatchException>(async () => await Scores.SetAsync("a", 2, version + 1));
        await Assert.ThrowsAsync<VersionMismatchException>(async () => await Scores.RemoveAsync("a", version + 1));
        await Assert.ThrowsAsync<ArgumentException>(async () => await Scores.AddAsync("a", 3));

        Assert.False(await Scores.TryAddAsync("a", 4));
        Assert.Equal((version + 1, version), (mismatch.ExpectedVersion, mismatch.ActualVersion));
        Assert.Equal(1, (await Scores.TryGetValueAsync("a"))?.Value);
        Assert.True(await Scores.RemoveAsync("a", version));
        Assert.True(await Scores.SetAsync("a", 5, expectedVersion: 0) > version);
    }

    [Fact]
    public async Task Ranges_have_bounds_prefixes_and_pages()
    {
        await Scores.SetManyAsync("a ab abc b ba c".Split(' ').Select(key => KeyValuePair.Create(key, 0)));

        Assert.Equal("ab abc b", await KeysAsync(ItemRange.From("ab").Before("ba")));
        Assert.Equal("abc b ba", await KeysAsync(ItemRange.After("ab").Through("ba")));
        Assert.Equal("ab abc", await KeysAsync(ItemRange.StartsWith("ab")));
        Assert.Equal("", await KeysAsync(ItemRange.From("c").Before("a")));
        var first = await Scores.GetRangeAsync(ItemRange.Before("c"), maxItems: 3);
        var second = await Scores.GetRangeAsync(first.Next!.Value, maxItems: 3);
        Assert.Equal(["b", "ba"], second.Items.Select(item => item.Key));
        Assert.Equal((first.Version, false), (second.Version, second.Next.HasValue));
        Assert.Single((await Scores.GetRangeAsync(maxBytes: 1)).Items);
    }

    [Fact]
    public async Task An_IOException_of_an_operation_is_a_rejection_like_any_other()
    {
        var rejected = await Assert.ThrowsAsync<OperationRejectedException>(async () => await Scores.ApplyAsync(new MissFile()));

        Assert.Equal(("No such file.", typeof(FileNotFoundException).FullName), (rejected.Message, rejected.ErrorType));
        Assert.True(rejected.IsCausedBy<IOException>());
        Assert.Equal(0, await Scores.CountAsync());
    }

    [Fact]
    public async Task An_operation_changes_several_items_or_none()
    {
        await Scores.SetManyAsync([new("a", 10), new("b", 0)]);

        Assert.Equal(2, await Scores.ApplyAsync(new Transfer("a", "b", 4)));
        var rejected = await Assert.ThrowsAsync<OperationRejectedException>(async () => await Scores.ApplyAsync(new Transfer("a", "c", 7)));

        Assert.Equal("Not enough.", rejected.Message);
        Assert.True(rejected.IsCausedBy<SystemException>());
        Assert.Equal([("a", 6), ("b", 4)], await Scores.EnumerateAsync().Select(item => (item.Key, item.Value)).ToListAsync());
        Assert.Equal(2, await Scores.CountAsync());
    }

    [Fact]
    public async Task An_expired_item_is_gone_also_when_nothing_else_is_written()
    {
        await Scores.SetAsync("renewed", 1, timeToLive: Day);
        await Scores.SetAsync("renewed", 2);
        await Scores.SetAsync("later", 3, timeToLive: TimeSpan.MaxValue);
        await Scores.SetAsync("soon", 4, timeToLive: Moment);

        await PassAsync(async () => !await Scores.ContainsKeyAsync("soon"));

        Assert.Equal(("later renewed", 2), (await KeysAsync(default), await Scores.CountAsync()));
        Assert.Null((await Scores.TryGetValueAsync("renewed"))!.Value.ExpiresAt);
        Assert.Equal(DateTimeOffset.MaxValue, (await Scores.TryGetValueAsync("later"))!.Value.ExpiresAt);
        Assert.True(await Scores.TryAddAsync("soon", 5));
    }

    [Fact]
    public async Task A_watch_has_one_event_for_each_command_and_resumes()
    {
        var start = (await Scores.GetRangeAsync()).Version;
        await using var watch = Scores.WatchAsync(start, _patience.Token).GetAsyncEnumerator();
        var next = watch.MoveNextAsync();
        await Scores.SetManyAsync([new("b", 2), new("a", 1)]);
        Assert.True(await next);
        var first = watch.Current;
        await Scores.RemoveAsync("a");
        await group.TransactAsync(new GroupTransaction().Set(Scores.Reference, "lost", 0).Clear(Scores.Reference).Set(Scores.Reference, "c", 3));
        await Scores.RemoveAsync("c");

        Assert.Equal("Written a=1,b=2 -", Describe(first));
        Assert.Equal(
            ["Written  -a", "Cleared c=3 -", "Written  -c"],
            await Scores.WatchAsync(first.Version, _patience.Token).Take(3).Select(Describe).ToListAsync());

        static string Describe(DictionaryChange<string, int> change) =>
            $"{change.Kind} {string.Join(',', change.Written.Select(item => $"{item.Key}={item.Value}"))} -{string.Join(',', change.Removed)}";
    }

    [Fact]
    public async Task Keys_of_another_type_are_refused_until_the_dictionary_is_cleared()
    {
        var numbers = Dictionary<long, int>();
        await Scores.SetAsync("a", 1);

        var error = await Assert.ThrowsAsync<ReplicationConfigurationException>(async () => await numbers.SetAsync(1, 1));
        await Assert.ThrowsAsync<ReplicationConfigurationException>(async () => await numbers.GetRangeAsync());
        await numbers.ClearAsync();
        await Dictionary<int, int>().SetAsync(-1, 7);

        Assert.Contains("'string'", error.Message, StringComparison.Ordinal);
        Assert.Equal(7, (await numbers.TryGetValueAsync(-1))?.Value);
    }

    [Fact]
    public async Task An_integer_is_not_read_as_a_fraction_and_the_error_names_its_key()
    {
        var fractions = Dictionary<string, double>();
        await Scores.SetAsync("whole", 1);
        await fractions.SetManyAsync([new("half", 0.5), new("zero", 0)]);

        var error = await Assert.ThrowsAsync<ReplicationConfigurationException>(async () => await fractions.GetRangeAsync());
        await fractions.SetAsync("whole", 1);

        Assert.Contains("'whole'", error.Message, StringComparison.Ordinal);
        Assert.Equal([0.5, 1, 0], (await fractions.GetRangeAsync()).Items.Select(item => item.Value));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(int.MaxValue)]
    [InlineData(1L << 60)]
    public async Task A_number_is_not_read_as_another_kind_of_number(long number)
    {
        var (signed, unsigned, fractions) = (Dictionary<string, long?>(), Dictionary<string, ulong>(), Dictionary<string, double>());
        await signed.SetManyAsync([new("signed", number), new("none", null)]);
        await unsigned.SetAsync("unsigned", (ulong)number);
        await fractions.SetAsync("fraction", number);
        await Scores.SetAsync("small", -7);
        await Dictionary<string, DayOfWeek>().SetAsync("enum", DayOfWeek.Friday);

        await Assert.ThrowsAsync<ReplicationConfigurationException>(async () => await fractions.TryGetValueAsync("enum"));
        await Assert.ThrowsAsync<ReplicationConfigurationException>(async () => await fractions.TryGetValueAsync("signed"));
        await Assert.ThrowsAsync<ReplicationConfigurationException>(async () => await unsigned.TryGetValueAsync("signed"));
        await Assert.ThrowsAsync<ReplicationConfigurationException>(async () => await signed.TryGetValueAsync("unsigned"));
        await Assert.ThrowsAsync<ReplicationConfigurationException>(async () => await signed.TryGetValueAsync("fraction"));
        Assert.Equal(number, (await signed.TryGetValueAsync("signed"))?.Value);
        Assert.Equal(-7, (await signed.TryGetValueAsync("small"))?.Value);
        Assert.Null((await signed.TryGetValueAsync("none"))!.Value.Value);
    }

    [Fact]
    public async Task A_log_is_read_from_any_offset_and_trimmed_by_offset_number_and_size()
    {
        Assert.Equal(0, await Log.AppendManyAsync(Enumerable.Range(0, 9).Select(i => $"{i}")));
        Assert.Equal(9, await Log.AppendAsync("9"));
        var each = (await Log.GetExtentAsync()).Bytes / 10;

        Assert.Equal([(4L, "4"), (5L, "5")], (await Log.ReadAsync(4, maxItems: 2)).Select(item => (item.Offset, item.Value)));
        Assert.Equal(new(2, 10, 8 * each), await Log.TrimAsync(beforeOffset: 2));
        Assert.Equal(new(3, 10, 7 * each), await Log.TrimAsync(maxItems: 7, maxAge: Day));
        Assert.Equal(new(8, 10, 2 * each), await Log.TrimAsync(maxBytes: (3 * each) - 1));
        Assert.Equal(["8", "9"], (await Log.ReadAsync(0)).Select(item => item.Value));
        Assert.Empty(await Log.ReadAsync(long.MaxValue));
        Assert.Equal(new(10, 10, 0), await Log.TrimAsync(maxAge: TimeSpan.Zero));
        Assert.Equal(10, await Log.AppendAsync("10"));
    }

    [Fact]
    public async Task A_full_log_refuses_or_drops_the_oldest_and_old_items_expire()
    {
        await Log.SetLimitsAsync(new() { MaxItems = 2 });
        await Log.AppendManyAsync(["a", "b"]);
        await Assert.ThrowsAsync<CollectionFullException>(async () => await Log.AppendAsync("refused"));
        await Assert.ThrowsAsync<OperationRejectedException>(async () => await Log.AppendManyAsync(["1", "2", "3"]));
        await Log.SetLimitsAsync(new() { MaxItems = 2, DropsOldest = true });
        await Log.AppendAsync("c");
        Assert.Equal(["b", "c"], (await Log.ReadAsync(0)).Select(item => item.Value));

        await Log.SetLimitsAsync(new() { MaxAge = Moment });
        await PassAsync(async () => await Queue.CountAsync() == 0);
        Assert.Equal(new(3, 3, 0), await Log.GetExtentAsync());
    }

    [Fact]
    public async Task A_watch_of_a_log_and_a_waiting_consumer_get_new_items()
    {
        var watched = Log.WatchAsync(1, _patience.Token).Take(2).ToListAsync().AsTask();
        var waiting = Queue.WaitAsync(_patience.Token).AsTask();
        Assert.False(waiting.IsCompleted);

        await Queue.EnqueueManyAsync(["a", "b"]);
        await waiting;
        await Queue.EnqueueAsync("c");

        Assert.Equal(["b", "c"], (await watched).Select(item => item.Value));
    }

    [Fact]
    public async Task Each_item_of_a_queue_goes_to_one_consumer_in_order()
    {
        await Queue.EnqueueManyAsync(Enumerable.Range(0, 40).Select(i => $"{i}"));
        Assert.Equal(("0", "0"), (await Queue.PeekAsync(), await Queue.DequeueAsync()));

        var taken = await Task.WhenAll(Enumerable.Range(1, 4).Select(atOnce => Task.Run(async () =>
        {
            var (mine, queue) = (new List<LogItem<string>>(), group.GetQueue(Queue.Reference));
            while (await queue.DequeueManyAsync(atOnce) is [_, ..] items)
                mine.AddRange(items);
            return mine;
        })));

        Assert.Equal(Enumerable.Range(1, 39).Select(i => $"{i}"),
            taken.SelectMany(mine => mine).OrderBy(item => item.Offset).Select(item => item.Value));
        Assert.Null(await Queue.TryPeekAsync());
        await Assert.ThrowsAsync<InvalidOperationException>(async () => await Queue.DequeueAsync());
    }

    [Fact]
    public async Task An_unreadable_item_stays_in_the_queue()
    {
        await Queue.EnqueueAsync("readable");
        await group.GetQueue(new LogReference<Tally>(_grain, "log", group.Name)).EnqueueAsync(new());

        Assert.Single(await Queue.DequeueManyAsync(5));
        var error = await Assert.ThrowsAsync<ReplicationConfigurationException>(async () => await Queue.TryDequeueAsync());

        Assert.Contains("offset 1", error.Message, StringComparison.Ordinal);
        Assert.Equal(1, await Queue.CountAsync());
        await Queue.RemoveThroughAsync(1);
        Assert.Equal(0, await Queue.CountAsync());
    }

    [Fact]
    public async Task A_transaction_changes_a_state_and_collections_together_or_not_at_all()
    {
        var tally = group.GetState(new StateReference<Tally>(_grain, "tally", group.Name));
        var offset = await Queue.EnqueueAsync("job");
        var version = await Scores.SetAsync("a", 5);
        GroupTransaction Work(int amount, out TransactionStep<long> count) => new GroupTransaction()
            .RequireFirst(Queue.Reference, offset).Require(Scores.Reference, "a", version)
            .RemoveThrough(Queue.Reference, offset).Enqueue(Queue.Reference, "next").Apply(tally.Reference, new Add(1))
            .Apply(Scores.Reference, new Transfer("a", "b", amount), out count);

        await Assert.ThrowsAsync<TransactionRejectedException>(async () => await group.TransactAsync(Work(6, out _)));
        Assert.Equal(("job", "a", 0), (await Queue.PeekAsync(), await KeysAsync(default), (await tally.ReadAsync()).Total));
        var result = await group.TransactAsync(Work(2, out var step));
        var again = await group.TransactAsync(Work(2, out _));

        Assert.Equal(2, result.ResultOf(step));
        Assert.Equal([offset + 1, result.Version], again.Conflicts.Select(conflict => conflict.ActualVersion));
        Assert.Equal(("next", "a b", result.Version),
            (await Queue.PeekAsync(), await KeysAsync(default), (await tally.ReadVersionedAsync()).Version));
    }

    /// <summary>Lets time pass until a condition holds.</summary>
    protected virtual Task PassAsync(Func<Task<bool>> condition) => CollectionSilo.UntilAsync(condition);

    private IReplicatedDictionary<TKey, TValue> Dictionary<TKey, TValue>() =>
        group.GetDictionary(new DictionaryReference<TKey, TValue>(_grain, "scores", group.Name));

    private async Task<string> KeysAsync(ItemRange<string> range) =>
        string.Join(' ', await Scores.EnumerateAsync(range).Select(item => item.Key).ToListAsync());
}

[GenerateSerializer, Alias("MissFile")]
public sealed record MissFile : IDictionaryOperation<string, int, long>
{
    public long Apply(IDictionaryItems<string, int> items, in OperationContext context)
    {
        items.Set("a", 1);
        throw new FileNotFoundException("No such file.");
    }
}

/// <summary>Moves points, and returns the number of items.</summary>
[GenerateSerializer, Alias("Transfer")]
public sealed record Transfer(string From, string To, int Amount) : IDictionaryOperation<string, int, long>
{
    public long Apply(IDictionaryItems<string, int> items, in OperationContext context)
    {
        items.Set(To, (items.Find(To)?.Value ?? 0) + Amount);
        items.Set(From, items.TryGetValue(From, out var left) && left >= Amount ? left - Amount : throw new InvalidOperationException("Not enough."));
        return items.Count;
    }
}

public sealed class CollectionsInMemoryTests : CollectionContract
{
    private readonly FakeTimeProvider _clock;

    public CollectionsInMemoryTests()
        : this(new())
    {
    }

    private CollectionsInMemoryTests(FakeTimeProvider clock)
        : base(new InMemoryReplicationGroup(timeProvider: clock)) => _clock = clock;

    protected override async Task PassAsync(Func<Task<bool>> condition)
    {
        Assert.False(await condition());
        _clock.Advance(TimeSpan.FromMilliseconds(1));
        Assert.True(await condition());
    }
}

[Collection(nameof(CollectionSilo))]
public sealed class CollectionsOnSiloTests(CollectionSilo silo) : CollectionContract(silo.Services.GetRequiredService<IReplicationGroup>());

[Collection(nameof(CollectionSilo))]
[Trait("Takes", "long")]
public sealed class CollectionsOfShardsThroughClientTests(CollectionSilo silo)
    : CollectionContract(silo.Client.ServiceProvider.GetRequiredKeyedService<IReplicationGroup>(CollectionSilo.Shards));
