using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Raft.Backups;

/// <summary>
/// Moves the files of a group back from quarantine, on a stopped member. For its peers, the member must then look as if it had
/// only been stopped. So the files must be intact, and the member must not have voted or acknowledged anything with other
/// files since (SAFETY 1, 2, 12). Its log and its vote are still in the node's log (<see cref="GroupFolder.FindLogIds"/>).
/// </summary>
internal static class QuarantineUndo
{
    private const string MembersName = "members";

    /// <summary>Undoes the last quarantine of a group, or completes an interrupted undo.</summary>
    /// <returns>The path that the quarantine folder had.</returns>
    /// <exception cref="RaftStorageException">It is not safe, or the folder is in use. Nothing was changed.</exception>
    public static string Run(string dataDirectory, string group, CancellationToken cancellationToken)
    {
        using var folder = HeldFolder.Take(dataDirectory, group);

        // A running silo releases the group's lock between its attempts to open the group, but not the lock of the log.
        var log = LogHolder.PathOf(dataDirectory);
        using var logLock = Directory.Exists(log) ? GroupFolder.TakeLock(log) : null;
        var mark = Path.Combine(folder.Path, Quarantine.UndoMarkName);
        if (!StoredPath.Exists(mark))
        {
            RequireUnused(folder);
            var chosen = Choose(folder);
            RequireIntact(folder, chosen, cancellationToken);
            DeleteUnused(folder);
            DurableFile.WriteText(mark, Path.GetFileName(chosen));
        }

        var quarantine = Path.Combine(folder.Path, Path.GetFileName(File.ReadAllText(mark)));
        if (!Quarantine.IsQuarantine(quarantine))
            throw Refusal($"'{mark}' does not name a quarantine folder.");
        if (StoredPath.Exists(quarantine))
            MoveBack(quarantine, folder);
        HeldFiles.Delete(mark);
        DurableFile.SyncFolder(folder.Path);
        return quarantine;
    }

    /// <summary>A member saves these marks before its first vote or acknowledgement with a folder.</summary>
    private static bool WasUsed(MembersFile members) => members.Admitted || members.VoteBegun || members.LogBegun || members.Base > 0;

    private static void RequireUnused(HeldFolder folder)
    {
        var members = MembersFile.Read(folder.Members);
        if (members is null && !Directory.EnumerateDirectories(folder.Path).All(Quarantine.IsQuarantine))
            throw Refusal($"'{folder.Path}' contains data, but no file '{MembersName}'. It is unknown whether that data is newer.");
        if (members is not null && (WasUsed(members) || folder.NewestSnapshot > 0))
        {
            throw Refusal(
                $"This member has taken part in group '{folder.Group}' with the files that it has now. Files from a quarantine would "
                + "replace newer votes or writes. Start the silo: if it lacks data, it gets the data from its peers.");
        }
    }

    /// <summary>Finds the files with which the member took part last. Uses epochs, because the times in the names may be wrong.</summary>
    private static string Choose(HeldFolder folder)
    {
        List<(string Path, MembersFile Members)> used = [];
        foreach (var path in Directory.EnumerateDirectories(folder.Path).Where(Quarantine.IsQuarantine))
        {
            // The quarantine of a single snapshot has neither of them.
            var members = MembersFile.Read(Path.Combine(path, MembersName));
            if (members is null && StoredPath.Exists(Path.Combine(path, "state")))
                throw Refusal($"'{path}' contains data, but no file '{MembersName}'. It is unknown whether that data is the newest.");
            if (members is not null && WasUsed(members))
                used.Add((path, members));
        }

        if (used.Count == 0)
            throw Refusal($"'{folder.Path}' has no quarantine folder with the data of a member.");
        if (used.Count == 1)
            return used[0].Path;
        var ordered = used.OrderByDescending(one => one.Members.Epoch?.Number).ToList();
        if (ordered[^1].Members.Epoch is null || ordered[0].Members.Epoch!.Number == ordered[1].Members.Epoch!.Number)
            throw Refusal($"This member has used the files of several quarantine folders in '{folder.Path}', and their order is unknown.");
        return ordered[0].Path;
    }

    private static void RequireIntact(HeldFolder folder, string quarantine, CancellationToken cancellationToken)
    {
        var reason = QuarantineReason.Read(Path.Combine(quarantine, Quarantine.ReasonName));
        if (!reason.IsDisprovable)
            throw Refusal($"Checksums cannot prove that the files in '{quarantine}' are right. They were moved for this reason: {reason.Text}");

        using var inside = folder.Inside(quarantine);
        var members = MembersFile.Read(inside.Members)!;
        if (MembersFile.Read(folder.Members) is { } now
            && (now.Cluster != members.Cluster || now.Member != members.Member || (now.Incarnation ?? members.Incarnation) != members.Incarnation))
        {
            throw Refusal($"The files in '{quarantine}' belong to another cluster, member or incarnation of the group.");
        }

        var found = new FolderCheck(inside).Run(cancellationToken);
        if (!found.IsWhole)
            throw RaftStorageException.Damage($"The files in '{quarantine}' are damaged. Nothing was changed. {string.Join(' ', found.Problems)}");
    }

    /// <summary>Deletes the empty files that the member created after the quarantine.</summary>
    private static void DeleteUnused(HeldFolder folder)
    {
        foreach (var path in new[] { folder.State, folder.Snapshots }.Where(Directory.Exists))
            HeldFiles.DeleteFolder(path);
        DurableFile.SyncFolder(folder.Path);
        HeldFiles.Delete(folder.Members);
    }

    private static void MoveBack(string quarantine, HeldFolder folder)
    {
        // 'members' comes last: without it, no release uses the other files.
        var members = Path.Combine(quarantine, MembersName);
        if (StoredPath.Exists(members))
        {
            if (StoredPath.Exists(folder.Members))
                throw Refusal($"An older release has opened '{folder.Path}' after an interrupted undo.");
            foreach (var path in Directory.GetDirectories(quarantine))
                Renames.Move(path, Path.Combine(folder.Path, Path.GetFileName(path)));
            foreach (var path in Directory.GetFiles(quarantine).Where(path => Path.GetFileName(path) is not (MembersName or Quarantine.ReasonName)))
                Renames.MoveFile(path, Path.Combine(folder.Path, Path.GetFileName(path)), overwrite: true);
            DurableFile.SyncFolder(folder.Path);
            Renames.MoveFile(members, folder.Members);
            DurableFile.SyncFolder(folder.Path);
        }

        HeldFiles.Delete(Path.Combine(quarantine, Quarantine.ReasonName));
        HeldFiles.DeleteFolder(quarantine, recursive: false);
    }

    private static RaftStorageException Refusal(string reason) => new($"Nothing was changed. {reason}");
}
