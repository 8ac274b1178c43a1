using System.Collections.Concurrent;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.StateMachine;

/// <summary>
/// The large records of a database that were read recently. Each read from RocksDB copies the whole record, even if the reader
/// only wants to know that its version has not changed. Thread-safe.
/// </summary>
internal sealed class LargeRecords
{
    public const int MinBytes = 8 << 10;

    private static readonly HeapBudget AllGroups = new(() => Math.Min(HeapBudget.HeapBytes / 32, 32 << 20));

    private readonly ConcurrentDictionary<byte[], Entry> _entries = new(ByteKeyComparer.Instance);
    private readonly ConcurrentDictionary<byte[], Entry>.AlternateLookup<ReadOnlySpan<byte>> _bySpan;
    private readonly HeapBudget.Share _share = AllGroups.Join();
    private readonly Lock _gate = new();
    private long _bytes;
    private long _writes;
    private bool _isSuspended;

    public LargeRecords() => _bySpan = _entries.GetAlternateLookup<ReadOnlySpan<byte>>();

    /// <summary>Changes with each write of the database. Read it before a record that may be passed to <see cref="Add"/>.</summary>
    public long Writes => Volatile.Read(ref _writes);

    public StoredValue? Find(ReadOnlySpan<byte> key)
    {
        if (Volatile.Read(ref _bytes) == 0 || !_bySpan.TryGetValue(key, out var entry))
            return null;
        entry.IsUsed = true;
        return entry.Value;
    }

    /// <summary>Keeps a record, unless the database was written since the record was read.</summary>
    public void Add(ReadOnlySpan<byte> key, StoredValue value, long writes)
    {
        lock (_gate)
        {
            if (writes == _writes && !_isSuspended && MakeRoom(value.Length) && _bySpan.TryAdd(key, new Entry(value)))
                Count(value.Length);
        }
    }

    /// <summary>Call this after a write of the database, and before readers can miss its changes in memory.</summary>
    public void Follow(PendingChanges written)
    {
        lock (_gate)
        {
            _writes++;
            if (_bytes == 0)
                return;
            foreach (var (key, entry) in _entries)
            {
                if (!written.TryGet(key, out var value))
                    continue;

                // Only a record that is read again and again is worth its memory.
                if (entry.IsUsed && value is { Length: >= MinBytes } && _share.HasRoomFor(value.Length - entry.Value.Length))
                {
                    _entries[key] = new Entry(value.IsBorrowed ? new(new(value.Whole())) : value);
                    Count(value.Length - entry.Value.Length);
                }
                else
                {
                    Remove(key, entry);
                }
            }
        }
    }

    /// <summary>Keeps no records until the result is disposed. Any other change of the database must be made in this time.</summary>
    public Suspension Suspend()
    {
        SetSuspended(true);
        return new(this);
    }

    private void SetSuspended(bool isSuspended)
    {
        lock (_gate)
        {
            (_writes, _isSuspended) = (_writes + 1, isSuspended);
            _entries.Clear();
            Count(-_bytes);
        }
    }

    /// <summary>Removes the records that were not used since the last call.</summary>
    private bool MakeRoom(long bytes)
    {
        if (_share.HasRoomFor(bytes))
            return true;
        foreach (var (key, entry) in _entries)
        {
            if (!entry.IsUsed)
                Remove(key, entry);
            entry.IsUsed = false;
        }

        return _share.HasRoomFor(bytes);
    }

    private void Remove(byte[] key, Entry entry)
    {
        _entries.TryRemove(key, out _);
        Count(-entry.Value.Length);
    }

    private void Count(long bytes) => Volatile.Write(ref _bytes, _share.Add(bytes));

    internal readonly struct Suspension(LargeRecords records) : IDisposable
    {
        public void Dispose() => records.SetSuspended(false);
    }

    private sealed class Entry(StoredValue value)
    {
        public StoredValue Value => value;

        /// <summary>Written without the lock. A lost update only keeps or removes the record too early.</summary>
        public bool IsUsed { get; set; }
    }
}
