using System.ComponentModel;
using DotNext.Threading;

namespace Orleans.Replication.Raft;

/// <summary>Notifies a caller when a record of this replica, or any record of a table, may have changed. Dispose it to stop watching.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public interface IRecordWatch : IDisposable
{
    /// <summary>
    /// Waits until the record may have changed since the watch was created, or since the last wait. Several changes may end only one wait. When the method returns, the change can
    /// be read. Not thread-safe.
    /// </summary>
    /// <exception cref="GroupUnavailableException">The replica went out of service or was stopped.</exception>
    /// <exception cref="OperationCanceledException">The caller cancelled.</exception>
    ValueTask WaitAsync(CancellationToken cancellationToken = default);
}

/// <inheritdoc cref="IRecordWatch"/>
internal sealed class RecordWatch(RecordWatches watches, byte[] key) : IRecordWatch
{
    private readonly AsyncAutoResetEvent _changed = new(initialState: false);

    /// <summary>The full key of the record, including the table's prefix. For a watch of a table, only the prefix.</summary>
    public byte[] Key => key;

    /// <summary>Reports that the record has changed, or that all watches have ended.</summary>
    public void Signal() => _changed.Set();

    public async ValueTask WaitAsync(CancellationToken cancellationToken)
    {
        watches.ThrowIfEnded();
        await _changed.WaitAsync(cancellationToken).ConfigureAwait(false);
        watches.ThrowIfEnded();
    }

    // The event is not disposed, because another thread may still signal it. It holds no resources.
    public void Dispose() => watches.Remove(this);
}
