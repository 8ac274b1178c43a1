using System.Buffers.Binary;
using System.IO.Hashing;

namespace Orleans.Replication.Raft.Log;

/// <summary>The kind of a log record. The values are part of the format.</summary>
internal enum LogRecordKind : byte
{
    /// <summary>An entry: its index and its payload. The entry is written again when its segment is reused; the last copy is valid.</summary>
    Entry = 1,

    /// <summary>The member's term. The payload is the candidate that it has voted for in this term.</summary>
    Vote = 2,

    /// <summary>Removes the entries from <c>index</c> on. Another leader's entries follow.</summary>
    Cut = 3,

    /// <summary>Removes all entries. A leader's snapshot, up to entry <c>index</c> of <c>term</c>, replaces them.</summary>
    Snapshot = 4,
}

/// <summary>
/// A record of the log. It is on disk, or waits to be written. All numbers are little endian:
/// <code>
/// kind u8, 3 bytes 0, payload length u32, group i64, index i64, term i64, committed i64, XxHash3 u64 of the 40 bytes before and the payload
/// payload, zeros up to a multiple of 8 bytes
/// </code>
/// </summary>
internal sealed class LogRecord
{
    public const int HeaderBytes = 48;
    private const int ChecksumOffset = HeaderBytes - sizeof(ulong);

    private static readonly byte[] Padding = new byte[7];

    /// <summary>Creates a record that keeps <paramref name="payload"/>. These bytes must never change.</summary>
    public LogRecord(LogRecordKind kind, long group, long index, long term, long committed, ReadOnlyMemory<byte> payload) =>
        (Kind, Group, Index, Term, Committed, PayloadBytes, Payload) = (kind, group, index, term, committed, payload.Length, payload);

    private LogRecord(ReadOnlySpan<byte> header)
    {
        Kind = (LogRecordKind)header[0];
        PayloadBytes = BinaryPrimitives.ReadInt32LittleEndian(header[4..]);
        Group = BinaryPrimitives.ReadInt64LittleEndian(header[8..]);
        Index = BinaryPrimitives.ReadInt64LittleEndian(header[16..]);
        Term = BinaryPrimitives.ReadInt64LittleEndian(header[24..]);
        Committed = BinaryPrimitives.ReadInt64LittleEndian(header[32..]);
    }

    public LogRecordKind Kind { get; }

    /// <summary>The group's <see cref="Storage.MembersFile.LogId"/>.</summary>
    public long Group { get; }

    public long Index { get; }

    public long Term { get; }

    /// <summary>The last entry that the member knew to be committed when it created this record.</summary>
    public long Committed { get; }

    public int PayloadBytes { get; }

    /// <summary>The size of the record in the log, in bytes.</summary>
    public int Size => (HeaderBytes + PayloadBytes + 7) & ~7;

    /// <summary>The payload; null if it is only on disk.</summary>
    public ReadOnlyMemory<byte>? Payload { get; set; }

    /// <summary>The segment that contains the record; null until the record is flushed.</summary>
    public LogSegment? Segment { get; set; }

    public int Offset { get; set; }

    /// <summary>Completes when the record is on disk.</summary>
    public Task Flushed { get; set; } = Task.CompletedTask;

    /// <summary>The timestamp at which the record was last flushed; 0 before that.</summary>
    public long FlushedAt { get; set; }

    /// <summary>True if the record is not part of the group's log any more.</summary>
    public bool IsDropped { get; set; }

    /// <summary>True if the checksum of the record is wrong.</summary>
    public bool IsDamaged { get; private init; }

    /// <summary>Reads a record. Also returns damaged records.</summary>
    /// <returns>Null if the bytes are not a valid header.</returns>
    public static LogRecord? Decode(ReadOnlySpan<byte> source)
    {
        if (source.Length < HeaderBytes || source[0] is < (byte)LogRecordKind.Entry or > (byte)LogRecordKind.Snapshot || (source[1] | source[2] | source[3]) != 0)
            return null;
        var payloadBytes = BinaryPrimitives.ReadInt32LittleEndian(source[4..]);
        if (payloadBytes < 0 || payloadBytes > source.Length - HeaderBytes)
            return null;
        var checksum = Checksum(source, source.Slice(HeaderBytes, payloadBytes));
        var isWhole = checksum == BinaryPrimitives.ReadUInt64LittleEndian(source[ChecksumOffset..]);
        return new LogRecord(source) { IsDamaged = !isWhole };
    }

    /// <summary>Reads the payload from disk. Use it only while nobody writes to the log. Null if the record is damaged.</summary>
    public ReadOnlyMemory<byte>? ReadPayload() => ReadBack(Segment!, Offset)?.AsMemory(HeaderBytes, PayloadBytes);

    /// <summary>Reads the complete record from disk.</summary>
    /// <returns>Null if the position contains another record, or a damaged one.</returns>
    public byte[]? ReadBack(LogSegment segment, int offset)
    {
        var bytes = new byte[Size];
        try
        {
            return segment.File.Read(bytes, offset) == bytes.Length && Decode(bytes) is { IsDamaged: false } found
                && (found.Kind, found.Group, found.Index, found.Term, found.PayloadBytes) == (Kind, Group, Index, Term, PayloadBytes) ? bytes : null;
        }
        catch (ObjectDisposedException)
        {
            // The segment was closed, because it was not needed any more.
            return null;
        }
    }

    /// <summary>Adds the bytes of the record to a list, without copying a payload that is in memory.</summary>
    /// <remarks>A record that can no longer be read keeps its header, and is still detected as damaged.</remarks>
    public void Encode(List<ReadOnlyMemory<byte>> parts)
    {
        if (Payload is not { } payload)
        {
            parts.Add(ReadBack(Segment!, Offset) ?? WriteHeader(new byte[Size]));
            return;
        }

        var header = WriteHeader(new byte[HeaderBytes]);
        BinaryPrimitives.WriteUInt64LittleEndian(header.AsSpan(ChecksumOffset), Checksum(header, payload.Span));
        parts.AddRange(header, payload, Padding.AsMemory(0, Size - HeaderBytes - PayloadBytes));
    }

    private byte[] WriteHeader(byte[] bytes)
    {
        bytes[0] = (byte)Kind;
        BinaryPrimitives.WriteInt32LittleEndian(bytes.AsSpan(4), PayloadBytes);
        BinaryPrimitives.WriteInt64LittleEndian(bytes.AsSpan(8), Group);
        BinaryPrimitives.WriteInt64LittleEndian(bytes.AsSpan(16), Index);
        BinaryPrimitives.WriteInt64LittleEndian(bytes.AsSpan(24), Term);
        BinaryPrimitives.WriteInt64LittleEndian(bytes.AsSpan(32), Committed);
        return bytes;
    }

    private static ulong Checksum(ReadOnlySpan<byte> header, ReadOnlySpan<byte> payload) =>
        XxHash3.HashToUInt64(payload, (long)XxHash3.HashToUInt64(header[..ChecksumOffset]));
}
