using Microsoft.Extensions.Time.Testing;

namespace Orleans.Replication.Raft.Tests.Proposals;

/// <summary>Tests how many commands may wait, and how fast the others are refused.</summary>
public sealed class PaceTests
{
    private static readonly TimeSpan TimeLimit = TimeSpan.FromSeconds(10);

    private readonly FakeTimeProvider _time = new();

    [Fact]
    public void A_slow_queue_takes_what_it_finishes_in_half_of_the_time_limit_until_it_is_empty()
    {
        var pace = new QueuePace(TimeLimit, _time);
        var places = Enumerable.Range(1, 5_000).Select(waiting => pace.Enter(waiting, _time.GetTimestamp())).ToList();
        for (var entry = 1; entry <= 3; entry++)
        {
            Assert.Equal(int.MaxValue, pace.MaxCommands);
            _time.Advance(TimeSpan.FromSeconds(1));
            pace.OnApplied(places[(100 * entry) - 1], entry);
        }

        Assert.Equal(500, pace.MaxCommands);
        pace.Enter(1, _time.GetTimestamp());
        Assert.Equal(int.MaxValue, pace.MaxCommands);
    }

    [Fact]
    public void Commands_that_are_slow_without_a_backlog_set_no_limit()
    {
        var pace = new QueuePace(TimeLimit, _time);
        var (first, second) = (pace.Enter(1, _time.GetTimestamp()), pace.Enter(2, _time.GetTimestamp()));
        _time.Advance(TimeSpan.FromSeconds(4));
        pace.OnApplied(first, 1);
        _time.Advance(TimeSpan.FromSeconds(4));
        pace.OnApplied(second, 2);
        Assert.Equal(int.MaxValue, pace.MaxCommands);
    }

    [Fact]
    public void The_queues_of_many_groups_share_the_heap()
    {
        var budget = new HeapBudget(() => 800 << 10);
        var queues = Enumerable.Range(0, 4).Select(_ => new QueueSpace(1_000, long.MaxValue, budget.Join())).ToList();
        Assert.Equal([100, 25, 25, 25], queues.Select(queue => Enumerable.Range(0, 1_000).Count(_ => queue.TryTake(10))).ToList());
    }

    [Theory]
    [InlineData(10, 1 << 20)]
    [InlineData(1_000, 80 << 10)]
    public void A_queue_is_full_exactly_when_it_takes_no_command(int maxCommands, int heapBytes)
    {
        var queue = new QueueSpace(maxCommands, long.MaxValue, new HeapBudget(() => heapBytes).Join());
        for (var i = 0; i < 20; i++)
            Assert.Equal(queue.IsFull, !queue.TryTake(0));
        Assert.Equal(10, queue.Commands);
    }

    [Fact]
    public async Task A_burst_is_refused_at_once_and_a_lasting_flood_within_two_seconds()
    {
        var pace = new RefusalPace(_time, refusalsPerSecond: 100);
        var busy = new GroupBusyException("busy");
        var refusals = Enumerable.Range(0, RefusalPace.Burst + 1_000).Select(_ => pace.RefuseAsync<int>(() => busy, bytes: 10).AsTask())
            .ToList();
        Assert.All(refusals.Take(RefusalPace.Synchronous), refusal => Assert.True(refusal.IsFaulted));
        await EndAsync(refusals.Take(RefusalPace.Burst));
        Assert.DoesNotContain(refusals.Skip(RefusalPace.Burst), refusal => refusal.IsCompleted);
        _time.Advance(TimeSpan.FromSeconds(2));
        await EndAsync(refusals);

        _time.Advance(TimeSpan.FromMinutes(10));
        Assert.Same(busy, pace.RefuseAsync<int>(() => busy, bytes: 10).AsTask().Exception?.InnerException);

        static Task EndAsync(IEnumerable<Task<int>> tasks) =>
            Assert.ThrowsAsync<GroupBusyException>(() => Task.WhenAll(tasks).WaitAsync(TimeSpan.FromSeconds(60)));
    }
}
