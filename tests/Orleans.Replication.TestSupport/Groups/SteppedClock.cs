namespace Orleans.Replication.Raft.Tests.Cluster;

/// <summary>The real clock, but its monotonic time can be stopped and moved forward. Timers, time limits and the wall clock are not affected.</summary>
internal sealed class SteppedClock : TimeProvider
{
    private long _ahead;
    private long _stoppedAt = long.MinValue;

    public override long GetTimestamp()
    {
        var stoppedAt = Volatile.Read(ref _stoppedAt);
        return (stoppedAt == long.MinValue ? base.GetTimestamp() : stoppedAt) + Volatile.Read(ref _ahead);
    }

    public void Stop() => Volatile.Write(ref _stoppedAt, base.GetTimestamp());

    /// <summary>Lets a stopped clock run again. It catches up at once.</summary>
    public void Resume() => Volatile.Write(ref _stoppedAt, long.MinValue);

    public void Step(TimeSpan by) => Interlocked.Add(ref _ahead, (long)(by.TotalSeconds * TimestampFrequency));
}
