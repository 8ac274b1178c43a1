using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Snapshots;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Raft.Upkeep;

/// <summary>
/// Limits the commands that run while the disks of a group are nearly full, so that the merges of
/// <see cref="SpaceReturn"/> keep their room. Even a deletion takes space until it is merged.
/// </summary>
/// <remarks>
/// The full disks may be those of other members, whose reports arrive late. So the group gets a loan: a fixed number of
/// log bytes. It gets the next one after the time that a merge needs, if the disks have their space back.
/// </remarks>
internal sealed class ReserveLoan(
    RaftGroupOptions options, DiskSpace disk, StateStore state, SnapshotTaker snapshots, IConsensusEngine engine,
    TimeProvider time)
{
    /// <summary>A low estimate for a merge in steps.</summary>
    private const double MergedBytesPerSecond = 20 << 20;

    private const long SmallDiskBytes = 256 << 20;

    private volatile Loan? _current;

    /// <summary>The unit of the limits. A merge leaves two eighths of the reserve free, and its files have one each.</summary>
    private long Eighth => disk.LastReserveBytes / 2;

    /// <summary>The eighths of their reserves that the needed voters have left.</summary>
    private double Left => 8 - (8.0 * engine.UsedReserve / DiskSpace.ReserveParts);

    /// <summary>Call this while the group has room.</summary>
    public void End() => _current = null;

    /// <summary>True if a command may be proposed now.</summary>
    /// <param name="use">What the command does.</param>
    /// <param name="bytes">The size of its payload.</param>
    public bool Allows(SpaceUse use, long bytes) => use switch
    {
        SpaceUse.Deletes => HasRest() || (disk.IsLow && disk.CanLend(bytes)),
        SpaceUse.Replaces => disk.CanLend(bytes) && (disk.IsLow || HasRest()),
        SpaceUse.Moves => HasRest(),

        // A grain must activate before it can delete. But it must leave deletions their share of the last loans.
        SpaceUse.Adds => HasMoreThan(5) || HasRest(share: HasMoreThan(4) ? 1 : 0.5),
        _ => true,
    };

    /// <summary>
    /// True if a command may be proposed after it has waited in vain. Its kind frees space, so a disk that stays nearly
    /// full must not stop it. Deletions have the lowest limit: they still work when everything else is refused.
    /// </summary>
    public bool AllowsLate(SpaceUse use) => use switch
    {
        SpaceUse.Deletes => HasMoreThan(3),
        SpaceUse.Moves => HasMoreThan(4),
        _ => false,
    };

    private bool HasMoreThan(int eighths) => disk.FreeBytes > eighths * Eighth && Left > eighths;

    /// <param name="share">The part of the loan that may be used.</param>
    private bool HasRest(double share = 1)
    {
        var (loan, free, left, applied) = (_current, disk.FreeBytes, Left, snapshots.AppliedBytes);
        if (loan is null || (time.GetElapsedTime(loan.Began) >= loan.Length
            && free >= Math.Min(loan.FreeBytes, 5 * Eighth) && left >= Math.Min(loan.Left, 5)))
        {
            var size = state.FileBytes;
            var length = (2 * options.DiskProbeInterval) + TimeSpan.FromSeconds(size / MergedBytesPerSecond);
            var least = DiskSpace.DefaultReserve(Math.Max(size, SmallDiskBytes));
            _current = loan = new(time.GetTimestamp(), length, free, left, applied, least);
        }

        // Each byte is written to the log and to the state. The free space also shows the loans of other groups.
        var written = 2 * (applied - loan.AppliedBytes);
        return loan.Left - left < share && (disk.IsLow
            ? Math.Max(written, loan.FreeBytes - free) < share * Eighth
            : written < share * Math.Min(Eighth, loan.LeastReserveBytes / 8));
    }

    /// <summary>The sizes are those at its beginning.</summary>
    /// <param name="LeastReserveBytes">Other members may have smaller disks: the reserve of one that just holds the state.</param>
    private sealed record Loan(
        long Began, TimeSpan Length, long FreeBytes, double Left, long AppliedBytes, long LeastReserveBytes);
}
