using System.Buffers;
using System.Collections.Concurrent;
using Orleans.Replication.Raft.Model;
using RocksDbSharp;

namespace Orleans.Replication.Raft.StateMachine;

/// <summary>
/// The changes of one log entry. Later commands in the entry see them. They are written atomically, together with the applied position (SAFETY 5). The changes of a single rejected
/// command can be undone.
/// </summary>
internal sealed class StateBatch
{
    private readonly Dictionary<byte[], StoredValue?> _changes = new(ByteKeyComparer.Instance);
    private readonly Dictionary<byte[], StoredValue?>.AlternateLookup<ReadOnlySpan<byte>> _bySpan;
    private readonly List<(byte[] Key, bool WasChanged, StoredValue? Before)> _undo = [];

    public StateBatch() => _bySpan = _changes.GetAlternateLookup<ReadOnlySpan<byte>>();

    /// <summary>The changed keys, in no particular order.</summary>
    public Dictionary<byte[], StoredValue?>.KeyCollection Keys => _changes.Keys;

    /// <summary>The changes, one for each key, in no particular order. A null value is a deletion.</summary>
    public Dictionary<byte[], StoredValue?> Changes => _changes;

    /// <summary>Finds the change of a key. Returns false if the batch does not change the key. A null value is a deletion.</summary>
    public bool TryGet(ReadOnlySpan<byte> key, out StoredValue? value) => _bySpan.TryGetValue(key, out value);

    /// <summary>Returns the changes of all keys with a prefix, in no particular order.</summary>
    public IEnumerable<KeyValuePair<byte[], StoredValue?>> Below(ReadOnlyMemory<byte> prefix) =>
        _changes.Where(change => change.Key.AsSpan().StartsWith(prefix.Span));

    /// <summary>Returns the changes of all keys in a range, in no particular order.</summary>
    public IEnumerable<KeyValuePair<byte[], StoredValue?>> Within(ReadOnlyMemory<byte> first, ReadOnlyMemory<byte> end) =>
        _changes.Where(change => change.Key.AsSpan().SequenceCompareTo(first.Span) >= 0 && change.Key.AsSpan().SequenceCompareTo(end.Span) < 0);

    /// <summary>Writes a value. Deletes the key if <paramref name="value"/> is null.</summary>
    public void Set(byte[] key, StoredValue? value)
    {
        var wasChanged = _changes.TryGetValue(key, out var before);
        _undo.Add((key, wasChanged, before));
        _changes[key] = value;
    }

    /// <summary>Keeps the changes of the current command, and starts the next command.</summary>
    public void Accept() => _undo.Clear();

    /// <summary>Undoes the changes of the current command, and starts the next command.</summary>
    public void Undo()
    {
        for (var i = _undo.Count - 1; i >= 0; i--)
        {
            var (key, wasChanged, before) = _undo[i];
            if (wasChanged)
                _changes[key] = before;
            else
                _changes.Remove(key);
        }

        _undo.Clear();
    }

    /// <summary>Removes all changes.</summary>
    public void Clear()
    {
        _changes.Clear();
        _undo.Clear();
    }
}

/// <summary>
/// The changes of the last log entries that are not written to the database yet. Writing several entries at once saves work: a record that many entries change is written only
/// once. No data can be lost, because the Raft log contains everything that is not in the database's files yet.
/// </summary>
/// <remarks>Any thread can read a key. All other methods are not thread-safe.</remarks>
internal sealed class PendingChanges
{
    /// <summary>The maximum number of waiting entries. After a crash, these entries must be applied again.</summary>
    public const int MaxEntries = 256;

    /// <summary>The maximum size of the waiting changes in bytes. The last entry may exceed it.</summary>
    public const int MaxBytes = 2 << 20;

    /// <summary>The approximate memory of a change, without its key and its value.</summary>
    private const int OverheadBytes = 128;

    private readonly ConcurrentDictionary<byte[], StoredValue?> _values = new(ByteKeyComparer.Instance);
    private readonly ConcurrentDictionary<byte[], StoredValue?>.AlternateLookup<ReadOnlySpan<byte>> _bySpan;
    private readonly HeapBudget.Share _share = HeapBudget.Buffers.Join();
    private int _entries;
    private long _bytes;

    public PendingChanges() => _bySpan = _values.GetAlternateLookup<ReadOnlySpan<byte>>();

    /// <summary>True if there are changes to write.</summary>
    public bool Any => _entries > 0;

    /// <summary>True if the changes should be written now.</summary>
    public bool IsFull => _entries >= MaxEntries || _bytes > Math.Min(MaxBytes, _share.Limit);

    /// <summary>Finds the new value of a key. Returns false if the key was not changed. A null value is a deletion.</summary>
    public bool TryGet(ReadOnlySpan<byte> key, out StoredValue? value) => _bySpan.TryGetValue(key, out value);

    /// <summary>Adds the changes of an entry.</summary>
    public void Add(Dictionary<byte[], StoredValue?> changes)
    {
        _entries++;
        foreach (var (key, value) in changes)
        {
            if (_values.TryGetValue(key, out var before))
                _bytes -= before?.Length ?? 0;
            else
                _bytes += key.Length + OverheadBytes;
            _bytes += value?.Length ?? 0;
            _values[key] = value;
        }

        _share.Set(_bytes);
    }

    /// <summary>Copies all changes into a batch of the database. The changes can still be read here until <see cref="Clear"/>.</summary>
    public void CopyTo(WriteBatch batch, StoredResults results)
    {
        foreach (var (key, value) in _values)
        {
            if (!results.NeedsWrite(key, isDeletion: value is null))
                continue;
            if (value is null)
                batch.Delete(key.AsSpan());
            else
                Put(batch, key, value.Bytes);
        }
    }

    /// <summary>Removes all changes, because they are in the database, or because the database was replaced.</summary>
    public void Clear()
    {
        // Remove the keys one by one: the dictionary's own Clear method would also release its memory, which is needed again.
        foreach (var (key, _) in _values)
            _values.TryRemove(key, out _);
        (_entries, _bytes) = (0, 0);
        _share.Set(0);
    }

    private static void Put(WriteBatch batch, byte[] key, in ReadOnlySequence<byte> value)
    {
        if (value.IsSingleSegment)
        {
            batch.Put(key.AsSpan(), value.FirstSpan);
            return;
        }

        // A value with several parts must be copied here. Use a pooled buffer.
        var whole = ArrayPool<byte>.Shared.Rent((int)value.Length);
        value.CopyTo(whole);
        batch.Put(key.AsSpan(), whole.AsSpan(0, (int)value.Length));
        ArrayPool<byte>.Shared.Return(whole);
    }
}
