using System.Text;
using Orleans.Replication.Cluster.Backups.Restores;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Backups;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Cli;

/// <summary>
/// Restores one voter's share of a backup file. The share depends only on the backup and the list of voters, so all voters
/// calculate the same plan. All checks run before the first change. An interrupted restore can be repeated.
/// </summary>
internal sealed class VotersRestore(BackupArchive backup, RaftRestoreOptions options, BackupNeeds needs)
{
    private readonly string _data = options.DataDirectory;
    private readonly RestoreFiles _files = new(options.DataDirectory);

    /// <param name="group">The only group to restore; null or empty for all.</param>
    /// <param name="cancellationToken">Cancels the restore.</param>
    /// <returns>The restored groups. <c>default</c> is the last one.</returns>
    /// <exception cref="ArgumentException">An option is invalid.</exception>
    /// <exception cref="RaftStorageException">The backup is damaged, or the data folder cannot be used.</exception>
    public async Task<List<RaftRestoreResult>> RunAsync(string? group, CancellationToken cancellationToken)
    {
        if (string.IsNullOrEmpty(group) && backup is { Manifest: { } manifest, Groups.Count: > 1 })
            return await RestoreAllAsync(manifest, cancellationToken).ConfigureAwait(false);
        var name = string.IsNullOrEmpty(group) ? backup.Groups[0] : group;
        var restore = new GroupRestore(backup.FilePath, options) { Unpack = UnpackAsync };
        var restored = await restore.RunAsync(cancellationToken).ConfigureAwait(false);

        // From cluster version 3, 'default' knows the other groups, and waits for them.
        if (name == ReplicationGroups.Default && restored.Backup.FormatVersion <= MembersFile.FormatVersion)
            PartialRestore.Mark(_data, restored.Incarnation);
        return [restored];

        async Task<BackupFile.Unpacked> UnpackAsync(string folder, CancellationToken stop)
        {
            var unpacked = await backup.UnpackAsync(name, folder, stop).ConfigureAwait(false);
            needs.Inspect(unpacked.Verification, folder);
            return unpacked;
        }
    }

    private async Task<List<RaftRestoreResult>> RestoreAllAsync(ClusterBackupInfo manifest, CancellationToken cancellationToken)
    {
        GroupRestore.Validate(options);
        DataFolderVersion.RequireKnown(_data);
        var plan = Plan(manifest);
        var restore = new ClusterRestore(backup, plan, _data, options.Member, options.Cluster);

        // A name from the operator does not identify the backup, so only the interrupted run can have left a folder with it.
        var isRepeated = File.Exists(_files.Unfinished) && await File.ReadAllTextAsync(_files.Unfinished, cancellationToken)
            .ConfigureAwait(false) == plan.ToString();
        var pending = backup.Groups.Where(group => !(isRepeated && restore.IsDone(group)) && !HasOwnRestore(group, manifest)).ToList();
        foreach (var group in pending)
            GroupRestore.RequireRoom(GroupFolder.PathOf(_data, group), plan.Incarnation, options.ReplaceExisting);
        PrivateFile.CreateDataFolder(_data);
        GroupRestore.DeleteWorkFolders(_data);
        if (await needs.VerifyAsync(backup.FilePath, _data, cancellationToken)
            .ConfigureAwait(false) is { IsWhole: false } found)
        {
            throw new RaftStorageException(
                $"The backup '{backup.FilePath}' is damaged, and nothing was restored from it: {string.Join(' ', found.Problems)}");
        }

        // The folders of shards that other voters get are moved aside too. Otherwise, the former groups could continue with them.
        DurableFile.WriteText(_files.Unfinished, plan.ToString());
        var moved = pending.ToDictionary(
            group => group, group => GroupRestore.MakeRoom(GroupFolder.PathOf(_data, group), plan.Incarnation, options.ReplaceExisting));

        // A repeated run has 'default' to report, even if all folders were complete.
        if (!pending.Contains(ReplicationGroups.Default))
            GroupFolder.Remove(_data, ReplicationGroups.Default);
        List<RaftRestoreResult> restored = [];
        foreach (var group in restore.Share.Intersect(pending).Except([ReplicationGroups.Default]).Append(ReplicationGroups.Default))
        {
            var one = await restore.RestoreAsync(group, cancellationToken).ConfigureAwait(false);
            restored.Add(one with { MovedTo = moved.GetValueOrDefault(group) });
        }

        _files.Delete(_files.Unfinished);
        return restored;
    }

    private RestorePlan Plan(ClusterBackupInfo manifest) => new()
    {
        Backup = manifest.Id,
        Incarnation = options.Incarnation ?? Incarnation.Of(Encoding.UTF8.GetBytes(manifest.Id), options.Voters),
        Voters = { options.Voters.Order(StringComparer.Ordinal) },
        Silos = { options.Voters.Order(StringComparer.Ordinal) },
        Sets = { manifest.Sets.Select(set => new PlannedSet { Name = set.Name, Count = set.Count, Replicas = set.Replicas }) },
    };

    /// <summary>True if a group or a set was just restored from a backup of its own, as scripts for earlier releases do. It stays.</summary>
    private bool HasOwnRestore(string group, ClusterBackupInfo manifest) => !options.ReplaceExisting && group != ReplicationGroups.Default
        && (GroupFolder.FindRestored(_data, group) is { IsUnopened: true, IsImplied: false }
            || manifest.Sets.Any(set => group.StartsWith($"{set.Name}.", StringComparison.Ordinal) && RestoredSet.Read(_data, set.Name) is not null));
}
