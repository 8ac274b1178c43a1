using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.Storage;

/// <summary>
/// Detects when a member's folder was replaced by an older copy. A member starts a new epoch at each start, and every minute if its log has grown. It writes the epoch to disk, and then
/// sends it to its peers, which store the last epoch of every member. If the peers know a later epoch than the folder contains, the folder is an older copy. Then the member has lost its
/// later votes and acknowledged entries.
/// </summary>
/// <param name="Number">The number of the epoch. It increases by one.</param>
/// <param name="Id">A random id. It distinguishes two epochs with the same number, which can exist after a folder was replaced by a copy.</param>
internal sealed record Epoch(long Number, string Id)
{
    /// <summary>
    /// The distance between the last known epoch and the first one of a member that was admitted again. It is large, because peers that were down may have seen later epochs of the
    /// old folder.
    /// </summary>
    private const long RoomForUnseen = 1_000_000;

    /// <summary>A member that is removed and added again is admitted at a later log entry, and so in a much later epoch.</summary>
    private const long EpochsPerEntry = 1_000;

    /// <summary>Returns the first epoch of a founder.</summary>
    public static Epoch First() => new(1, Genesis.NewFolderId());

    public Epoch Next() => new(Number + 1, Genesis.NewFolderId());

    /// <summary>Returns the first epoch of a member that was admitted with an empty folder.</summary>
    /// <param name="known">The last epoch of its old folder that an answering peer knows, or 0. Other peers may still know one.</param>
    /// <param name="appliedIndex">The last log entry that the member has applied.</param>
    public static Epoch After(long known, long appliedIndex) =>
        new(Math.Max(known, appliedIndex * EpochsPerEntry) + RoomForUnseen, Genesis.NewFolderId());

    /// <summary>True if a folder in this epoch is an older copy, because the member was already in the known epoch.</summary>
    public bool HasLost(Epoch known) => Number < known.Number || (Number == known.Number && Id != known.Id);
}
