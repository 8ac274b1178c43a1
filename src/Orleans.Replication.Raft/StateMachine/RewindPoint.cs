using RocksDbSharp;

namespace Orleans.Replication.Raft.StateMachine;

/// <summary>
/// The state at one log entry, which can be copied to a folder later. Marking it needs no disk. The copy is a checkpoint
/// of a later state, in which the keys that have changed since then get their earlier values again. These keys are kept
/// in memory, so copy soon.
/// </summary>
/// <param name="store">Reports its changes to <see cref="Note"/>.</param>
/// <param name="database">Contains all entries up to <paramref name="position"/>, and no other. This object releases it.</param>
/// <param name="position">The last log entry of the state.</param>
internal sealed class RewindPoint(StateStore store, Database database, AppliedPosition position) : IDisposable
{
    private const int MaxBatchBytes = 1 << 20;

    private readonly DatabaseSnapshot _snapshot = database.CreateSnapshot();
    private readonly HashSet<byte[]> _changed = new([StateKeys.Position.ToArray(), StateKeys.Digest.ToArray()], ByteKeyComparer.Instance);
    private bool _isDisposed;

    public AppliedPosition Position => position;

    /// <summary>The hash of all changes up to the <see cref="Position"/>.</summary>
    public StateDigest Digest { get; } = store.Digests.Current;

    /// <summary>Called under the store's lock, before the changes reach the database.</summary>
    public void Note(IEnumerable<byte[]> keys) => _changed.UnionWith(keys);

    /// <summary>Copies the state to a new folder, once. Blocks. Entries can be applied in the meantime.</summary>
    /// <exception cref="IOException">The disk is full or cannot be written. The state itself did not change.</exception>
    public void CopyTo(string folder)
    {
        store.RequireRoom();
        database.Checkpoint(folder);
        store.Forget(this);

        // The copy shares its files with the state. Merging them would need the space of the whole state again.
        var copy = Database.Open(folder, mayCompact: false);
        try
        {
            Rewind(copy);
            copy.Flush();
        }
        finally
        {
            copy.Release();
        }
    }

    public void Dispose()
    {
        if (Interlocked.Exchange(ref _isDisposed, true))
            return;
        store.Forget(this);
        _changed.Clear();
        _changed.TrimExcess();
        _snapshot.Dispose();
        database.Release();
    }

    private void Rewind(Database copy)
    {
        using var batch = new WriteBatch();
        var bytes = 0L;
        foreach (var key in _changed)
        {
            var value = database.Get(key, _snapshot);
            if (value is null)
                batch.Delete(key.AsSpan());
            else
                batch.Put(key.AsSpan(), value.AsSpan());
            bytes += key.Length + (value?.Length ?? 0);
            if (bytes < MaxBatchBytes)
                continue;
            copy.Write(batch);
            batch.Clear();
            bytes = 0;
        }

        copy.Write(batch);
    }
}
