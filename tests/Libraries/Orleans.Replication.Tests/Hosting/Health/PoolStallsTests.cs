using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;
using Orleans.Replication.Hosting.Health;

namespace Orleans.Replication.Tests.Hosting.Health;

public sealed class PoolStallsTests
{
    private readonly FakeTimeProvider _time = new();
    private readonly Queue<Action> _work = new();
    private readonly PoolStalls _pool;

    public PoolStallsTests() => _pool = new(TimeSpan.FromMilliseconds(500), _work.Enqueue, _time, NullLogger.Instance);

    [Fact]
    public void A_queue_that_does_not_move_is_reported_although_timers_fire_and_gets_only_one_probe()
    {
        Check(times: 4, runsWork: false);

        Assert.Contains("for 2000 ms", _pool.Problem, StringComparison.Ordinal);
        Assert.Single(_work);
    }

    [Fact]
    public void Late_timers_are_reported_until_a_whole_window_was_in_time()
    {
        Check(times: 3, lateMilliseconds: 500);
        Check(times: PoolStalls.Window - 1);
        Assert.Contains("ThreadPoolMinThreads", _pool.Problem, StringComparison.Ordinal);
        Check(times: 1);
        Assert.Null(_pool.Problem);
    }

    [Fact]
    public void A_pool_that_has_run_no_check_for_long_is_reported_at_the_next_one()
    {
        Check(times: 1, lateMilliseconds: 15_000);

        Assert.Contains("for 15000 ms", _pool.Problem, StringComparison.Ordinal);
    }

    [Fact]
    public void Short_and_rare_delays_are_not_reported()
    {
        for (var i = 0; i < 4; i++)
        {
            Check(times: PoolStalls.Window, lateMilliseconds: 499);
            Check(times: 1, lateMilliseconds: 1_400);
            Assert.Null(_pool.Problem);
        }
    }

    private void Check(int times, int lateMilliseconds = 0, bool runsWork = true)
    {
        for (var i = 0; i < times; i++)
        {
            _time.Advance(StallWatch.Interval + TimeSpan.FromMilliseconds(lateMilliseconds));
            _pool.Check();
            while (runsWork && _work.TryDequeue(out var work))
                work();
        }
    }
}
