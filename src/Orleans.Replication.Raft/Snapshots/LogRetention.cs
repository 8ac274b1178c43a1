using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Raft.Snapshots;

/// <summary>
/// Decides how much of the log stays behind the newest snapshot (<see cref="LogTail"/>). Entries are kept while sending them costs
/// less than sending the snapshot, and while the disk has space. Every member keeps them, because any member can lead next.
/// </summary>
/// <param name="countOthers">Counts the entries that the logs of the node's other groups have.</param>
internal sealed class LogRetention(
    RaftGroupOptions options, SnapshotStore snapshots, DiskSpace disk, Func<long> countOthers, TimeProvider time)
{
    /// <summary>A snapshot of this size costs about as much as one message. It needs no tail.</summary>
    private const long SmallSnapshotBytes = 256 << 10;

    /// <summary>A claim may always keep this many times the log between two snapshots.</summary>
    private const int ClaimedIntervals = 4;

    /// <summary>The log needs about 100 bytes of memory for each entry, and all groups together get an eighth of the heap.</summary>
    private const long HeapBytesPerEntry = 800;

    /// <summary>When a member was last seen to be absent. One may have been absent before the start, so that counts too.</summary>
    private long _missedAt = time.GetTimestamp();
    private bool _wasLong;
    private long _givenUpThrough;

    /// <summary>Returns the tail to keep now.</summary>
    public LogTail Decide() => Measure() with { GivenUpThrough = Volatile.Read(ref _givenUpThrough) };

    /// <summary>Removes the entries up to an index that the snapshot contains. A member that lacks them then gets the snapshot.</summary>
    public void GiveUpThrough(long index)
    {
        Volatile.Write(ref _givenUpThrough, index);
        snapshots.Used?.Invoke();
    }

    /// <summary>Frees space without a new snapshot, if the disk needs it, or a claim or an absence has ended. Call this regularly.</summary>
    public async ValueTask ReviewAsync()
    {
        var wasLong = _wasLong;
        (_wasLong, snapshots.IsDiskTight) = (CheckAbsence(), disk.IsTight);
        if (!(snapshots.TakeEndedClaims() || disk.IsTight || (wasLong && !_wasLong)) || snapshots.Current is not { } current)
            return;

        // The caller may run on the timer that all groups share.
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        try
        {
            snapshots.Used?.Invoke();
            snapshots.Reclaim(current.Index, disk.IsTight);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // The next snapshot does the same, and reports the failure.
        }
    }

    private LogTail Measure()
    {
        if (snapshots.Current is not { } snapshot)
            return default;
        var (size, free) = (snapshot.Parts.Sum(part => part.Length), disk.FreeBytes);

        // Entries must also be applied, so they are worth only half of the snapshot's bytes.
        var worthwhile = Math.Min(size - SmallSnapshotBytes, free - (2 * disk.ReserveBytes)) / 2;
        var entries = (HeapBudget.HeapBytes / HeapBytesPerEntry) - countOthers();
        var always = CheckAbsence()
            ? new LogSize(worthwhile, Math.Max(entries, options.SnapshotEntries))
            : new LogSize(Math.Min(worthwhile, options.SnapshotBytes), options.SnapshotEntries);

        // A member can catch up only if its link is faster than the writes. Then less than the snapshot's size is written during
        // the transfer. Twice that size leaves time for interruptions.
        var onClaim = new LogSize(
            Math.Max(2 * size, ClaimedIntervals * Math.Min(options.SnapshotBytes, long.MaxValue / ClaimedIntervals)),
            Math.Max(entries, ClaimedIntervals * options.SnapshotEntries));
        if (free <= disk.ReserveBytes * 3 / 2)
            return new LogTail(always, OnClaim: default, Claims: []);

        // The claims of recovery points are stored in a group, so they are unknown when the log opens. Any is possible then.
        return (options.PointClaims is { } find ? find() : []) is { } ofPoints
            ? new LogTail(always, onClaim, [.. snapshots.Claims, .. ofPoints])
            : new LogTail(Always: onClaim, onClaim, Claims: []);
    }

    /// <summary>
    /// True while a member is absent, and for <see cref="RaftOptions.DeadVoterGracePeriod"/> afterwards. It needs time to
    /// open its state and to catch up, perhaps under another leader.
    /// </summary>
    private bool CheckAbsence()
    {
        if (options.MissesMember is not { } misses)
            return false;
        if (misses())
            Volatile.Write(ref _missedAt, time.GetTimestamp());
        return time.GetElapsedTime(Volatile.Read(ref _missedAt)) < options.DeadVoterGracePeriod;
    }
}
