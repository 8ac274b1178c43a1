using System.Buffers;
using System.Collections.Concurrent;
using System.Runtime.InteropServices;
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

    /// <summary>Returns the changes of all keys in a range, in no particular order.</summary>
    public IEnumerable<KeyValuePair<byte[], StoredValue?>> Within(ReadOnlyMemory<byte> first, ReadOnlyMemory<byte> end) =>
        _changes.Where(change => change.Key.AsSpan().SequenceCompareTo(first.Span) >= 0 && change.Key.AsSpan().SequenceCompareTo(end.Span) < 0);

    /// <summary>Writes a value. Deletes the key if <paramref name="value"/> is null.</summary>
    public void Set(byte[] key, StoredValue? value)
    {
        ref var change = ref CollectionsMarshal.GetValueRefOrAddDefault(_changes, key, out var wasChanged);
        _undo.Add((key, wasChanged, change));
        change = value;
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
    /// <summary>The maximum number of waiting entries. Records that are in use stay in memory for that long.</summary>
    public const int MaxEntries = 2048;

    /// <summary>The maximum size of the waiting changes in bytes. The last entry may exceed it.</summary>
    public const int MaxBytes = 2 << 20;

    /// <summary>The approximate memory of a change, without its key and its value.</summary>
    private const int OverheadBytes = 128;

    private readonly ConcurrentDictionary<byte[], StoredValue?> _values = new(ByteKeyComparer.Instance);
    private readonly ConcurrentDictionary<byte[], StoredValue?>.AlternateLookup<ReadOnlySpan<byte>> _bySpan;

    /// <summary>The keys of <see cref="_values"/>. Its own enumeration passes all buckets, however few are in use.</summary>
    private readonly List<byte[]> _keys = [];
    private readonly PendingResults _results = new();
    private readonly HeapBudget.Share _share = HeapBudget.Buffers.Join();
    private int _entries;
    private long _bytes;

    public PendingChanges() => _bySpan = _values.GetAlternateLookup<ReadOnlySpan<byte>>();

    /// <summary>True if there are changes to write.</summary>
    public bool Any => _entries > 0;

    /// <summary>True if the changes should be written now.</summary>
    public bool IsFull => _entries >= MaxEntries || Bytes > Math.Min(MaxBytes, _share.Limit);

    private long Bytes => _bytes + _results.Bytes + ((long)_results.Count * OverheadBytes);

    /// <summary>Call this after the database was opened, and after each change of it that did not pass here.</summary>
    public void Load(Database database) => _results.Load(database);

    /// <summary>Finds the new value of a key. Returns false if the key was not changed. A null value is a deletion.</summary>
    public bool TryGet(ReadOnlySpan<byte> key, out StoredValue? value) =>
        StateKeys.IsResult(key) ? _results.TryGet(key, out value) : _bySpan.TryGetValue(key, out value);

    /// <summary>Adds the changes of an entry.</summary>
    /// <param name="lentBytes">The size of the entry, if values point into it. It counts instead of these values.</param>
    public void Add(Dictionary<byte[], StoredValue?> changes, int lentBytes = 0)
    {
        _entries++;
        _bytes += lentBytes;
        foreach (var (key, value) in changes)
        {
            if (StateKeys.IsResult(key))
            {
                _results.Set(key, value);
                continue;
            }

            if (_values.TryGetValue(key, out var before))
            {
                _bytes -= OwnBytes(before);
            }
            else
            {
                _bytes += key.Length + OverheadBytes;
                _keys.Add(key);
            }

            _bytes += OwnBytes(value);
            _values[key] = value;
        }

        _share.Set(Bytes);

        static long OwnBytes(StoredValue? value) => value is { IsBorrowed: false } ? value.Length : 0;
    }

    /// <summary>Copies all changes into a batch of the database. The changes can still be read here until <see cref="Clear"/>.</summary>
    public void CopyTo(WriteBatch batch)
    {
        // RocksDB inserts a key much faster if it is near the previous one.
        _keys.Sort(static (one, other) => one.AsSpan().SequenceCompareTo(other));
        foreach (var key in _keys)
            batch.Set(key, _values[key]);
        _results.CopyTo(batch);
    }

    /// <summary>Removes all changes, because they are in the database, or because the database was replaced.</summary>
    public void Clear()
    {
        // Remove the keys one by one: the dictionary's own Clear method would also release its memory, which is needed again.
        foreach (var key in _keys)
            _values.TryRemove(key, out _);
        _keys.Clear();
        _results.Clear();
        (_entries, _bytes) = (0, 0);
        _share.Set(0);
    }
}

internal static class WriteBatchExtensions
{
    /// <summary>Adds a change. A null value is a deletion.</summary>
    public static void Set(this WriteBatch batch, byte[] key, StoredValue? stored)
    {
        if (stored is null)
        {
            batch.Delete(key.AsSpan());
            return;
        }

        var value = stored.Bytes;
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
