namespace Orleans.Replication;

/// <summary>
/// Stores scheduled backups and recovery points (<see cref="Configuration.RaftBackupOptions"/>).
/// Register one as a singleton service of each silo with
/// replicas. The packages <c>Orleans.Replication.S3</c> and <c>Orleans.Replication.AzureStorage</c> have one.
/// </summary>
/// <remarks>
/// A name is unique, and consists of ASCII letters, digits, <c>-</c>, <c>_</c> and <c>.</c>. Any exception fails the backup, and its
/// message is shown to operators. A method should throw when the storage stays silent. A silo makes one call at a time.
/// </remarks>
public interface IBackupStore
{
    /// <summary>
    /// The place of the backups, such as <c>s3://bucket/shop/</c>, without secrets. The cluster records it with each backup, and
    /// deletes a backup only while the store has the same location.
    /// </summary>
    string Location { get; }

    /// <summary>Stores a backup durably. It must have its name only when it is complete.</summary>
    /// <param name="source">The bytes, up to its end. It cannot seek, and has no known length. It throws if the backup fails.</param>
    Task WriteAsync(string name, Stream source, CancellationToken cancellationToken);

    /// <summary>Copies a stored backup into a stream. The call is cancelled early if only the start is needed.</summary>
    /// <remarks>Throws any exception if there is no such file. That is usual: a silo reads a name before it uses it.</remarks>
    Task ReadAsync(string name, Stream destination, CancellationToken cancellationToken);

    /// <summary>Deletes a backup, and all that an unfinished write with its name has left. Does nothing if there is neither.</summary>
    Task DeleteAsync(string name, CancellationToken cancellationToken);
}
