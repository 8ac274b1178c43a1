using System.Buffers;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft;

/// <summary>Reads the records of one table. Keys are sorted by their bytes.</summary>
public interface IStateReader
{
    /// <summary>Finds a record.</summary>
    /// <param name="key">The record's key.</param>
    /// <param name="record">The record; <c>default</c> if it does not exist.</param>
    /// <returns>True if the record exists.</returns>
    bool TryGet(ReadOnlySpan<byte> key, out StateRecord record);

    /// <summary>Returns all records whose key starts with <paramref name="prefix"/>, sorted by key.</summary>
    /// <param name="prefix">The first bytes of the keys; empty for the whole table.</param>
    IEnumerable<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> Scan(ReadOnlyMemory<byte> prefix);

    /// <summary>Returns all records whose key is at least <paramref name="first"/> and less than <paramref name="end"/>, sorted by key. Reads nothing outside this range.</summary>
    /// <param name="first">The first key of the range, inclusive.</param>
    /// <param name="end">The end of the range, exclusive; null for the end of the table.</param>
    IEnumerable<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> ScanRange(ReadOnlyMemory<byte> first, ReadOnlyMemory<byte>? end);
}

/// <summary>A record of the replicated state.</summary>
public readonly record struct StateRecord
{
    private readonly StoredValue? _stored;
    private readonly ReadOnlyMemory<byte> _value;

    /// <summary>Creates a record with a value in one buffer.</summary>
    /// <param name="value">The record's value. Do not change these bytes later.</param>
    /// <param name="version">The <see cref="CommandContext.Index"/> of the command that wrote the record; at least 1.</param>
    public StateRecord(ReadOnlyMemory<byte> value, long version) => (_value, Version) = (value, version);

    internal StateRecord(StoredValue stored) => (_stored, Version) = (stored, StateRecordFormat.VersionOf(stored));

    /// <summary>The record's value, as one immutable buffer. A large value may be stored as a difference to another value; then the first call builds the buffer.</summary>
    public ReadOnlyMemory<byte> Value => _stored is null ? _value
        : _stored.IsBorrowed ? Pieces.First
        : StateRecordFormat.Decode(_stored.Whole()).Value;

    /// <summary>The record's value as a sequence of the buffers in which it is stored. Does not copy.</summary>
    public ReadOnlySequence<byte> Pieces => _stored is null ? new(_value) : StateRecordFormat.ValueOf(_stored);

    /// <summary>The <see cref="CommandContext.Index"/> of the command that wrote the record; at least 1.</summary>
    public long Version { get; }
}

/// <summary>The records of one table while a command runs. Reads return the command's own writes. All writes are stored atomically with the applied index (SAFETY 5), or none of them.</summary>
public interface IStateTransaction : IStateReader
{
    /// <summary>Writes a record. The record's new version is the index of the command. If a large record changes in one place only, the log contains only the difference.</summary>
    void Put(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value);

    /// <summary>Deletes a record. Does nothing if the record does not exist.</summary>
    void Delete(ReadOnlySpan<byte> key);
}

/// <summary>A consistent view of one table at one applied index. Dispose it soon, because it keeps old data on disk.</summary>
public interface IStateSnapshot : IStateReader, IDisposable;
