using System.Globalization;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Raft.Backups;

/// <summary>
/// Turns a voter or a learner that has survived the loss of a majority into a group with one member. All entries in its log
/// are kept, because they may have been acknowledged. The group gets a new incarnation, a new term and higher versions, so
/// its writes are never confused with those of the former group.
/// </summary>
/// <remarks>
/// The new group begins with a snapshot and an empty log. A member that replayed the old log would miss the jump of the
/// versions. An interrupted recovery can be repeated, and the group does not open before that.
/// </remarks>
/// <param name="folder">The survivor's folder.</param>
/// <param name="clusterTables">The tables about the processes of the former cluster. Their records are dropped.</param>
internal sealed class GroupRecovery(HeldFolder folder, IReadOnlyList<string> clusterTables)
{
    /// <summary>True also accepts a survivor that had left the group. It lacks all that was written after that.</summary>
    public bool AcceptsRemoved { get; init; }

    /// <summary>True if the survivor is the only voter already, for example after an earlier recovery.</summary>
    public bool IsNeedless => MembersFile.Read(folder.Members) is { IsRecovering: false } members
        && ConfigurationOnDisk.FindMembers(folder, members).Voters is [var only] && only == members.Member;

    /// <exception cref="RaftStorageException">The folder is damaged, or there is nothing to recover. Nothing was changed.</exception>
    public RaftRecovery Run(CancellationToken cancellationToken)
    {
        var (members, voters) = Check(cancellationToken);
        var log = folder.ReadLog(members);
        var last = log.Entries is [.., var entry] ? entry.Index : folder.NewestSnapshot;
        var undecided = Math.Max(0, last - Math.Max(log.Committed, folder.NewestSnapshot));
        var making = GroupRestore.CreateWorkFolder(folder.DataDirectory);
        try
        {
            var snapshot = Path.Combine(making, "snapshot");
            new NewHistory(folder.Group, clusterTables) { Now = TimeProvider.System.GetUtcNow(), Index = last + 1 }
                .Begin(Replay(log, making, cancellationToken), snapshot);
            cancellationToken.ThrowIfCancellationRequested();

            // The former group must be out of reach before the folder has a snapshot that this group has never committed.
            if (!members.IsRecovering)
                members = Leave(members, folder.DataDirectory, Math.Max(log.Vote?.Term ?? 0, members.FirstTerm) + 1, last);
            members.Write(folder.Members);
            Directory.CreateDirectory(folder.Snapshots);
            DurableFile.RenameFolder(snapshot, Path.Combine(folder.Snapshots, (last + 1).ToString("D20", CultureInfo.InvariantCulture)));
            (members with { Folder = Genesis.NewFolderId(), LogBegun = false, VoteBegun = false, IsRecovering = false })
                .Write(folder.Members);
            return new RaftRecovery(members.Member, members.Incarnation!, voters, last, members.FirstTerm, undecided);
        }
        finally
        {
            HeldFiles.DeleteFolder(making);
        }
    }

    private (MembersFile Members, IReadOnlyList<string> Voters) Check(CancellationToken cancellationToken)
    {
        var found = new FolderCheck(folder).Run(cancellationToken);
        if (!found.IsWhole)
        {
            throw new RaftStorageException(
                $"'{folder.Path}' is damaged. Nothing was changed. Use another survivor, or a backup. {string.Join(' ', found.Problems)}");
        }

        var members = MembersFile.Read(folder.Members)!;
        var (voters, all) = ConfigurationOnDisk.FindMembers(folder, members);
        if (IsNeedless)
            throw new RaftStorageException($"'{folder.Path}' belongs to a group with only one voter. There is nothing to recover.");
        if (!members.LogBegun && folder.NewestSnapshot == 0)
            throw new RaftStorageException($"'{folder.Path}' belongs to a member that has no log yet. There is nothing to recover.");
        if (!all.Contains(members.Member) && !(AcceptsRemoved && members.Admitted))
        {
            throw new RaftStorageException(
                $"'{folder.Path}' belongs to '{members.Member}', which was removed from the group, or has not caught up with it yet. "
                + $"Use one of the members: {string.Join(", ", all)}.");
        }

        return (members, voters);
    }

    /// <summary>Returns the members file that takes the survivor out of its former group.</summary>
    public static MembersFile Leave(MembersFile members, string dataDirectory, long term, long last) => members with
    {
        Origin = FolderOrigin.Create(dataDirectory, members.Incarnation ?? string.Empty),
        HasServed = false,
        Voters = [members.Member],
        Addresses = null,
        Admitted = true,
        Genesis = null,
        Incarnation = Incarnation.After(members.Incarnation),
        RecoveredAt = last,
        FirstTerm = term,
        IsRecovering = true,
    };

    /// <summary>Applies the whole log to a copy of the state, and returns the folder of its database.</summary>
    private string Replay(GroupRecords log, string making, CancellationToken cancellationToken)
    {
        var current = Path.Combine(folder.State, File.ReadAllText(Path.Combine(folder.State, "current")));
        var source = Database.ReadPosition(current).Index >= folder.NewestSnapshot
            ? current
            : folder.SnapshotFolders.MaxBy(snapshot => snapshot.Index).Path;
        var state = Path.Combine(making, "state");
        DurableFile.CopyFolder(source, LogReplay.DatabaseIn(state));
        using var replay = new LogReplay(folder.Group, state);
        foreach (var entry in log.Entries)
        {
            cancellationToken.ThrowIfCancellationRequested();
            var payload = entry.ReadPayload()
                ?? throw new RaftStorageException($"Log entry {entry.Index} has a wrong checksum.");
            replay.Apply(entry.Index, entry.Term, payload);
        }

        replay.Checkpoint(Path.Combine(making, "applied"));
        return Path.Combine(making, "applied");
    }
}
