namespace Orleans.Replication.Raft.Time;

/// <summary>The pauses between attempts. Each is twice as long as the one before, up to a limit.</summary>
internal readonly record struct Backoff(TimeSpan First, TimeSpan Longest)
{
    public TimeSpan After(TimeSpan pause) => 2 * pause < Longest ? 2 * pause : Longest;
}
