namespace Orleans.Replication.Raft.Tests.Cluster;

/// <summary>The real clock, but its wall time can be moved forward and back. Timers and time limits are not affected.</summary>
internal sealed class ShiftedTime : TimeProvider
{
    private long _shiftTicks;

    public override DateTimeOffset GetUtcNow() => base.GetUtcNow().AddTicks(Volatile.Read(ref _shiftTicks));

    public void Shift(TimeSpan by) => Interlocked.Add(ref _shiftTicks, by.Ticks);
}
