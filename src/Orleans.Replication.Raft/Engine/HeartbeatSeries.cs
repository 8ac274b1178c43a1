namespace Orleans.Replication.Raft.Engine;

/// <summary>
/// A list of <see cref="Adapter.SharedHeartbeats"/> and its repetitions. All groups in the list refer to the same series, so a
/// repetition updates one time, and touches no group. The leader's series has the time of sending, and extends leases. The
/// follower's series has the time of arrival, and extends promises.
/// </summary>
/// <remarks>
/// A follower ends its series before it decides about a vote (<see cref="VotePromise.Binds"/>). A repetition that arrives earlier prevents the vote. A later one is refused, so it extends no lease
/// (SAFETY S9). Any other change in a group ends the series too. The leader then sends the list again, and each group checks its heartbeat.
/// </remarks>
/// <param name="clock">The clock for leases.</param>
internal sealed class HeartbeatSeries(TimeProvider clock)
{
    private readonly Lock _gate = new();
    private long _last = clock.GetTimestamp();
    private bool _hasEnded;

    public long Now => clock.GetTimestamp();

    /// <summary>The time of the last message.</summary>
    public long Last => Volatile.Read(ref _last);

    /// <summary>The time since the last message.</summary>
    public TimeSpan Age => clock.GetElapsedTime(Last);

    /// <summary>Records a repetition. Returns false if the series has ended.</summary>
    public bool TryExtend(long time)
    {
        lock (_gate)
        {
            if (!_hasEnded)
                Volatile.Write(ref _last, time);
            return !_hasEnded;
        }
    }

    /// <summary>Ends the series. <see cref="Last"/> does not change after this call.</summary>
    public void End()
    {
        lock (_gate)
            _hasEnded = true;
    }
}
