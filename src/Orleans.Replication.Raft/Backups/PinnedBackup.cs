using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Raft.Backups;

/// <summary>The backup of a replica whose state is fixed already. Seal it soon, then write it at any pace.</summary>
/// <param name="point">The state. This object owns it.</param>
/// <param name="info">The header.</param>
/// <param name="folder">A new path for the copy of the state.</param>
/// <param name="excerpt">Writes the entries of a recovery point.</param>
/// <param name="copies">Runs the seal.</param>
/// <param name="closing">Cancelled when the replica closes. After that, only a sealed backup can be written.</param>
internal sealed class PinnedBackup(
    RewindPoint point, RaftBackupInfo info, string folder, LogExcerpt excerpt, RunningCopies copies,
    CancellationToken closing) : IDisposable
{
    private Task<ClusterBackupGroup>? _sealing;
    private bool _isDisposed;

    /// <summary>The seal and the owner of this object use the copy. The last one to finish deletes it.</summary>
    private int _users = 2;

    /// <summary>True if the seal has taken log entries, and not the state.</summary>
    public bool HasEntries { get; private set; }

    /// <summary>Copies the state, and returns the description of what <see cref="WriteAsync"/> will write.</summary>
    /// <param name="since">For a recovery point: takes only the entries after this base, if the log still has them.</param>
    /// <exception cref="IOException">The disk is full or cannot be written, or the replica was closed.</exception>
    public Task<ClusterBackupGroup> SealAsync(PointBase? since = null) => _sealing ??= copies.RunAsync(() => Seal(since));

    /// <summary>Writes the backup, once. Then deletes the copy, because it keeps files that the state has replaced.</summary>
    /// <exception cref="IOException">The copy cannot be read, or the destination cannot be written.</exception>
    public async Task WriteAsync(Stream destination, CancellationToken cancellationToken)
    {
        var described = await SealAsync().ConfigureAwait(false);
        if (!Directory.Exists(folder) || BackupWriter.Measure(info, folder) != described.Bytes)
            throw Changed();
        using var writer = new BackupWriter(destination);
        await writer.WriteAsync(info, folder, cancellationToken).ConfigureAwait(false);
        if (writer.Bytes != described.Bytes)
            throw Changed();
        BackupCopies.Delete(folder);
    }

    /// <summary>Does not wait for a disk that hangs.</summary>
    public void Dispose()
    {
        if (_sealing is null)
            point.Dispose();
        else if (!Interlocked.Exchange(ref _isDisposed, true))
            ReleaseCopy();
    }

    private ClusterBackupGroup Seal(PointBase? since)
    {
        try
        {
            RequireOpen();
            HasEntries = since?.Incarnation == info.Incarnation && excerpt.TryWrite(folder, since, point);
            if (!HasEntries)
                point.CopyTo(folder);
            var bytes = BackupWriter.Measure(info, folder);
            RequireOpen();
            return ClusterBackupGroup.Of(info, bytes);
        }
        finally
        {
            point.Dispose();
            ReleaseCopy();
        }
    }

    private void ReleaseCopy()
    {
        if (Interlocked.Decrement(ref _users) == 0)
            BackupCopies.Delete(folder);
    }

    private void RequireOpen()
    {
        if (closing.IsCancellationRequested)
            throw new IOException($"The replica of group '{info.Group}' was closed or has moved during the backup.");
    }

    private IOException Changed() => new($"'{folder}' was deleted or changed during the backup.");
}
