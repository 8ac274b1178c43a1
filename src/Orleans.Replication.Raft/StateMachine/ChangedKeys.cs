namespace Orleans.Replication.Raft.StateMachine;

/// <summary>
/// Collects the keys of the records that a replica changes or deletes, until they are taken. A key is collected before its
/// log entry counts as applied. The memory is limited: after too many keys, it only reports that any record may have changed.
/// </summary>
internal sealed class ChangedKeys : IDisposable
{
    /// <summary>The approximate memory for a key, without its bytes.</summary>
    private const int OverheadBytes = 64;

    private readonly Lock _lock = new();
    private readonly RecordWatches _watches;
    private readonly IReadOnlyList<byte[]> _prefixes;
    private HashSet<byte[]>? _keys = new(ByteKeyComparer.Instance);
    private long _bytes;

    /// <param name="watches">The watches of the replica.</param>
    /// <param name="prefixes">The starts of the keys to collect (<see cref="StateKeys.Record"/>).</param>
    public ChangedKeys(RecordWatches watches, IReadOnlyList<byte[]> prefixes)
    {
        (_watches, _prefixes) = (watches, prefixes);
        watches.Add(this);
    }

    public long MaxBytes { get; init; } = Math.Min(HeapBudget.HeapBytes / 64, 32 << 20);

    /// <summary>Called by the thread that applies entries, after the changes can be read.</summary>
    public void Add(IEnumerable<byte[]> keys)
    {
        lock (_lock)
        {
            foreach (var key in keys)
            {
                if (IsWanted(key) && _keys?.Add(key) == true && (_bytes += key.Length + OverheadBytes) > MaxBytes)
                    _keys = null;
            }
        }
    }

    /// <summary>Records that any record may have changed.</summary>
    public void AddAny()
    {
        lock (_lock)
            _keys = null;
    }

    /// <summary>Returns the keys since the last call, with the prefix of their table; null if any record may have changed.</summary>
    /// <exception cref="GroupUnavailableException">The replica was closed, so nothing is collected any more.</exception>
    public IReadOnlyCollection<byte[]>? Take()
    {
        _watches.ThrowIfEnded();
        lock (_lock)
        {
            var taken = _keys;
            (_keys, _bytes) = (new(ByteKeyComparer.Instance), 0);
            return taken;
        }
    }

    public void Dispose() => _watches.Remove(this);

    private bool IsWanted(byte[] key)
    {
        for (var i = 0; i < _prefixes.Count; i++)
        {
            if (key.AsSpan().StartsWith(_prefixes[i]))
                return true;
        }

        return false;
    }
}
