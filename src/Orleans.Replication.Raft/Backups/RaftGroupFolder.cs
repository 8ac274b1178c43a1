using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Raft.Backups;

/// <summary>Verifies and repairs the folder of a group on a stopped member. Refuses a folder that is in use.</summary>
internal static class RaftGroupFolder
{
    /// <summary>Verifies everything in the folder: its owner, all log files and entries, the state, and the snapshots. Changes nothing.</summary>
    /// <param name="dataDirectory"><see cref="RaftNodeOptions.DataDirectory"/>.</param>
    /// <param name="group">The group's name.</param>
    /// <param name="cancellationToken">Cancels the verification.</param>
    /// <exception cref="RaftStorageException">The folder does not exist, or is in use.</exception>
    public static RaftVerification Verify(string dataDirectory, string group, CancellationToken cancellationToken = default)
    {
        using var held = HeldFolder.Take(dataDirectory, group);
        return new FolderCheck(held).Run(cancellationToken);
    }

    /// <summary>
    /// Recovers a group from one survivor, after a majority of its voters was lost permanently. The survivor becomes the only voter, and keeps everything in its log. Data that
    /// only the lost members had is lost, even if it was acknowledged. The group gets a new incarnation. Former members that come back are refused; they can join again only with
    /// empty folders. The survivor can be a voter or a learner. New versions are above all that the former group has issued.
    /// </summary>
    /// <param name="dataDirectory">
    /// <see cref="RaftNodeOptions.DataDirectory"/> of the survivor. If there are several survivors, choose the one whose last log entry has the highest term, and among those the
    /// highest index.
    /// </param>
    /// <param name="group">The group's name.</param>
    /// <param name="acceptDataLoss">Must be true. It confirms that the caller accepts the loss of data.</param>
    /// <param name="cancellationToken">Cancels the recovery. Then nothing was changed.</param>
    /// <exception cref="RaftStorageException">The folder is damaged or in use, or there is nothing to recover. Nothing was changed.</exception>
    /// <exception cref="ArgumentException"><paramref name="acceptDataLoss"/> is false.</exception>
    public static RaftRecovery Recover(string dataDirectory, string group, bool acceptDataLoss, CancellationToken cancellationToken = default)
    {
        if (!acceptDataLoss)
            throw new ArgumentException("A recovery can lose acknowledged writes that only the lost members have. Confirm that you accept this loss.", nameof(acceptDataLoss));
        using var held = HeldFolder.Take(dataDirectory, group);
        return new GroupRecovery(held, clusterTables: []).Run(cancellationToken);
    }

    /// <summary>Returns the first voters of a group: the address of each, or the id of one whose address is unknown. They may have been replaced since.</summary>
    /// <param name="dataDirectory"><see cref="RaftNodeOptions.DataDirectory"/>.</param>
    /// <param name="group">The group's name.</param>
    /// <returns>Empty when this member has no data of the group.</returns>
    /// <exception cref="RaftStorageException">The file with them is damaged or of another version.</exception>
    internal static IReadOnlyList<string> FindFirstVoters(string dataDirectory, string group) =>
        MembersFile.Read(System.IO.Path.Combine(GroupFolder.PathOf(dataDirectory, group), "members")) is { } members && (members.Admitted || members.LogBegun || members.Base > 0)
            ? members.Addresses ?? members.Voters
            : [];

    /// <summary>Reads the entries of a log, even if the log is damaged. Entries are read during the enumeration, and the folder stays locked until it ends.</summary>
    /// <param name="dataDirectory"><see cref="RaftNodeOptions.DataDirectory"/>.</param>
    /// <param name="group">The group's name.</param>
    /// <param name="first">The first entry to read; null for the first entry after the newest snapshot.</param>
    /// <param name="last">The last entry to read; null for the last entry of the log.</param>
    /// <exception cref="RaftStorageException">The folder does not exist or is in use, or the log cannot be read at all.</exception>
    public static IEnumerable<RaftLogEntry> ReadLog(string dataDirectory, string group, long? first = null, long? last = null)
    {
        using var held = HeldFolder.Take(dataDirectory, group);
        var members = MembersFile.Read(held.Members) ?? throw new RaftStorageException($"'{held.Members}' is missing. Without it, the group's entries cannot be found in the log.");
        foreach (var entry in LogDump.Read(held.ReadLog(members), group, first ?? 0, last ?? long.MaxValue))
            yield return entry;
    }
}

/// <summary>The result of a recovery.</summary>
/// <param name="Member">The survivor, which is now the group's only voter.</param>
/// <param name="Incarnation">The group's new incarnation.</param>
/// <param name="FormerVoters">The ids of the former voters.</param>
/// <param name="LastIndex">The last entry of the log. The group keeps all entries up to it.</param>
/// <param name="Term">The member's new term.</param>
/// <param name="Undecided">The number of entries at the end of the log that may not have been committed. They are kept, because they may have been acknowledged.</param>
internal sealed record RaftRecovery(string Member, string Incarnation, IReadOnlyList<string> FormerVoters, long LastIndex, long Term, long Undecided);
