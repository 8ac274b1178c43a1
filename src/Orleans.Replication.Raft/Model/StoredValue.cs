using System.Buffers;
using System.Buffers.Binary;
using System.Runtime.InteropServices;

namespace Orleans.Replication.Raft.Model;

/// <summary>An immutable value that will be written to the database. It consists of one or more buffers, which it may share with other values (<see cref="SharedPieces"/>).</summary>
internal sealed class StoredValue(ReadOnlySequence<byte> bytes)
{
    private byte[]? _whole;

    /// <summary>The bytes of the value.</summary>
    public ReadOnlySequence<byte> Bytes => bytes;

    /// <summary>The length in bytes.</summary>
    public long Length => bytes.Length;

    /// <summary>True if the value points into a larger buffer, which stays in memory with it (<see cref="StateRecordFormat.Borrow"/>).</summary>
    public bool IsBorrowed { get; init; }

    /// <summary>Creates a value from one buffer.</summary>
    public static implicit operator StoredValue?(byte[]? whole) => whole is null ? null : new(new ReadOnlySequence<byte>(whole));

    /// <summary>Returns the value as one buffer. If the value consists of several buffers, the first call joins them.</summary>
    public ReadOnlyMemory<byte> Whole() => bytes.IsSingleSegment ? bytes.First : _whole ??= bytes.ToArray();
}

/// <summary>The format of a record on disk: its version as i64, then its value.</summary>
internal static class StateRecordFormat
{
    /// <summary>A smaller value is copied faster than it is borrowed.</summary>
    public const int MinBorrowedBytes = 2 << 10;

    private const int HeadBytes = sizeof(long);

    /// <summary>Encodes a record without copying its value. The bytes must never change.</summary>
    public static StoredValue Borrow(long version, ReadOnlyMemory<byte> value)
    {
        var first = new ValueSegment(HeadOf(version), 0);
        return new(new ReadOnlySequence<byte>(first, 0, first.Append(value), value.Length)) { IsBorrowed = true };
    }

    /// <summary>Encodes a record. The value shares memory with a similar value, if this saves enough memory.</summary>
    public static StoredValue Encode(long version, ReadOnlySpan<byte> value, in ReadOnlySequence<byte> similar) =>
        value.Length >= SharedPieces.MinBytes && SharedPieces.TryShare(HeadOf(version), value, similar) is { } shared
            ? new StoredValue(shared)
            : Encode(version, value);

    public static StoredValue Encode(long version, ReadOnlySpan<byte> value)
    {
        var record = Allocate(version, value.Length, out var destination);
        value.CopyTo(destination);
        return record;
    }

    /// <summary>Creates a record. The caller must fill <paramref name="value"/> completely.</summary>
    public static StoredValue Allocate(long version, int length, out Span<byte> value)
    {
        var encoded = GC.AllocateUninitializedArray<byte>(HeadBytes + length);
        BinaryPrimitives.WriteInt64LittleEndian(encoded, version);
        value = encoded.AsSpan(HeadBytes);
        return new(new ReadOnlySequence<byte>(encoded));
    }

    /// <summary>Returns the version of a record.</summary>
    public static long VersionOf(StoredValue record) => BinaryPrimitives.ReadInt64LittleEndian(record.Bytes.FirstSpan);

    /// <summary>Returns the value of a record.</summary>
    public static ReadOnlySequence<byte> ValueOf(StoredValue record) => record.Bytes.Slice(HeadBytes);

    public static StateRecord Decode(ReadOnlyMemory<byte> encoded) =>
        new(encoded[HeadBytes..], BinaryPrimitives.ReadInt64LittleEndian(encoded.Span));

    private static byte[] HeadOf(long version)
    {
        var head = new byte[HeadBytes];
        BinaryPrimitives.WriteInt64LittleEndian(head, version);
        return head;
    }
}

/// <summary>
/// Stores a large value without copying the parts that it has in common with a similar value. Without this, each small change of a large record would need new memory for the whole
/// record.
/// </summary>
internal static class SharedPieces
{
    /// <summary>The minimum size of a part that is stored separately, in bytes.</summary>
    public const int PageBytes = 512;

    /// <summary>Smaller values are always copied.</summary>
    public const int MinBytes = 16 << 10;

    /// <summary>The maximum number of parts of a value. A value with more parts is copied, because each part makes reading slower.</summary>
    public const int MaxPieces = 32;

    /// <summary>
    /// The maximum memory that the parts of a value may keep alive, as a multiple of its length. If it is exceeded, the value is copied. Each part keeps its
    /// whole array in memory, even if it uses only some of the bytes.
    /// </summary>
    public const int MaxHeld = 2;

    /// <summary>
    /// Creates a sequence that contains the head, then the bytes. Where <paramref name="similar"/> has the same bytes at the same position, the sequence uses its memory. The other
    /// bytes are copied.
    /// </summary>
    /// <param name="head">The first bytes of the result. The result uses this array directly.</param>
    /// <param name="bytes">The bytes of the value. They are copied if necessary.</param>
    /// <param name="similar">An immutable value to share memory with.</param>
    /// <returns>Null if the values have too little in common, so that a copy is better.</returns>
    public static ReadOnlySequence<byte>? TryShare(byte[] head, ReadOnlySpan<byte> bytes, in ReadOnlySequence<byte> similar)
    {
        if (bytes.Length < MinBytes || similar.IsEmpty)
            return null;
        var sharing = new Sharing(bytes.Length);
        var start = 0;
        foreach (var piece in similar)
        {
            var end = Math.Min(start + piece.Length, bytes.Length);
            if (!sharing.TryAdd(bytes[start..end], piece[..(end - start)], start))
                return null;
            start = end;
        }

        return sharing.TryAddOwn(start, bytes.Length - start) && sharing.HeldBytes() <= MaxHeld * (long)bytes.Length ? sharing.Join(head, bytes) : null;
    }

    /// <summary>The parts that were found so far, in order. An empty part stands for bytes that are not shared.</summary>
    private struct Sharing(int length)
    {
        private readonly List<(int Start, int Length, ReadOnlyMemory<byte> Shared)> _pieces = [];
        private int _own;

        /// <summary>Compares bytes with a part of the other value, and adds the results. Returns false if there are too many differences or parts.</summary>
        public bool TryAdd(ReadOnlySpan<byte> bytes, ReadOnlyMemory<byte> piece, int start)
        {
            var at = 0;
            while (at < bytes.Length)
            {
                var same = bytes[at..].CommonPrefixLength(piece.Span[at..]);
                if (at + same < bytes.Length)
                    same -= same % PageBytes;
                if (same > 0)
                    _pieces.Add((start + at, same, piece.Slice(at, same)));
                at += same;
                var other = Math.Min(PageBytes, bytes.Length - at);
                if (!TryAddOwn(start + at, other))
                    return false;
                at += other;
            }

            return true;
        }

        public bool TryAddOwn(int start, int count)
        {
            if (count == 0)
                return _pieces.Count <= MaxPieces;
            if (_pieces is [.., { Shared.IsEmpty: true } last])
                _pieces[^1] = last with { Length = last.Length + count };
            else
                _pieces.Add((start, count, default));
            _own += count;
            return _own <= length / 4 && _pieces.Count <= MaxPieces;
        }

        public readonly long HeldBytes()
        {
            var arrays = new HashSet<byte[]>();
            foreach (var piece in _pieces)
            {
                if (MemoryMarshal.TryGetArray(piece.Shared, out var part) && part.Count > 0)
                    arrays.Add(part.Array!);
            }

            return _own + arrays.Sum(array => (long)array.Length);
        }

        public readonly ReadOnlySequence<byte> Join(byte[] head, ReadOnlySpan<byte> bytes)
        {
            var own = GC.AllocateUninitializedArray<byte>(_own);
            var used = 0;
            var first = new ValueSegment(head, 0);
            var last = first;
            foreach (var (start, count, shared) in _pieces)
            {
                var memory = shared;
                if (shared.IsEmpty)
                {
                    bytes.Slice(start, count).CopyTo(own.AsSpan(used));
                    memory = own.AsMemory(used, count);
                    used += count;
                }

                last = last.Append(memory);
            }

            return new(first, 0, last, last.Memory.Length);
        }
    }
}

/// <summary>One buffer of a <see cref="StoredValue"/>.</summary>
internal sealed class ValueSegment : ReadOnlySequenceSegment<byte>
{
    public ValueSegment(ReadOnlyMemory<byte> memory, long start) => (Memory, RunningIndex) = (memory, start);

    public ValueSegment Append(ReadOnlyMemory<byte> memory)
    {
        var next = new ValueSegment(memory, RunningIndex + Memory.Length);
        Next = next;
        return next;
    }
}
