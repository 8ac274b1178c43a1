using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Raft.Snapshots;

/// <summary>
/// Decides how much of the log stays behind the newest snapshot (<see cref="LogTail"/>). Entries are kept while sending them costs
/// less than sending the snapshot, and while the disk has space. Every member keeps them, because any member can lead next.
/// </summary>
internal sealed class LogRetention(RaftGroupOptions options, SnapshotStore snapshots, DiskSpace disk)
{
    /// <summary>A snapshot of this size costs about as much as one message. It needs no tail.</summary>
    private const long SmallSnapshotBytes = 256 << 10;

    /// <summary>A claim may always keep this many times the log between two snapshots.</summary>
    private const int ClaimedIntervals = 4;

    /// <summary>Limits the memory for a claim: the log needs about 100 bytes for each entry.</summary>
    private const long ClaimedEntries = 1_000_000;

    /// <summary>Returns the tail to keep now.</summary>
    public LogTail Decide()
    {
        if (snapshots.Current is not { } snapshot)
            return default;
        var (size, free) = (snapshot.Parts.Sum(part => part.Length), disk.FreeBytes);

        // Entries must also be applied, so they are worth only half of the snapshot's bytes.
        var worthwhile = Math.Min(size - SmallSnapshotBytes, free - (2 * disk.ReserveBytes)) / 2;
        var always = new LogSize(Math.Min(worthwhile, options.SnapshotBytes), options.SnapshotEntries);

        // A member can catch up only if its link is faster than the writes. Then less than the snapshot's size is written during
        // the transfer. Twice that size leaves time for interruptions.
        var onClaim = new LogSize(
            Math.Max(2 * size, ClaimedIntervals * Math.Min(options.SnapshotBytes, long.MaxValue / ClaimedIntervals)),
            Math.Max(ClaimedEntries, ClaimedIntervals * options.SnapshotEntries));
        return new LogTail(always, free > disk.ReserveBytes * 3 / 2 ? onClaim : default, snapshots.Claims);
    }

    /// <summary>Frees space without a new snapshot, if the disk needs it or a claim has ended. Call this regularly.</summary>
    public async ValueTask ReviewAsync()
    {
        if ((!snapshots.TakeEndedClaims() && !disk.IsTight) || snapshots.Current is not { } current)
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
}
