using Orleans.Replication.Raft;

namespace Orleans.Replication;

/// <summary>Takes backups of the whole cluster. A singleton service of each silo with a replica.</summary>
/// <remarks>
/// A backup has all groups and shards at one consistent cut: if it contains a write, it contains every write that was
/// acknowledged before that one began. So an Orleans transaction is whole. New writes wait for a moment while the cut is
/// made. Backups may run at the same time, on any silos.
/// </remarks>
public interface IClusterBackup
{
    /// <summary>Writes a backup with all writes that were acknowledged before the call. Does not verify it.</summary>
    /// <param name="destination">Is written from start to end without seeking, and is not closed.</param>
    /// <param name="cancellationToken">Cancels the backup.</param>
    /// <returns>The description of the backup. After an exception, the bytes written so far are not a usable backup.</returns>
    /// <exception cref="ReplicationUnavailableException">
    /// A group or a silo was not available, or the cluster version is below 3. The message has the reason.
    /// </exception>
    /// <exception cref="IOException">The destination cannot be written, or this silo cannot read its copy of a state.</exception>
    Task<ClusterBackupInfo> WriteAsync(Stream destination, CancellationToken cancellationToken = default);

    /// <summary>Writes a backup to a new file on this machine. The file gets its name when it is on disk and verified.</summary>
    /// <param name="path">The file. The verification needs the space of the largest group beside it.</param>
    /// <param name="cancellationToken">Cancels the backup.</param>
    /// <returns>The description of the backup.</returns>
    /// <exception cref="ReplicationUnavailableException">See <see cref="WriteAsync(Stream, CancellationToken)"/>.</exception>
    /// <exception cref="IOException">The file exists already, cannot be written, or was damaged and is deleted.</exception>
    Task<ClusterBackupInfo> WriteAsync(string path, CancellationToken cancellationToken = default);
}
