namespace Orleans.Replication.Raft.Time;

/// <summary>The pauses between attempts. Each is twice as long as the one before, up to a limit.</summary>
internal readonly record struct Backoff(TimeSpan First, TimeSpan Longest)
{
    public TimeSpan After(TimeSpan pause) => 2 * pause < Longest ? 2 * pause : Longest;

    /// <summary>The pause after this number of failures in a row. After one, it is <see cref="First"/>.</summary>
    public TimeSpan At(int failures)
    {
        var ticks = Math.ScaleB(First.Ticks, failures - 1);
        return ticks < Longest.Ticks ? TimeSpan.FromTicks((long)ticks) : Longest;
    }
}
