using System.Buffers;
using System.Buffers.Binary;
using System.IO.Hashing;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.StateMachine;

/// <summary>
/// A rolling hash of all changes of the state. It is stored in the same atomic batch as the changes and the position (SAFETY 14). For each log entry, the hashes of its changes are
/// added up. So the order of the changes in an entry does not matter.
/// <para>
/// Replicas may be at different entries when they are compared. So each replica keeps its hash at every <see cref="MarkEvery"/>th index; the last <see cref="MarksKept"/> hashes
/// are kept. The hash starts again at every <see cref="Epoch"/>th index. So replicas that have started to hash at different entries, for example after an upgrade, can be compared
/// after the next such index.
/// </para>
/// </summary>
/// <remarks>Changed only by the thread that applies log entries. Can be read by any thread.</remarks>
internal sealed class DigestHistory
{
    /// <summary>The number of log indexes after which the hash starts again.</summary>
    public const long Epoch = 65_536;

    /// <summary>The number of log indexes between two stored hashes. Must be a divisor of <see cref="Epoch"/>.</summary>
    public const long MarkEvery = 1_024;

    /// <summary>The number of stored hashes. This covers two epochs.</summary>
    public const int MarksKept = 128;

    private const int RolledBytes = (2 * StateDigest.HashBytes) + (3 * sizeof(long));

    private readonly Lock _gate = new();
    private readonly Queue<StateDigest> _marks = new();
    private StateDigest _current;

    /// <summary>Loads the hashes from a database. If the database contains no hash for its position, because older software has written it, the hash starts with the next entry.</summary>
    public void Load(Database database, long appliedIndex)
    {
        var current = database.Get(StateKeys.Digest) is { } encoded && StateDigest.Decode(encoded) is { } decoded && decoded.Index == appliedIndex
            ? decoded
            : new StateDigest(appliedIndex == 0 ? 0 : appliedIndex + 1, appliedIndex, default);
        lock (_gate)
        {
            _current = current;
            _marks.Clear();
            foreach (var mark in database.Scan(StateKeys.Marks.ToArray()).Select(entry => StateDigest.Decode(entry.Value)).OfType<StateDigest>())
                _marks.Enqueue(mark);
        }
    }

    /// <summary>The current hash.</summary>
    public StateDigest Current
    {
        get
        {
            lock (_gate)
                return _current;
        }
    }

    /// <summary>Returns the stored hashes and the current one, sorted by index.</summary>
    public IReadOnlyList<StateDigest> All()
    {
        lock (_gate)
            return [.. _marks, _current];
    }

    /// <summary>Adds the changes of a log entry to the hash. Also adds the changes of the stored hashes to the entry's batch.</summary>
    /// <param name="position">The position of the entry.</param>
    /// <param name="batch">The changes of the entry.</param>
    /// <param name="sum">The sum of the hashes of the entry's changes that are not in the batch.</param>
    public void Advance(in AppliedPosition position, StateBatch batch, UInt128 sum = default)
    {
        foreach (var (key, value) in batch.Changes)
            sum += HashOf(key, value);
        lock (_gate)
        {
            Pass(position.Index, batch);
            _current = _current with { Index = position.Index, Hash = Roll(_current.Hash, position, sum) };
        }
    }

    /// <summary>Returns the hash of the last change of a key in an entry. A null value is a deletion.</summary>
    public static UInt128 HashOf(byte[] key, StoredValue? value)
    {
        // The hash of the key is the seed for the hash of the value. A deletion uses a different seed.
        var ofKey = XxHash128.HashToUInt128(key);
        var seed = (long)(ulong)ofKey;
        return UInt128.RotateLeft(ofKey, 64) ^ (value is null ? XxHash128.HashToUInt128([], ~seed) : Hash(value.Bytes, seed));
    }

    private static long EpochOf(long index) => index / Epoch * Epoch;

    /// <summary>Stores the hash at the end of each interval, and starts the hash again at the start of each epoch.</summary>
    private void Pass(long index, StateBatch batch)
    {
        var boundary = index / MarkEvery * MarkEvery;
        if (boundary <= _current.Index)
            return;

        // Store only hashes that cover their epoch from its start. Others cannot be compared with other replicas.
        if (_current.Since == EpochOf(boundary - 1))
        {
            var mark = _current with { Index = boundary - 1 };
            _marks.Enqueue(mark);
            batch.Set(StateKeys.Mark(mark.Index), mark.Encode());
            while (_marks.Count > MarksKept)
                batch.Set(StateKeys.Mark(_marks.Dequeue().Index), null);
        }

        if (EpochOf(index) != EpochOf(_current.Index))
            _current = new StateDigest(EpochOf(index), _current.Index, default);
    }

    private static UInt128 Hash(in ReadOnlySequence<byte> value, long seed)
    {
        if (value.IsSingleSegment)
            return XxHash128.HashToUInt128(value.FirstSpan, seed);
        var hash = new XxHash128(seed);
        foreach (var piece in value)
            hash.Append(piece.Span);
        return hash.GetCurrentHashAsUInt128();
    }

    private static UInt128 Roll(UInt128 hash, in AppliedPosition position, UInt128 sum)
    {
        Span<byte> bytes = stackalloc byte[RolledBytes];
        BinaryPrimitives.WriteUInt128LittleEndian(bytes, hash);
        BinaryPrimitives.WriteUInt128LittleEndian(bytes[16..], sum);
        BinaryPrimitives.WriteInt64LittleEndian(bytes[32..], position.Index);
        BinaryPrimitives.WriteInt64LittleEndian(bytes[40..], position.Commands);
        BinaryPrimitives.WriteInt64LittleEndian(bytes[48..], position.Time.UtcTicks);
        return XxHash128.HashToUInt128(bytes);
    }
}

/// <summary>A hash of all changes that a range of log entries has made in the state (SAFETY 14). If two replicas have different hashes for the same range, their states differ.</summary>
/// <param name="Since">The first entry in the hash.</param>
/// <param name="Index">The last entry in the hash.</param>
/// <param name="Hash">The hash; 0 if no entry has changed anything.</param>
internal readonly record struct StateDigest(long Since, long Index, UInt128 Hash)
{
    public const byte FormatVersion = 1;
    public const int HashBytes = 16;
    public const int EncodedBytes = 1 + (2 * sizeof(long)) + HashBytes;

    /// <summary><code>version u8, since i64, index i64, hash u128</code></summary>
    public byte[] Encode()
    {
        var bytes = new byte[EncodedBytes];
        bytes[0] = FormatVersion;
        BinaryPrimitives.WriteInt64LittleEndian(bytes.AsSpan(1), Since);
        BinaryPrimitives.WriteInt64LittleEndian(bytes.AsSpan(9), Index);
        BinaryPrimitives.WriteUInt128LittleEndian(bytes.AsSpan(17), Hash);
        return bytes;
    }

    /// <returns>Null if the hash is missing or has another format version. Then there is nothing to compare.</returns>
    public static StateDigest? Decode(ReadOnlySpan<byte> bytes) => bytes.Length == EncodedBytes && bytes[0] == FormatVersion
        ? new StateDigest(
            BinaryPrimitives.ReadInt64LittleEndian(bytes[1..]), BinaryPrimitives.ReadInt64LittleEndian(bytes[9..]), BinaryPrimitives.ReadUInt128LittleEndian(bytes[17..]))
        : null;
}
