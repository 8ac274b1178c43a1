using DotNext.Threading;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.StateMachine;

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
