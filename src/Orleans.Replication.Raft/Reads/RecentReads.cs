namespace Orleans.Replication.Raft.Reads;

/// <summary>
/// Lets reads of a bounded age share read barriers. After a barrier, the replica has every write that was acknowledged
/// before that barrier began. So its age counts from the start of the request, however long the answer took.
/// </summary>
/// <param name="reads">Runs the barriers.</param>
/// <param name="clock">Also counts a suspension of the machine.</param>
internal sealed class RecentReads(ReadIndexSource reads, TimeProvider clock)
{
    private readonly Lock _gate = new();
    private volatile Barrier? _passed;
    private Barrier? _newest;

    /// <summary>Waits until the replica has every write that was acknowledged more than a given time ago.</summary>
    /// <exception cref="GroupUnavailableException">The replica is older, and no leader was confirmed in time.</exception>
    public ValueTask WaitAsync(TimeSpan maxAge, CancellationToken cancellationToken)
    {
        var now = clock.GetTimestamp();
        if (Suffices(_passed))
            return default;
        lock (_gate)
        {
            if (_newest is { Done.IsCompletedSuccessfully: true })
                _passed = _newest;
            if (!Suffices(_newest) || _newest!.Done.IsFaulted)
                _newest = new(now, reads.WaitAsync(CancellationToken.None).AsTask());
            return new(_newest.Done.WaitAsync(cancellationToken));
        }

        bool Suffices(Barrier? barrier) => barrier is not null && clock.GetElapsedTime(barrier.Began, now) < maxAge;
    }

    private sealed record Barrier(long Began, Task Done);
}
