using System.Threading.Channels;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Time.Testing;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Diagnostics;

/// <summary>Tests that a background loop cannot fail unnoticed.</summary>
public sealed class LoopsTests
{
    private readonly WatchedTime _time = new();
    private readonly Levels _log = new();
    private readonly ReplicaHealth _health;

    public LoopsTests() => _health = new ReplicaHealth("g", _log, _time);

    private Loops Loops => _health.Loops;

    [Fact]
    public async Task A_loop_that_keeps_failing_is_logged_once_and_restarted_with_growing_delays()
    {
        using var stopping = new CancellationTokenSource();
        var running = Loops.Run("clocks", _ => throw new InvalidOperationException("Broken."), stopping.Token);
        foreach (var expected in (int[])[100, 200, 400, 800, 1600, 3200, 6400, 10_000, 10_000])
        {
            var delay = await _time.NextDelayAsync();
            Assert.Equal(expected, delay.TotalMilliseconds);
            Assert.Equal("The background task 'clocks' of group 'g' has failed: InvalidOperationException: Broken.", Loops.Problem);
            _time.Advance(delay);
        }

        await stopping.CancelAsync();
        await running;
        Assert.Single(_log.Logged, LogLevel.Error);
        Assert.Null(_health.Fault);
    }

    [Fact]
    public async Task A_restarted_loop_is_healthy_after_its_probation_and_its_next_failure_is_logged_again()
    {
        using var stopping = new CancellationTokenSource();
        var (runs, restarted, second) = (0, new TaskCompletionSource(), new TaskCompletionSource());
        var running = Loops.Run("clocks", _ => ++runs == 1 ? throw new IOException() : Second(), stopping.Token);
        _time.Advance(await _time.NextDelayAsync());
        await restarted.Task;
        _time.Advance(Loops.Probation - TimeSpan.FromSeconds(1));
        Assert.NotNull(Loops.Problem);
        _time.Advance(TimeSpan.FromSeconds(1));
        Assert.Null(Loops.Problem);

        // A cancellation that is not the stop is a failure too.
        second.SetCanceled();
        Assert.Equal(Loops.Pauses.First, await _time.NextDelayAsync());
        Assert.Equal([LogLevel.Error, LogLevel.Error], _log.Logged);
        await stopping.CancelAsync();
        await running;

        Task Second()
        {
            restarted.SetResult();
            return second.Task;
        }
    }

    [Fact]
    public async Task A_loop_that_finishes_or_is_stopped_has_not_failed()
    {
        using var stopping = new CancellationTokenSource();
        await Loops.Run("finishes", _ => Task.CompletedTask, stopping.Token);
        var running = Loops.RunOnce("is stopped", token => Task.Delay(Timeout.Infinite, token), stopping.Token);
        await stopping.CancelAsync();
        await running;
        Assert.Null(Loops.Problem);
        Assert.Null(_health.Fault);
        Assert.Empty(_log.Logged);
    }

    [Fact]
    public async Task A_loop_that_cannot_start_again_takes_the_replica_out_of_service()
    {
        await Loops.RunOnce("rounds", _ => throw new IOException("Broken."), CancellationToken.None);
        Assert.Equal("Its background task 'rounds' failed. IOException: Broken.", _health.Fault);
        Assert.Equal(FaultKind.Disk, _health.Kind);
        _time.Advance(2 * Loops.Probation);
        Assert.NotNull(Loops.Problem);
    }

    [Fact]
    public async Task The_status_shows_the_failed_loops_of_the_replica_and_of_the_node()
    {
        await using var cluster = new TestCluster(1);
        await cluster.Members[0].StartAsync();
        var group = (await cluster.WaitForLeaderAsync()).Group;
        Assert.Null(group.GetStatus().FailedTasks);
        var replica = group.Replica!;
        _ = replica.Health.Loops.Run("first", _ => throw new IOException(), replica.Stopping);
        _ = group.NodeLoops!.Run("second", _ => throw new IOException(), replica.Stopping);
        Assert.Matches("'first' of group .* 'second' of this member", group.GetStatus().FailedTasks);
        Assert.Null(group.GetStatus().Fault);
    }

    /// <summary>Reports each delay after its timer exists, so that the test never advances the time too early.</summary>
    private sealed class WatchedTime : FakeTimeProvider
    {
        private readonly Channel<TimeSpan> _delays = Channel.CreateUnbounded<TimeSpan>();

        public Task<TimeSpan> NextDelayAsync() => _delays.Reader.ReadAsync().AsTask().WaitAsync(TimeSpan.FromMinutes(1));

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            var timer = base.CreateTimer(callback, state, dueTime, period);
            _delays.Writer.TryWrite(dueTime);
            return timer;
        }
    }

    private sealed class Levels : ILogger
    {
        public List<LogLevel> Logged { get; } = [];

        public IDisposable? BeginScope<TState>(TState state) where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => true;

        public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter) =>
            Logged.Add(logLevel);
    }
}
