using Orleans.Replication.Raft;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Testing.States;

/// <summary>The records of a table in memory, with the changes of the current command. Not thread-safe.</summary>
internal sealed class MemoryTable(IReplicatedTable table) : IStateTransaction
{
    private readonly SortedSet<byte[]> _keys = new(ByteKeyComparer.Instance);
    private readonly Dictionary<byte[], StateRecord> _records = new(ByteKeyComparer.Instance);

    /// <summary>The changed records before the command; version 0 for a new one.</summary>
    private readonly Dictionary<byte[], StateRecord> _before = new(ByteKeyComparer.Instance);

    public IReplicatedTable Table => table;

    /// <summary>The index of the current command.</summary>
    public long Index { get; set; }

    /// <summary>The bytes that the current command has added.</summary>
    public long Growth => _before.Sum(change => Math.Max(0L, Get(change.Key).Value.Length - change.Value.Value.Length));

    /// <summary>Returns version 0 for a record that does not exist.</summary>
    public StateRecord Get(ReadOnlySpan<byte> key) => _records.GetValueOrDefault(key.ToArray());

    public bool TryGet(ReadOnlySpan<byte> key, out StateRecord record) => (record = Get(key)).Version != 0;

    public void Put(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value) => Change(key.ToArray(), new(value.ToArray(), Index));

    public void Delete(ReadOnlySpan<byte> key) => Change(key.ToArray(), default);

    public IEnumerable<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> Scan(ReadOnlyMemory<byte> prefix) =>
        ScanRange(prefix, null).TakeWhile(row => row.Key.Span.StartsWith(prefix.Span));

    /// <remarks>Each key is searched anew, because a command may delete the records of its scan.</remarks>
    public IEnumerable<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> ScanRange(ReadOnlyMemory<byte> first, ReadOnlyMemory<byte>? end)
    {
        for (var key = FindFrom(first.ToArray()); key is not null; key = FindFrom([.. key, 0]))
        {
            if (end is { } bound && key.AsSpan().SequenceCompareTo(bound.Span) >= 0)
                break;
            yield return new(key, _records[key]);
        }
    }

    /// <summary>Keeps the changes, and reports them to the table.</summary>
    public void Commit(DateTimeOffset time, ReadOnlyMemory<byte> note)
    {
        foreach (var (key, before) in _before)
        {
            if (Get(key) is var record && record.Version == before.Version)
                continue;
            table.Changed(new RecordChange
            {
                Key = key,
                Value = record.Version == 0 ? null : record.Pieces,
                Version = Index,
                PreviousVersion = before.Version,
                Timestamp = time,
                Note = note,
            });
        }

        _before.Clear();
    }

    /// <summary>Drops the changes that were not committed.</summary>
    public void Undo()
    {
        foreach (var (key, before) in _before)
            Store(key, before);
        _before.Clear();
    }

    private byte[]? FindFrom(byte[] first) =>
        _keys.Max is { } last && first.AsSpan().SequenceCompareTo(last) <= 0 ? _keys.GetViewBetween(first, last).Min : null;

    private void Change(byte[] key, StateRecord record)
    {
        _before.TryAdd(key, Get(key));
        Store(key, record);
    }

    private void Store(byte[] key, StateRecord record)
    {
        if (record.Version == 0)
        {
            _keys.Remove(key);
            _records.Remove(key);
        }
        else
        {
            _keys.Add(key);
            _records[key] = record;
        }
    }
}
