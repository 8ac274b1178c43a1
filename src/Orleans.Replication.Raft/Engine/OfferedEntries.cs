using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.Engine;

/// <summary>
/// Owns the entries that a leader has offered (SAFETY 26). A follower may have acknowledged their writes already, so
/// every read must cover them.
/// </summary>
/// <param name="clock">The clock for leases.</param>
internal sealed class OfferedEntries(TimeProvider clock)
{
    /// <summary>An offer makes a read by lease wait for the network. So a leader with such reads makes none.</summary>
    private static readonly TimeSpan PauseAfterLeaseRead = TimeSpan.FromSeconds(10);

    private readonly Lock _gate = new();

    /// <summary>The offers of the last term that may not be committed here yet, the oldest one first.</summary>
    private readonly Queue<(long Index, long At)> _open = [];
    private LogEntryId _last;
    private long? _leaseReadAt;

    /// <summary>Records an offer. Call this before the offer is sent.</summary>
    /// <returns>False if the offer must not be made.</returns>
    public bool TryAdd(LogEntryId entry, long committed)
    {
        lock (_gate)
        {
            if (entry.Term == _last.Term && entry.Index <= _last.Index)
                return true;
            if (entry.Term < _last.Term || (_leaseReadAt is { } read && clock.GetElapsedTime(read) < PauseAfterLeaseRead))
                return false;
            Close(entry.Term == _last.Term ? committed : long.MaxValue);
            _open.Enqueue((entry.Index, clock.GetTimestamp()));
            _last = entry;
            return true;
        }
    }

    /// <summary>Returns the last entry that any member may have applied, while this member leads in this term.</summary>
    public long ReadIndex(long term, long committed)
    {
        lock (_gate)
            return _last.Term == term ? Math.Max(_last.Index, committed) : committed;
    }

    public void OnLeaseRead()
    {
        lock (_gate)
            _leaseReadAt = clock.GetTimestamp();
    }

    /// <summary>Returns for how long a follower may have been ahead of this leader.</summary>
    public TimeSpan Age(long term, long committed)
    {
        lock (_gate)
        {
            Close(committed);
            return _last.Term == term && _open.TryPeek(out var oldest) ? clock.GetElapsedTime(oldest.At) : TimeSpan.Zero;
        }
    }

    private void Close(long committed)
    {
        while (_open.TryPeek(out var oldest) && oldest.Index <= committed)
            _open.Dequeue();
    }
}
