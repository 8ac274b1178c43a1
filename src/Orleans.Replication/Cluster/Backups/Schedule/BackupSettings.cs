using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Model;
using Orleans.Replication.Raft.Storage;
using Orleans.Runtime;

namespace Orleans.Replication.Cluster.Backups.Schedule;

/// <summary>The <see cref="RaftBackupOptions"/> of this silo, checked and resolved.</summary>
internal sealed class BackupSettings(IOptions<RaftReplicationOptions> options, IBackupStore? registered = null) : IConfigurationValidator
{
    public RaftBackupOptions Options => options.Value.Backups;

    public ScheduleRules Rules => field ??= new(Options);

    /// <summary>Null if this silo takes no recovery points.</summary>
    public PointRules? Points => field ??= PointRules.Of(Options);

    /// <summary>Null if this silo takes no backups.</summary>
    public IBackupStore? Store => field ??= registered
        ?? (Resolve(nameof(Options.Folder), Options.Folder) is { } folder ? new FolderBackupStore(folder, HasRoom) : null);

    public string ScratchFolder => Resolve(nameof(Options.ScratchFolder), Options.ScratchFolder) ?? options.Value.DataDirectory;

    /// <inheritdoc/>
    public void ValidateConfiguration()
    {
        if (Options is null)
            throw new ReplicationConfigurationException($"{nameof(RaftReplicationOptions)}.{nameof(RaftReplicationOptions.Backups)} is null.");
        _ = (Rules, Points, ScratchFolder);
        if (registered is not null && !string.IsNullOrWhiteSpace(Options.Folder))
            throw ScheduleRules.Invalid(nameof(Options.Folder), $"is set, but the backups go to {registered.Location}. Remove one of the two.");
        if (Store is null && (Points is not null || !string.IsNullOrWhiteSpace(Options.Schedule)))
        {
            throw ScheduleRules.Invalid(
                Points is null ? nameof(Options.Schedule) : nameof(Options.PointEvery),
                $"is set, but the backups have no place. Set {nameof(Options.Folder)}, or call AddRaftS3Backups() of "
                + "Orleans.Replication.S3 or AddRaftAzureBackups() of Orleans.Replication.AzureStorage.");
        }
    }

    /// <summary>
    /// True if a folder has room for more bytes, beside twice the reserve of the replicas. They may use the same disk, and a backup
    /// must not make them refuse writes.
    /// </summary>
    public bool HasRoom(string folder, long bytes)
    {
        try
        {
            var disk = new DriveInfo(folder);
            var reserve = options.Value.MinFreeDiskBytes ?? DiskSpace.DefaultReserve(disk.TotalSize);
            return disk.TotalSize == 0 || (disk.AvailableFreeSpace - bytes) / 2 >= reserve;
        }
        catch (Exception error) when (error is ArgumentException or IOException or UnauthorizedAccessException)
        {
            return true; // Not every network share reports its space.
        }
    }

    private static string? Resolve(string option, string? path)
    {
        try
        {
            return string.IsNullOrWhiteSpace(path) ? null : Path.TrimEndingDirectorySeparator(Path.GetFullPath(TypedPath.Resolve(path)));
        }
        catch (Exception error) when (error is FormatException or ArgumentException)
        {
            // The query of an address may be a signature.
            throw ScheduleRules.Invalid(option, $"is {SettingText.Show(path!.Split('?')[0])}. {error.Message}");
        }
    }
}
