using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.StateMachine;

/// <summary>
/// The records and results in the leader's entries that are under way. Only later commands see them (SAFETY 25).
/// </summary>
/// <remarks>
/// Thread-safe. A change is forgotten only when the store has it. So a reader that asks here first, and then the store,
/// misses none.
/// </remarks>
internal sealed class UnappliedChanges
{
    private readonly Lock _gate = new();
    private readonly Dictionary<byte[], (StoredValue? Value, long Index)> _newest = new(ByteKeyComparer.Instance);
    private readonly Queue<(byte[] Key, long Index)> _inOrder = [];

    /// <summary>Adds a change of the newest entry. A null value is a deletion.</summary>
    public void Add(long index, byte[] key, StoredValue? value)
    {
        lock (_gate)
        {
            _newest[key] = (value, index);
            _inOrder.Enqueue((key, index));
        }
    }

    /// <summary>Call this when all entries up to this one are applied.</summary>
    public void ForgetThrough(long index)
    {
        lock (_gate)
        {
            for (; _inOrder.TryPeek(out var oldest) && oldest.Index <= index; _inOrder.Dequeue())
            {
                if (_newest[oldest.Key].Index == oldest.Index)
                    _newest.Remove(oldest.Key);
            }
        }
    }

    /// <inheritdoc cref="StateBatch.TryGet"/>
    public bool TryGet(ReadOnlySpan<byte> key, out StoredValue? value)
    {
        lock (_gate)
        {
            value = null;
            if (_newest.Count == 0 || !_newest.GetAlternateLookup<ReadOnlySpan<byte>>().TryGetValue(key, out var found))
                return false;
            value = found.Value;
            return true;
        }
    }

    /// <inheritdoc cref="StateBatch.Within"/>
    public List<KeyValuePair<byte[], StoredValue?>> Within(ReadOnlySpan<byte> first, ReadOnlySpan<byte> end)
    {
        List<KeyValuePair<byte[], StoredValue?>> found = [];
        lock (_gate)
        {
            foreach (var (key, change) in _newest)
            {
                if (first.SequenceCompareTo(key) <= 0 && end.SequenceCompareTo(key) > 0)
                    found.Add(new(key, change.Value));
            }
        }

        return found;
    }
}
