using System.Globalization;
using Orleans.Replication.Cluster.Backups.Restores;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Backups;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Cli;

/// <summary>Leaves a verified copy of a backup in a data folder. The silo restores it at its next start. Can be repeated.</summary>
internal sealed class BackupDeposit(string path, string data)
{
    private readonly RestoreFiles _files = new(data);
    private readonly BackupNeeds _needs = new();

    /// <param name="replace">Whether existing data may be moved aside.</param>
    /// <param name="cancellationToken">Cancels the copying. Then nothing was changed.</param>
    /// <exception cref="RaftStorageException">The backup is damaged, or the folder has data or is in use.</exception>
    public async Task<DepositedBackup> RunAsync(bool replace, CancellationToken cancellationToken)
    {
        var backup = await GivenBackup.OpenAsync(path, cancellationToken).ConfigureAwait(false);
        DataFolderVersion.RequireKnown(data);
        RequireStopped();
        var present = DataFolder.OfCluster.Where(name => Path.Exists(Path.Combine(data, name))).ToList();
        if (present.Contains(DataFolder.Groups) && !replace)
        {
            throw new RaftStorageException(
                $"'{data}' contains data, and nothing was restored. Use an empty data folder, or allow this command to "
                + "move the data aside (--replace).");
        }

        PrivateFile.CreateDataFolder(data);
        GroupRestore.DeleteWorkFolders(data);
        var work = GroupRestore.CreateWorkFolder(data);
        try
        {
            var copy = await CopyAsync(work, cancellationToken).ConfigureAwait(false);
            RequireStopped();
            DurableFile.WriteText(_files.Unfinished, string.Empty);
            var aside = MoveAside(present);
            Renames.MoveFile(copy, _files.Backup, overwrite: true);
            DurableFile.SyncFolder(data);
            _files.Delete(_files.Unfinished);
            return new(_files.Backup, backup.Groups, backup.Manifest is null, aside, _needs.Moves);
        }
        finally
        {
            HeldFiles.DeleteFolder(work);
        }
    }

    private void RequireStopped()
    {
        StartLock.RequireFree(data);
        if (GroupFolder.Exists(data, ReplicationGroups.Default))
            GroupFolder.TakeLock(GroupFolder.PathOf(data, ReplicationGroups.Default)).Dispose();
    }

    private async Task<string> CopyAsync(string work, CancellationToken cancellationToken)
    {
        var copy = Path.Combine(work, "backup");
        using (var source = BackupFile.Open(path))
        using (var target = PrivateFile.Create(copy))
            await source.CopyToAsync(target, cancellationToken).ConfigureAwait(false);
        DurableFile.SyncFile(copy);
        var found = await _needs.VerifyAsync(copy, work, cancellationToken).ConfigureAwait(false);
        return found.IsWhole
            ? copy
            : throw new RaftStorageException($"The backup '{path}' is damaged, and nothing was restored from it: {string.Join(' ', found.Problems)}");
    }

    private string? MoveAside(List<string> names)
    {
        // A silo that has only waited for others leaves its id, and no data.
        if (names is [] or [DataFolder.NewDisk])
        {
            names.ForEach(name => HeldFiles.Delete(Path.Combine(data, name)));
            return null;
        }

        var time = TimeProvider.System.GetUtcNow().ToString("yyyyMMdd'T'HHmmssfff'Z'", CultureInfo.InvariantCulture);
        var aside = Path.Combine(data, $"before-{time}");
        PrivateFile.CreateFolder(aside);
        foreach (var name in names)
            Renames.Move(Path.Combine(data, name), Path.Combine(aside, name));
        DurableFile.SyncFolder(aside);
        return aside;
    }
}

/// <summary>The result of a <see cref="BackupDeposit"/>.</summary>
/// <param name="File">The copy in the data folder.</param>
/// <param name="Groups">The groups and shards in the backup.</param>
/// <param name="IsPartial">True if the backup has only the group <c>default</c>, and its cluster may have had more.</param>
/// <param name="MovedTo">The folder with the previous data; null if there was none.</param>
/// <param name="NeedsOldStore">See <see cref="BackupNeeds.Moves"/>.</param>
internal sealed record DepositedBackup(
    string File, IReadOnlyList<string> Groups, bool IsPartial, string? MovedTo, IReadOnlyList<string> NeedsOldStore);
