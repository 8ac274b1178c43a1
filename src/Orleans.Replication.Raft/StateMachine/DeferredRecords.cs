using System.Buffers;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.StateMachine;

/// <summary>
/// The records of the current log entry that do not fit into memory. A small entry can contain differences for gigabytes
/// of records. Each record is kept as a list of parts of its stored value and of the entry, and is built when it is needed.
/// </summary>
/// <remarks>The store must not change, and the entry's memory must stay valid, until <see cref="Clear"/>.</remarks>
internal sealed class DeferredRecords(StateStore store)
{
    /// <summary>A range of <paramref name="Added"/>. If that is null, a range of the stored value.</summary>
    private readonly record struct Part(ReadOnlyMemory<byte>? Added, int Start, int Length);

    private sealed record Record(long Version, List<Part> Parts, UInt128 Hash);

    private readonly Dictionary<byte[], Record> _records = new(ByteKeyComparer.Instance);

    /// <summary>The keys of the records, in no particular order.</summary>
    public IReadOnlyCollection<byte[]> Keys => _records.Keys;

    /// <summary>The sum of the records' hashes (<see cref="DigestHistory.HashOf"/>).</summary>
    public UInt128 Hash => _records.Values.Aggregate(UInt128.Zero, (sum, record) => sum + record.Hash);

    /// <summary>Adds a difference to a record that is stored or deferred.</summary>
    /// <param name="key">The full key of the record.</param>
    /// <param name="difference">The difference.</param>
    /// <param name="before">The length of the value before the difference.</param>
    /// <param name="after">The record after the difference. It is not kept.</param>
    public void Add(byte[] key, in EffectChange difference, int before, StoredValue after)
    {
        var parts = _records.GetValueOrDefault(key)?.Parts ?? [new Part(null, 0, before)];
        _records[key] = new Record(
            StateRecordFormat.VersionOf(after),
            [
                .. Slice(parts, 0, (int)difference.Start),
                new Part(difference.Bytes, 0, difference.Bytes.Length),
                .. Slice(parts, before - (int)difference.End, before),
            ],
            DigestHistory.HashOf(key, after));
    }

    /// <summary>Builds a record. Returns null if the record is not deferred.</summary>
    public StoredValue? Build(byte[] key)
    {
        if (_records.Count == 0 || !_records.TryGetValue(key, out var record))
            return null;
        var stored = store.Get(key) is { } found ? StateRecordFormat.ValueOf(found) : default;
        var encoded = StateRecordFormat.Allocate(record.Version, record.Parts.Sum(part => part.Length), out var rest);
        foreach (var (added, start, length) in record.Parts)
        {
            (added is { } bytes ? new ReadOnlySequence<byte>(bytes) : stored).Slice(start, length).CopyTo(rest);
            rest = rest[length..];
        }

        return encoded;
    }

    /// <summary>Removes a record, because the entry has replaced or deleted it.</summary>
    public void Remove(byte[] key)
    {
        if (_records.Count > 0)
            _records.Remove(key);
    }

    /// <summary>Removes all records.</summary>
    public void Clear() => _records.Clear();

    private static IEnumerable<Part> Slice(List<Part> parts, int start, int end)
    {
        var position = 0;
        foreach (var part in parts)
        {
            var (from, to) = (Math.Max(start - position, 0), Math.Min(end - position, part.Length));
            if (from < to)
                yield return part with { Start = part.Start + from, Length = to - from };
            position += part.Length;
        }
    }
}
