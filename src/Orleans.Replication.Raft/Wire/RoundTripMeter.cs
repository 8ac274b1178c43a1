namespace Orleans.Replication.Raft.Wire;

/// <summary>
/// Measures the round trip of a link as the fastest answer of the last seconds. So a busy processor does not look like
/// a long link. One thread adds answers, and any thread may read.
/// </summary>
internal sealed class RoundTripMeter(TimeProvider time)
{
    private const int MinAnswers = 8;

    private static readonly TimeSpan Period = TimeSpan.FromSeconds(2);

    /// <summary>Two answers in a row that are this late show another route.</summary>
    private static readonly long JumpTicks = TimeSpan.FromMilliseconds(20).Ticks;

    private long _shortest = long.MaxValue;
    private long _last;
    private (long Shortest, long Began, int Answers) _period = (long.MaxValue, time.GetTimestamp(), 0);

    /// <summary>Null before the first answer.</summary>
    public TimeSpan? Shortest => Volatile.Read(ref _shortest) is < long.MaxValue and var ticks ? new(ticks) : null;

    public void Add(long sentAt, long now)
    {
        var took = time.GetElapsedTime(sentAt, now).Ticks;
        var (shortest, ofLastTwo) = (Math.Min(_shortest, took), Math.Min(_last, took));
        (_last, _period.Shortest) = (took, Math.Min(_period.Shortest, took));
        if (ofLastTwo - shortest >= JumpTicks)
            (shortest, _period) = (ofLastTwo, (ofLastTwo, now, 0));
        else if (++_period.Answers >= MinAnswers && time.GetElapsedTime(_period.Began, now) >= Period)
            (shortest, _period) = (_period.Shortest, (long.MaxValue, now, 0));
        Volatile.Write(ref _shortest, shortest);
    }
}
