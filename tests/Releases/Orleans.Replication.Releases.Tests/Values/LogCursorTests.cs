using Orleans.Replication.Releases.Tests.Data;

namespace Orleans.Replication.Releases.Tests.Values;

/// <summary>No reader of a log skips items, after a restore or an import has given its offsets to others.</summary>
[Trait("Takes", "long"), Collection(nameof(ValuesSilo))]
public sealed class LogCursorTests(ValuesSilo shared)
{
    private readonly DataSilo _silo = shared.Silo;
    private readonly LogReference<int> _reference = new(GrainId.Create("owner", $"log-{Guid.NewGuid()}"), "log");

    private IReplicatedLog<int> Log => _silo.Get<IReplicationGroup>().GetLog(_reference);

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_position_in_the_lost_part_is_refused_and_an_earlier_one_continues(bool restores)
    {
        await Log.AppendManyAsync(Enumerable.Range(0, 10));
        var file = _silo.NewPath();
        await _silo.SucceedAsync(restores ? ["backup", file] : ["export", file, "--prefix", $"{_reference.Grain.Key}"]);
        await Log.AppendManyAsync(Enumerable.Range(10, 40));
        var items = await Log.ReadFromAsync(default);
        var (kept, lost) = (LogCursor.After(items[9]), LogCursor.After(items[49]));

        await using var restored = restores ? ValuesSilo.Create(file) : null;
        await (restored?.StartAsync() ?? _silo.SucceedAsync("import", file, "--overwrite"));

        var group = (restored ?? _silo).Get<IReplicationGroup>();
        var (log, queue) = (group.GetLog(_reference), group.GetQueue(_reference));
        await log.AppendAsync(1000);
        await Assert.ThrowsAsync<InvalidOperationException>(() => FirstAsync(log.WatchAsync(lost.Offset)));
        await log.AppendManyAsync(Enumerable.Range(1001, 59));
        await Assert.ThrowsAsync<InvalidOperationException>(() => FirstAsync(log.WatchFromAsync(lost)));
        await Assert.ThrowsAsync<InvalidOperationException>(async () => await log.ReadFromAsync(lost));
        Assert.Equal(1000, await FirstAsync(log.WatchFromAsync(kept)));
        Assert.Equal((false, true, 60), (await queue.TryRemoveBeforeAsync(lost), await queue.TryRemoveBeforeAsync(kept), await queue.CountAsync()));
        Assert.Equal(60, (await log.ReadFromAsync(kept)).Count);
    }

    [Fact]
    public async Task An_open_watch_fails_when_a_longer_log_replaces_its_own()
    {
        await Log.AppendManyAsync([1, 2, 3]);
        var file = await _silo.ExportAsync($"{_reference.Grain.Key}");
        await Log.DeleteAsync();
        Assert.Equal(0, await Log.AppendAsync(7));
        await using var watch = Log.WatchAsync(0).GetAsyncEnumerator();
        Assert.True(await watch.MoveNextAsync());

        await _silo.SucceedAsync("import", file, "--overwrite");

        await Assert.ThrowsAsync<InvalidOperationException>(async () => await watch.MoveNextAsync());
    }

    [Fact]
    public async Task A_watch_waits_for_an_offset_that_was_never_given()
    {
        var third = FirstAsync(Log.WatchAsync(2));

        await Log.AppendAsync(1);
        await Log.AppendManyAsync([2, 3]);

        Assert.Equal(3, await third);
    }

    private static async Task<int> FirstAsync(IAsyncEnumerable<LogItem<int>> watch) =>
        (await watch.FirstAsync().AsTask().WaitAsync(TimeSpan.FromMinutes(1))).Value;
}
