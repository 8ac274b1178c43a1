using Orleans.Replication.Raft.Model;
using RocksDbSharp;

namespace Orleans.Replication.Raft.StateMachine;

/// <summary>
/// The results of commands in <see cref="PendingChanges"/>. Most results are deleted a few entries later. Such a result is
/// forgotten at once, and never reaches the database. Results would be two thirds of the changes of small writes. Thread-safe.
/// </summary>
internal sealed class PendingResults
{
    private readonly Lock _gate = new();
    private readonly Dictionary<(ulong Session, ulong Sequence), StoredValue?> _waiting = [];

    /// <summary>The results that the database may have.</summary>
    private readonly HashSet<(ulong Session, ulong Sequence)> _stored = [];

    /// <summary>The number of waiting changes.</summary>
    public int Count => _waiting.Count;

    /// <summary>The size of the waiting values, in bytes.</summary>
    public long Bytes { get; private set; }

    /// <inheritdoc cref="PendingChanges.Load"/>
    public void Load(Database database)
    {
        lock (_gate)
        {
            _stored.Clear();
            _stored.UnionWith(database.Scan(StateKeys.Results.ToArray()).Select(entry => IdOf(entry.Key)));
        }
    }

    /// <inheritdoc cref="PendingChanges.TryGet"/>
    public bool TryGet(ReadOnlySpan<byte> key, out StoredValue? value)
    {
        lock (_gate)
            return _waiting.TryGetValue(IdOf(key), out value);
    }

    /// <summary>Adds a change. A null value is a deletion.</summary>
    public void Set(byte[] key, StoredValue? value)
    {
        var id = IdOf(key);
        lock (_gate)
        {
            _waiting.Remove(id, out var before);
            Bytes += (value?.Length ?? 0) - (before?.Length ?? 0);
            if (value is not null || _stored.Contains(id))
                _waiting.Add(id, value);
        }
    }

    /// <inheritdoc cref="PendingChanges.CopyTo"/>
    public void CopyTo(WriteBatch batch)
    {
        lock (_gate)
        {
            foreach (var (id, value) in _waiting)
            {
                _stored.Add(id);
                batch.Set(StateKeys.Result(id.Session, id.Sequence), value);
            }
        }
    }

    /// <inheritdoc cref="PendingChanges.Clear"/>
    public void Clear()
    {
        lock (_gate)
        {
            foreach (var (id, value) in _waiting)
            {
                if (value is null)
                    _stored.Remove(id);
            }

            _waiting.Clear();
            Bytes = 0;
        }
    }

    private static (ulong Session, ulong Sequence) IdOf(ReadOnlySpan<byte> key) =>
        (StateKeys.SessionOf(key), StateKeys.SequenceOf(key));
}
