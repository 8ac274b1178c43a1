namespace Orleans.Replication.Raft.Tests.Cluster;

/// <summary>The real clock. It stalls a chosen thread once, when that thread reads the date or changes a timer.</summary>
internal sealed class StallingClock : TimeProvider
{
    private (Thread Thread, Action Stall)? _next;

    /// <summary>Starts an action on a thread of its own, which runs <paramref name="stall"/> in the middle of it.</summary>
    public Task RunAsync(Func<Task> action, Action stall) => Task.Factory.StartNew(
        () =>
        {
            _next = (Thread.CurrentThread, stall);
            return action();
        },
        CancellationToken.None,
        TaskCreationOptions.LongRunning,
        TaskScheduler.Default).Unwrap();

    public override DateTimeOffset GetUtcNow()
    {
        Stall();
        return base.GetUtcNow();
    }

    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period) =>
        new StallingTimer(base.CreateTimer(callback, state, dueTime, period), this);

    private void Stall()
    {
        if (_next is not var (thread, stall) || thread != Thread.CurrentThread)
            return;
        _next = null;
        stall();
    }

    private sealed class StallingTimer(ITimer timer, StallingClock clock) : ITimer
    {
        public bool Change(TimeSpan dueTime, TimeSpan period)
        {
            clock.Stall();
            return timer.Change(dueTime, period);
        }

        public void Dispose() => timer.Dispose();

        public ValueTask DisposeAsync() => timer.DisposeAsync();
    }
}
