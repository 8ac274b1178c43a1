namespace Orleans.Replication.Raft.Engine;

/// <summary>
/// Measures how old a follower's state is. The state is as new as the last leader message whose committed entries are all applied. If the replica is behind all the time, the class
/// waits for one message until its entries are applied, and then for the newest message.
/// </summary>
internal sealed class ReplicaFreshness(TimeProvider clock)
{
    private readonly Lock _gate = new();
    private (long At, long CommitIndex)? _awaited;
    private (long At, long CommitIndex)? _last;
    private (HeartbeatSeries Series, long CommitIndex)? _repeated;
    private long? _freshAt;

    /// <summary>The current time, for <see cref="Heard(long, long, long)"/>.</summary>
    public long Now => clock.GetTimestamp();

    /// <summary>Call this after a message of the leader was accepted.</summary>
    /// <param name="at">When the message arrived.</param>
    /// <param name="commitIndex">The commit index in the message.</param>
    /// <param name="appliedIndex">The last entry that this replica has applied.</param>
    public void Heard(long at, long commitIndex, long appliedIndex)
    {
        lock (_gate)
        {
            Settle(appliedIndex);
            _last = (at, commitIndex);
            _awaited ??= _last;
        }
    }

    /// <summary>Call this after a shared heartbeat was accepted. Its repetitions count as messages with the same commit index.</summary>
    public void Heard(HeartbeatSeries series, long commitIndex, long appliedIndex)
    {
        lock (_gate)
        {
            Heard(series.Last, commitIndex, appliedIndex);
            _repeated = (series, commitIndex);
        }
    }

    /// <returns>How long ago the state was up to date; null if it never was since the start.</returns>
    public TimeSpan? AgeAt(long appliedIndex)
    {
        lock (_gate)
        {
            Settle(appliedIndex);
            return _freshAt is { } at ? clock.GetElapsedTime(at) : null;
        }
    }

    private void Settle(long appliedIndex)
    {
        if (_last is { } last && last.CommitIndex <= appliedIndex)
            (_freshAt, _last, _awaited) = (last.At, null, null);
        else if (_awaited is { } awaited && awaited.CommitIndex <= appliedIndex)
            (_freshAt, _awaited) = (awaited.At, _last);
        if (_repeated is var (series, commitIndex) && commitIndex <= appliedIndex && !(_freshAt > series.Last))
            _freshAt = series.Last;
    }
}
