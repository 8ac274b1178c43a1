using Microsoft.Extensions.Time.Testing;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Providers.StateRules.Indexes;

namespace Orleans.Replication.Testing.Tests.Indexes;

/// <summary>When the dashboard and the tool count an index.</summary>
public sealed class IndexSizesTests
{
    private static readonly TimeSpan Second = TimeSpan.FromSeconds(1);

    private readonly FakeTimeProvider _time = new();
    private readonly IndexSizes _sizes;
    private Func<Task> _counting;
    private int _counts;

    /// <summary>A count takes one second, and returns the number of counts so far.</summary>
    public IndexSizesTests()
    {
        _counting = () =>
        {
            _time.Advance(Second);
            return Task.CompletedTask;
        };
        _sizes = new(MeasureAsync, _time, CancellationToken.None);
    }

    private static CancellationToken Stop => TestContext.Current.CancellationToken;

    [Fact]
    public async Task A_size_is_kept_a_hundred_times_as_long_as_its_count_took()
    {
        Assert.Equal(1, (await ReadAsync())?.Entries);

        _time.Advance(99 * Second);
        Assert.Equal(new IndexSize { Entries = 1, AgeTicks = 100 * Second.Ticks }, await ReadAsync());

        _time.Advance(Second);
        Assert.Equal(2, (await ReadAsync())?.Entries);
    }

    [Fact]
    public async Task The_end_of_a_build_starts_a_new_count()
    {
        Assert.Null(await ReadAsync("waiting"));
        Assert.Equal(1, (await ReadAsync("building"))?.Entries);
        Assert.Equal(2, (await ReadAsync("ready"))?.Entries);
        Assert.Equal(2, (await ReadAsync("partial"))?.Entries);
        Assert.Null(await ReadAsync("dropped"));
    }

    [Fact]
    public async Task A_long_count_holds_up_no_request_and_runs_once()
    {
        var done = new TaskCompletionSource();
        _counting = () => done.Task;

        var first = ReadAsync();
        _time.Advance(2 * Second);
        Assert.Null(await first);
        Assert.Null(await ReadAsync());

        done.SetResult();
        IndexSize? size;
        while ((size = await ReadAsync()) is null)
            await Task.Delay(10, Stop);
        Assert.Equal(1, size.Entries);
    }

    [Fact]
    public async Task A_failed_count_keeps_the_last_size_and_is_repeated_after_a_pause()
    {
        await ReadAsync();
        _time.Advance(100 * Second);
        _counting = () => throw new ReplicationUnavailableException("No majority.");
        Assert.Equal(1, (await ReadAsync())?.Entries);

        _counting = () => Task.CompletedTask;
        Assert.Equal(1, (await ReadAsync())?.Entries);

        _time.Advance(30 * Second);
        Assert.Equal(2, (await ReadAsync())?.Entries);
    }

    private async Task<long> MeasureAsync(string index, CancellationToken cancellationToken)
    {
        await _counting();
        return Interlocked.Increment(ref _counts);
    }

    private async Task<IndexSize?> ReadAsync(string phase = "ready")
    {
        var index = new IndexStatus { Name = "email", Phase = phase };
        await _sizes.AddToAsync([index], Stop);
        return index.Size;
    }
}
