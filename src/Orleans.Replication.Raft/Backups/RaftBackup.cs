using Orleans.Replication.Raft.Backups;

namespace Orleans.Replication.Raft;

/// <summary>Reads, verifies and restores backups. To create one, use <see cref="RaftGroup.BackupAsync(Stream, CancellationToken)"/>.</summary>
public static class RaftBackup
{
    /// <summary>Reads the description of a backup, without verifying the backup.</summary>
    /// <remarks>For the backup of a whole cluster, describes the group <c>default</c>.</remarks>
    /// <exception cref="RaftStorageException">The file is not a backup, has another version, or its header is damaged.</exception>
    public static async Task<RaftBackupInfo> ReadInfoAsync(string path, CancellationToken cancellationToken = default)
    {
        var archive = await BackupArchive.OpenAsync(path, cancellationToken).ConfigureAwait(false);
        var source = archive.OpenGroup(archive.Groups[0]);
        await using var closing = source.ConfigureAwait(false);
        using var reader = new BackupReader(source);
        return await reader.ReadHeaderAsync(cancellationToken).ConfigureAwait(false)
            ?? throw new RaftStorageException($"'{path}' cannot be read: {string.Join(' ', reader.Problems)}");
    }

    /// <summary>Verifies all checksums of a backup, and reads its whole state. Changes nothing.</summary>
    /// <param name="path">The path of the backup.</param>
    /// <param name="scratch">
    /// A folder in which the state is unpacked temporarily. It needs as much space as the largest group. Null uses the
    /// system's temporary folder.
    /// </param>
    /// <param name="cancellationToken">Cancels the verification.</param>
    /// <exception cref="RaftStorageException">The file does not exist, cannot be opened, or is from a newer release.</exception>
    public static Task<RaftVerification> VerifyAsync(
        string path, string? scratch = null, CancellationToken cancellationToken = default) =>
        BackupFile.VerifyAsync(path, scratch, inspect: null, cancellationToken);

    /// <summary>
    /// Restores a group from a backup on one member, which must be stopped. The group starts with the state of the backup, the given voters, and a new incarnation, so members of
    /// the former group cannot connect to it. Records that describe the former cluster are not restored (<see cref="RaftBackupInfo.ClusterTables"/>). Before any voter starts,
    /// restore the same backup with the same list of voters on every voter. New versions are above all that the source has
    /// issued. Of the backup of a whole cluster, this restores only the group <c>default</c>.
    /// </summary>
    /// <param name="path">The path of the backup. The backup is verified first.</param>
    /// <param name="options">The settings of the restored group.</param>
    /// <param name="cancellationToken">Cancels the restore. Then nothing was changed.</param>
    /// <returns>A description of the restored group.</returns>
    /// <exception cref="RaftStorageException">
    /// The backup is damaged, the folder is in use, or it holds data and <see cref="RaftRestoreOptions.ReplaceExisting"/> is not set. Nothing was changed.
    /// </exception>
    /// <exception cref="ArgumentException">An option is invalid. The message contains the valid values.</exception>
    public static Task<RaftRestoreResult> RestoreAsync(string path, RaftRestoreOptions options, CancellationToken cancellationToken = default) =>
        new GroupRestore(path, options).RunAsync(cancellationToken);
}

/// <summary>The description of a backup, from its header.</summary>
public sealed record RaftBackupInfo
{
    /// <summary>The version of the backup's format.</summary>
    public required int FormatVersion { get; init; }

    /// <summary>The name of the cluster.</summary>
    public required string Cluster { get; init; }

    /// <summary>The name of the group.</summary>
    public required string Group { get; init; }

    /// <summary>The incarnation of the group.</summary>
    public string Incarnation { get; init; } = string.Empty;

    /// <summary>The id of the member that created the backup.</summary>
    public required string Member { get; init; }

    /// <summary>The ids of the voters when the backup was created, sorted.</summary>
    public required IReadOnlyList<string> Voters { get; init; }

    /// <summary>The last log entry in the backup. The backup contains exactly the changes up to this entry.</summary>
    public required long Index { get; init; }

    /// <summary>The term of the last log entry.</summary>
    public required long Term { get; init; }

    /// <summary>The number of commands in the backup. This is also the <see cref="CommandContext.Index"/> of the last command.</summary>
    public required long Commands { get; init; }

    /// <summary>The group's time at the last command.</summary>
    public required DateTimeOffset LastCommand { get; init; }

    /// <summary>The tables that describe the running cluster (<see cref="IReplicatedTable.DescribesCluster"/>). Their records are not restored.</summary>
    public IReadOnlyList<string> ClusterTables { get; init; } = [];

    /// <summary>The time when the backup was created, by the member's clock.</summary>
    public required DateTimeOffset Created { get; init; }
}

/// <summary>The settings for restoring a group on one member.</summary>
public sealed class RaftRestoreOptions
{
    /// <summary>The member's data folder (<see cref="RaftNodeOptions.DataDirectory"/>). Created if it does not exist.</summary>
    public required string DataDirectory { get; init; }

    /// <summary>This member's id.</summary>
    public required string Member { get; init; }

    /// <summary>The ids of the voters of the restored group, including this member: 1, 3 or 5. Must be the same on every member.</summary>
    public required IReadOnlyList<string> Voters { get; init; }

    /// <summary>The name of the cluster; null for the cluster in the backup.</summary>
    public string? Cluster { get; init; }

    /// <summary>
    /// The name of the new incarnation: 1 to 64 letters, digits and '-'. Must be the same on every member. Null calculates the name from the backup and the voters, so all members
    /// get the same name. Set a new name to restore the same backup for the same voters again.
    /// </summary>
    public string? Incarnation { get; init; }

    /// <summary>If the group's folder contains data: true moves the folder aside, false refuses the restore. Nothing is deleted.</summary>
    public bool ReplaceExisting { get; init; }
}

/// <summary>The result of a restore.</summary>
/// <param name="Backup">The description of the backup.</param>
/// <param name="Folder">The group's folder.</param>
/// <param name="Incarnation">The group's new incarnation. Check that it is the same on every member.</param>
/// <param name="MovedTo">The new path of the old folder; null if there was none.</param>
public sealed record RaftRestoreResult(RaftBackupInfo Backup, string Folder, string Incarnation, string? MovedTo);
