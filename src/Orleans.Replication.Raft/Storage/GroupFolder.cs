using System.Globalization;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Rules;

namespace Orleans.Replication.Raft.Storage;

/// <summary>The folder of a group. Only one process can open it at a time, and only for the member, group and cluster that created it. Files are deleted only on request.</summary>
internal sealed class GroupFolder : IDisposable
{
    private readonly FileStream _lock;
    private readonly System.Threading.Lock _changing = new();
    private readonly string _membersPath;
    private readonly TimeProvider _time;
    private volatile MembersFile _members;

    private GroupFolder(string path, FileStream @lock, MembersFile members, TimeProvider time)
    {
        _time = time;
        Path = path;
        _lock = @lock;
        _members = members;
        _membersPath = MembersPath(path);
    }

    public string Path { get; }

    public string State => System.IO.Path.Combine(Path, "state");

    public string Snapshots => System.IO.Path.Combine(Path, "snapshots");

    /// <summary>The owner and the status of this folder.</summary>
    public MembersFile Members => _members;

    /// <summary>The id of the group's history (<see cref="RaftGroupStatus.Incarnation"/>). Null while this member has no history and no peer has reported one.</summary>
    public string? Incarnation => _members.Incarnation;

    /// <summary>True when this member may vote.</summary>
    public bool IsAdmitted => _members.Admitted;

    /// <summary>True if this member could found the group: it is one of the first voters in its settings, and has never been part of the group.</summary>
    public bool MayFound => _members.IsNew && _members.Voters.Contains(_members.Member);

    /// <summary>True if the log may contain entries that this member has acknowledged.</summary>
    public bool IsLogBegun => _members.LogBegun;

    /// <summary>The reason why this member's files were moved to quarantine. Null once the peers have restored the data, and if there was no damage.</summary>
    public string? QuarantineReason => _members is { Replaced: true, Admitted: false } ? Quarantine.ReadReason(Path) ?? "the files of this member were damaged" : null;

    /// <summary>True if this folder was deleted, emptied, moved or replaced while it is open. Waits for the disk.</summary>
    public bool IsLost() => IsLost(_lock, _membersPath, State);

    /// <summary>True if a locked folder was deleted, emptied, moved or replaced. Waits for the disk.</summary>
    /// <param name="locked">The result of <see cref="TakeLock"/>.</param>
    /// <param name="parts">Further paths that exist for as long as the lock is held.</param>
    /// <returns>False also if the lock was released, and if the file system reports an error.</returns>
    public static bool IsLost(FileStream locked, params string[] parts)
    {
        var isGone = parts.Prepend(locked.Name).Any(StoredPath.IsMissing) || Runtime.LockIdentity.IsReplaced(locked);

        // This comes last. The library moves and deletes a folder only after it has released this lock.
        return isGone && locked.CanRead;
    }

    /// <summary>Counts how often files were moved to quarantine for reasons that match a condition.</summary>
    public int CountQuarantines(Func<string, bool> isReason) => Quarantine.ReadReasons(Path).Count(isReason);

    /// <summary>Moves all files of a group to quarantine.</summary>
    /// <returns>The path of the quarantine folder.</returns>
    public static string MoveAside(RaftNodeOptions node, RaftGroupOptions group, QuarantineReason reason, DateTimeOffset now)
    {
        var path = PathOf(node.DataDirectory, group.Name);
        using var @lock = TakeLock(path);
        return Quarantine.MoveAll(path, reason, now);
    }

    /// <summary>The first voters of the group, with the log index after which they became the voters. The index is 0 unless the group was recovered from one survivor.</summary>
    public required LoggedConfiguration Bootstrap { get; init; }

    /// <exception cref="RaftStorageException">The folder is in use, or belongs to another cluster, group or member.</exception>
    public static GroupFolder Open(RaftNodeOptions node, RaftGroupOptions group, TimeProvider? time = null)
    {
        time ??= TimeProvider.System;
        var path = PathOf(node.DataDirectory, group.Name);
        PrivateFile.CreateFolder(path);
        var @lock = TakeLock(path);
        try
        {
            Quarantine.RequireNoInterruptedUndo(path);
            var named = group.Voters.OrderBy(voter => voter.Id, StringComparer.Ordinal).ToList();
            var voters = named.Select(voter => voter.Id).ToList();
            var addresses = named.Select(voter => node.FormatEndPoint(voter.EndPoint)).ToList();
            var members = MembersFile.Read(MembersPath(path));
            if (members is null)
            {
                RequireEmpty(path);

                // A single voter founds the group alone.
                var isReplaced = Quarantine.ReadReason(path) is not null;
                var self = new FoundingMember(node.Local.Id, Genesis.NewFolderId());
                var genesis = voters is [var only] && only == self.Member && !isReplaced ? new Genesis([self]) : null;
                members = new MembersFile(MembersFile.FormatVersion, node.ClusterId, group.Name, self.Member, voters, Admitted: genesis is not null, Addresses: addresses)
                {
                    Folder = self.Folder,
                    Genesis = genesis,
                    Incarnation = genesis?.Incarnation,
                    FoundedAt = genesis is null ? null : time.GetUtcNow(),
                    Replaced = isReplaced,
                };
                members.Write(MembersPath(path));
            }

            if (members.IsRecovering)
                throw new RaftStorageException($"'orleans-replication recover' was interrupted in '{path}'. Run it again.");
            RequireSame(path, "cluster", members.Cluster, node.ClusterId);
            RequireSame(path, "group", members.Group, group.Name);
            RequireSame(path, "member", members.Member, node.Local.Id);

            if (group.Genesis is { } decided && members.IsNew && decided.Includes(new FoundingMember(members.Member, members.Folder))
                && voters.SequenceEqual(decided.Founders.Select(founder => founder.Member)))
            {
                members = members with { Voters = voters, Addresses = addresses, Genesis = decided, Incarnation = decided.Incarnation, Admitted = true };
                members = members with { FoundedAt = time.GetUtcNow() };
            }

            // If the settings only let this member join, an agreement to found the group remains valid: the other first voters may have founded the group with it.
            var joins = !voters.Contains(node.Local.Id);
            if (members is { Admitted: false, LogBegun: false, Base: 0 } && !members.Voters.SequenceEqual(voters) && !(joins && members.Genesis is not null))
            {
                // This member does not belong to a group yet. So it can still use new settings to found a group, or to ask other members.
                RequireUnconfirmed(path, members, voters);
                members = members with { Voters = voters, Addresses = addresses };
                members.Write(MembersPath(path));
            }

            if (members.Admitted)
            {
                members = members with { Epoch = members.Epoch?.Next() ?? Epoch.First() };
                members.Write(MembersPath(path));
            }

            var folder = new GroupFolder(path, @lock, members, time)
            {
                Bootstrap = new LoggedConfiguration(members.RecoveredAt, GroupConfiguration.Of(PeersIn(members, group, node))),
            };
            return folder;
        }
        catch
        {
            @lock.Dispose();
            throw;
        }
    }

    /// <summary>
    /// Reports this member's folder for a group that is not founded yet. Another group can then decide to found the group with it (<see cref="RaftGroupOptions.Genesis"/>). The group must be closed.
    /// </summary>
    /// <param name="node">This member.</param>
    /// <param name="group">The group's name.</param>
    /// <param name="create">Whether to create the folder if it does not exist. Without a folder, the report has an empty <see cref="FounderReport.Folder"/>.</param>
    /// <returns>A <see cref="FounderState.Member"/> if this member has ever taken part in the group: then the group exists.</returns>
    /// <exception cref="RaftStorageException">The folder is in use.</exception>
    public static FounderReport Prepare(RaftNodeOptions node, string group, bool create)
    {
        var path = PathOf(node.DataDirectory, group);
        if (!create && !File.Exists(path) && !Directory.Exists(path))
            return new FounderReport(node.Local.Id, FounderState.Ready);
        PrivateFile.CreateFolder(path);
        using var @lock = TakeLock(path);
        Quarantine.RequireNoInterruptedUndo(path);
        MembersFile? members = null;
        try
        {
            members = MembersFile.Read(MembersPath(path));
        }
        catch (RaftStorageException e) when (e.IsDamage)
        {
            // An unused folder can be replaced. If there is data, the group exists, and the damage is repaired when this member opens it.
        }

        if (members is null)
        {
            if (!IsEmpty(path))
                return new FounderReport(node.Local.Id, FounderState.Member);
            members = new MembersFile(MembersFile.FormatVersion, node.ClusterId, group, node.Local.Id, Voters: [], Admitted: false)
            {
                Folder = Genesis.NewFolderId(),
                Replaced = Quarantine.ReadReason(path) is not null,
            };
            members.Write(MembersPath(path));
        }

        return new FounderReport(members.Member, members.IsNew ? FounderState.Ready : FounderState.Member)
        {
            Folder = members.Folder,
            Restored = members.Incarnation ?? string.Empty,
        };
    }

    /// <summary>Creates a group's folder with an agreed id (<see cref="RaftGroupOptions.Genesis"/>), unless it exists.</summary>
    public static void Create(string dataDirectory, string cluster, string group, FoundingMember self)
    {
        var path = PathOf(dataDirectory, group);
        PrivateFile.CreateFolder(path);
        using var @lock = TakeLock(path);
        if (StoredPath.Exists(MembersPath(path)) || Directory.EnumerateDirectories(path).Any())
            return;
        new MembersFile(MembersFile.FormatVersion, cluster, group, self.Member, Voters: [], Admitted: false) { Folder = self.Folder }
            .Write(MembersPath(path));
        DurableFile.SyncFolder(GroupsIn(dataDirectory));
    }

    /// <summary>Saves that this member may vote.</summary>
    /// <param name="epoch">Its first epoch (<see cref="Epoch.After"/>).</param>
    public void Admit(Epoch epoch) => Change(members => members with { Admitted = true, Epoch = epoch });

    /// <summary>Starts and saves a new epoch of this member.</summary>
    public void BeginEpoch() => Change(members => members with { Epoch = members.Epoch?.Next() });

    /// <summary>Returns the last known epoch of a peer; null if none is known.</summary>
    public Epoch? EpochOf(string peer) => _members.PeerEpochs.GetValueOrDefault(peer);

    /// <summary>Saves the epoch of a peer.</summary>
    /// <returns>False if the peer has already been in a later epoch.</returns>
    public bool LearnEpoch(string peer, Epoch epoch)
    {
        lock (_changing)
        {
            if (EpochOf(peer) is { } known && (epoch == known || epoch.HasLost(known)))
                return epoch == known;
            try
            {
                Change(members => members with { PeerEpochs = new Dictionary<string, Epoch>(members.PeerEpochs) { [peer] = epoch } });
            }
            catch (IOException)
            {
                // Do not refuse a peer because this disk is full. The epoch is saved with the next connection.
            }

            return true;
        }
    }

    /// <summary>Saves the agreement that this member confirms. Call this before reporting it to other members.</summary>
    /// <remarks>
    /// No voter is a member at this point. So a known epoch is from a lost folder that had founded an earlier agreement,
    /// and would make that voter's new folder look like an older copy.
    /// </remarks>
    public void Confirm(Genesis genesis) =>
        Change(members => members with { Genesis = genesis, PeerEpochs = new Dictionary<string, Epoch>() });

    /// <summary>Saves that the group is founded with this agreement, and that this member may vote.</summary>
    public void Found(Genesis genesis) => Change(members => members with
    {
        Genesis = genesis,
        Incarnation = genesis.Incarnation,
        FoundedAt = _time.GetUtcNow(),
        Admitted = true,
        Epoch = members.Epoch?.Next() ?? Epoch.First(),
    });

    /// <summary>Saves that this member is about to send its first answer that depends on its term or vote. From then on, a log without a term and a vote means that data was lost.</summary>
    public void BeginVote() => Change(members => members with { VoteBegun = true });

    /// <summary>Saves that this member is about to acknowledge its first log entry. From then on, an empty log means that data was lost.</summary>
    public void BeginLog() => Change(members => members with { LogBegun = true });

    /// <summary>Saves the incarnation of the group, if this member has none yet.</summary>
    public void Adopt(string incarnation)
    {
        if (Incarnation is null)
            Change(members => members with { Incarnation = incarnation });
    }

    /// <summary>Saves that a cluster uses this folder, if it was restored or recovered.</summary>
    public void MarkServed()
    {
        try
        {
            if (_members is { HasServed: false } and ({ Base: > 0 } or { RecoveredAt: > 0 }))
                Change(members => members with { HasServed = true });
        }
        catch (IOException)
        {
            // The disk is full. The next call saves it.
        }
    }

    /// <summary>Saves that the group's files need software that speaks a cluster version.</summary>
    public void RaiseVersion(int version)
    {
        if (_members.Version < version)
            Change(members => members with { Version = version });
    }

    public void Dispose() => _lock.Dispose();

    private void Change(Func<MembersFile, MembersFile> change)
    {
        lock (_changing)
        {
            var changed = change(_members);
            changed.Write(_membersPath);
            _members = changed;
        }
    }

    private static string MembersPath(string path) => System.IO.Path.Combine(path, "members");

    /// <summary>Returns the folder that contains the folders of all groups.</summary>
    public static string GroupsIn(string dataDirectory) => System.IO.Path.Combine(dataDirectory, "groups");

    /// <summary>Returns the log ids of all groups in a data folder, including groups whose folder was moved to quarantine. Null if the id of a group cannot be read.</summary>
    public static IReadOnlySet<long>? FindLogIds(string dataDirectory)
    {
        try
        {
            // The log of a group must stay if its folder cannot be read at the moment.
            var search = new EnumerationOptions { RecurseSubdirectories = true, MaxRecursionDepth = 2, IgnoreInaccessible = false };
            var files = Directory.EnumerateFiles(GroupsIn(dataDirectory), "members", search);

            // A restore may have moved a folder of format 1 aside. It has no part in this log.
            return files.Where(path => !Format1Guard.IsFormat1(System.IO.Path.GetDirectoryName(path)!))
                .Select(path => MembersFile.Read(path)!.LogId).ToHashSet();
        }
        catch (Exception e) when (e is RaftStorageException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    /// <summary>True if a member has a folder for a group.</summary>
    public static bool Exists(string dataDirectory, string group) => Directory.Exists(PathOf(dataDirectory, group));

    /// <summary>True if a member's folder has the data of a group, so that the member can take part without asking others. Also true if the folder is damaged.</summary>
    public static bool HasData(string dataDirectory, string group)
    {
        try
        {
            return MembersFile.Read(MembersPath(PathOf(dataDirectory, group)))?.Admitted == true;
        }
        catch (RaftStorageException)
        {
            return true;
        }
    }

    /// <summary>Returns this member's folder for a group if the member has never taken part in it. Null if the member has taken part, or has no readable folder.</summary>
    public static FoundingMember? FindFounder(string dataDirectory, string group) =>
        TryReadMembers(dataDirectory, group) is { IsNew: true } members ? new FoundingMember(members.Member, members.Folder) : null;

    /// <summary>True if a group was recovered from this folder. False if the folder is missing or cannot be read.</summary>
    public static bool WasRecovered(string dataDirectory, string group)
    {
        try
        {
            return MembersFile.Read(MembersPath(PathOf(dataDirectory, group)))?.RecoveredAt > 0;
        }
        catch (Exception error) when (error is RaftStorageException or IOException or UnauthorizedAccessException)
        {
            return false;
        }
    }

    /// <summary>Returns the status of a folder that was created from a backup. Null for any other folder, and for one that is missing or cannot be read.</summary>
    public static MembersFile? FindRestored(string dataDirectory, string group) =>
        TryReadMembers(dataDirectory, group) is { Base: > 0 } members ? members : null;

    /// <summary>Returns the status of a folder whose member may vote. Null for any other folder, and for a missing or unreadable one.</summary>
    public static MembersFile? FindAdmitted(string dataDirectory, string group) =>
        TryReadMembers(dataDirectory, group) is { Admitted: true } members ? members : null;

    private static MembersFile? TryReadMembers(string dataDirectory, string group)
    {
        try
        {
            return MembersFile.Read(MembersPath(PathOf(dataDirectory, group)));
        }
        catch (RaftStorageException)
        {
            return null;
        }
    }

    /// <summary>Deletes a group's folder. The group must be closed. If the process ends meanwhile, either the whole folder is still there, or <see cref="DeleteRemoved"/> deletes the rest.</summary>
    public static void Remove(string dataDirectory, string group)
    {
        DeleteRemoved(dataDirectory);
        DurableFile.RenameFolder(PathOf(dataDirectory, group), System.IO.Path.Combine(GroupsIn(dataDirectory), PathNames.RemovedMark + group));
        DeleteRemoved(dataDirectory);
    }

    /// <summary>Deletes the rest of the folders of groups that were removed.</summary>
    public static void DeleteRemoved(string dataDirectory)
    {
        foreach (var removed in Directory.EnumerateDirectories(GroupsIn(dataDirectory), PathNames.RemovedMark + "*").ToList())
            HeldFiles.DeleteFolder(removed);
    }

    /// <summary>Returns the path of a group's folder.</summary>
    /// <exception cref="ArgumentException">A group cannot have this name.</exception>
    public static string PathOf(string dataDirectory, string group) => System.IO.Path.Combine(GroupsIn(dataDirectory), PathNames.RequireGroup(group));

    /// <summary>Locks a group's folder against other processes until the result is disposed.</summary>
    /// <exception cref="RaftStorageException">The folder is in use.</exception>
    public static FileStream TakeLock(string folder)
    {
        FolderCase.RequireExact(folder);
        var path = System.IO.Path.Combine(folder, "lock");
        try
        {
            return new FileStream(path, FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.None);
        }
        catch (IOException e)
        {
            throw new RaftStorageException(
                $"'{path}' cannot be locked: another process uses this data folder, or it is not writable. "
                + $"Stop the silo before the tool uses its folder, and give every silo a folder of its own. ({e.Message})", e);
        }
    }

    /// <summary>
    /// Returns the first voters with their addresses. The folder of a restored or recovered group contains no addresses; they come from the settings. The settings of a member that joins a group do not list
    /// the member itself.
    /// </summary>
    private static IEnumerable<RaftPeer> PeersIn(MembersFile members, RaftGroupOptions group, RaftNodeOptions node)
    {
        for (var i = 0; i < members.Voters.Count; i++)
        {
            var id = members.Voters[i];
            yield return group.Voters.Append(node.Local).FirstOrDefault(voter => voter.Id == id) ?? (members.Addresses is { } addresses && addresses.Count == members.Voters.Count
                ? new RaftPeer(id, node.ParseEndPoint(addresses[i]))
                : throw new RaftStorageException($"The address of voter '{id}', one of the group's first voters, is unknown. Add this voter to {nameof(RaftGroupOptions.Voters)} again."));
        }
    }

    /// <summary>True if a group's folder contains no data, except in quarantine.</summary>
    private static bool IsEmpty(string path) => Directory.EnumerateDirectories(path).All(Quarantine.IsQuarantine);

    private static void RequireEmpty(string path)
    {
        if (!IsEmpty(path))
        {
            throw RaftStorageException.Damage(
                DamageCode.MembersMissing, $"'{path}' contains data, but the file 'members', which names the owner, is missing.");
        }
    }

    /// <summary>
    /// Refuses new voters in the settings after this member has confirmed an agreement. The other voters may have founded the group with this confirmation already, and another
    /// list could found a second group.
    /// </summary>
    private static void RequireUnconfirmed(string path, MembersFile members, IReadOnlyList<string> voters)
    {
        if (members.Genesis is null)
            return;
        throw new RaftStorageException(
            $"This member has agreed to found group '{members.Group}' with the voters {string.Join(", ", members.Voters)}, but its settings now list {string.Join(", ", voters)}. "
            + $"If those voters run the group, restore the old list. If the group was never founded, delete '{path}' on each of them, and start them with the new list.");
    }

    private static void RequireSame(string path, string what, string found, string expected)
    {
        if (found != expected)
        {
            throw new RaftStorageException(
                $"'{path}' belongs to {what} '{found}'; this member is configured for '{expected}'. Correct the configuration, or choose another folder.");
        }
    }
}

/// <summary>
/// Moves damaged files of a group's folder to <c>quarantine-&lt;UTC time&gt;/</c>, and writes the reason into the same folder. Nothing is deleted. If the process ends before all
/// files are moved, the remaining files are found to be damaged at the next start, and are moved then.
/// </summary>
internal static class Quarantine
{
    /// <summary>While files are moved back, this file in the group's folder contains the name of their quarantine folder.</summary>
    public const string UndoMarkName = "undo";

    public const string ReasonName = "reason.txt";
    private const string Prefix = "quarantine-";
    private const string LockName = "lock";

    public static bool IsQuarantine(string path) => Path.GetFileName(path).StartsWith(Prefix, StringComparison.Ordinal);

    /// <summary>Moves all files of a group's folder to quarantine. The caller must have locked the folder.</summary>
    /// <returns>The path of the quarantine folder.</returns>
    public static string MoveAll(string folder, QuarantineReason reason, DateTimeOffset now) =>
        Move(folder, [.. Directory.EnumerateFileSystemEntries(folder).Where(path => !IsQuarantine(path) && Path.GetFileName(path) != LockName)], reason, now);

    /// <summary>Moves some files or folders of a group's folder to quarantine.</summary>
    /// <returns>The path of the quarantine folder.</returns>
    public static string Move(string folder, IReadOnlyList<string> paths, QuarantineReason reason, DateTimeOffset now)
    {
        var target = Path.Combine(folder, Prefix + now.UtcDateTime.ToString("yyyyMMdd'T'HHmmssfff'Z'", CultureInfo.InvariantCulture));
        while (Directory.Exists(target))
            target += "-again";
        PrivateFile.CreateFolder(target);
        DurableFile.WriteText(Path.Combine(target, ReasonName), reason.Format());
        foreach (var path in paths)
            Renames.Move(path, Path.Combine(target, Path.GetFileName(path)));
        DurableFile.SyncFolder(target);
        DurableFile.SyncFolder(folder);
        return target;
    }

    /// <summary>Returns the reasons of all quarantine folders that still exist.</summary>
    public static IEnumerable<string> ReadReasons(string folder) =>
        Directory.EnumerateDirectories(folder).Where(IsQuarantine).Select(path => Path.Combine(path, ReasonName)).Where(File.Exists)
            .Select(path => QuarantineReason.Read(path).Text);

    /// <summary>Returns the reason of the last quarantine folder; null if there is none.</summary>
    public static string? ReadReason(string folder)
    {
        var last = Directory.EnumerateDirectories(folder).Where(IsQuarantine).Max(StringComparer.Ordinal);
        if (last is null)
            return null;
        var reason = Path.Combine(last, ReasonName);
        return File.Exists(reason) ? QuarantineReason.Read(reason).Text : $"see '{last}'";
    }

    /// <summary>Refuses to open a folder that has only a part of its files.</summary>
    /// <exception cref="RaftStorageException">An undo was interrupted.</exception>
    public static void RequireNoInterruptedUndo(string folder)
    {
        if (File.Exists(Path.Combine(folder, UndoMarkName)))
            throw new RaftStorageException($"'orleans-replication quarantine undo' was interrupted in '{folder}'. Run it again.");
    }
}
