using System.Buffers.Binary;
using System.Globalization;
using System.IO.Hashing;
using Microsoft.Win32.SafeHandles;
using Orleans.Replication.Raft.Runtime;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Raft.Log;

/// <summary>
/// A file of the log: a header, followed by batches. Each batch was written with one flush.
/// <code>
/// header: "ORLOG" and format version (8 bytes), number i64, salt i64, length i64, XxHash3 of these
///         flushed length of the previous segment i64, XxHash3 of it
/// batch:  length u32 of its records, 4 bytes 0, XxHash3 of the records, XxHash3 of the 16 bytes before; records
/// </code>
/// All hashes except the header's include the salt. The hash of a batch header also includes its offset. A file that is reused gets a new salt, so old batches in the file are not
/// valid any more.
/// </summary>
internal sealed class LogSegment(ILogFile file, long number, long salt)
{
    public const int HeaderBytes = 64;
    public const int BatchHeaderBytes = 24;
    private const int FlushedOffset = 40;
    private const int MaxBytes = 1 << 30;
    private const int LargeBatchBytes = 256 << 10;

    private XxHash3? _hash;
    private int _batches;

    private static ReadOnlySpan<byte> Magic => "ORLOG\0\0\u0001"u8;

    public ILogFile File => file;

    public long Number => number;

    /// <summary>The offset of the next batch.</summary>
    public int End { get; set; } = HeaderBytes;

    /// <summary>The number of bytes in this segment that the groups still need.</summary>
    public long LiveBytes { get; set; }

    /// <summary>True if the batches that this process has written here are large on average.</summary>
    public bool HasLargeBatches => _batches > 0 && End / _batches >= LargeBatchBytes;

    /// <summary>Writes the header of a new or reused file.</summary>
    public static LogSegment Format(ILogFile file, long number, long salt)
    {
        var header = new byte[HeaderBytes];
        Magic.CopyTo(header);
        BinaryPrimitives.WriteInt64LittleEndian(header.AsSpan(8), number);
        BinaryPrimitives.WriteInt64LittleEndian(header.AsSpan(16), salt);
        BinaryPrimitives.WriteInt64LittleEndian(header.AsSpan(24), file.Length);
        BinaryPrimitives.WriteUInt64LittleEndian(header.AsSpan(32), XxHash3.HashToUInt64(header.AsSpan(0, 32)));
        file.Write(header, 0);
        file.Flush();
        return new LogSegment(file, number, salt);
    }

    /// <returns>Null if the file is not a complete segment with this number.</returns>
    /// <exception cref="RaftStorageException">The file has another format version.</exception>
    public static LogSegment? Open(ILogFile file, long number)
    {
        Span<byte> header = stackalloc byte[HeaderBytes];
        if (file.Read(header, 0) < HeaderBytes || XxHash3.HashToUInt64(header[..32]) != BinaryPrimitives.ReadUInt64LittleEndian(header[32..]))
            return null;
        if (header[7] > Magic[7])
            throw RaftStorageException.Newer($"File {number} of the log", header[7], Magic[7]);
        if (!header[..8].SequenceEqual(Magic))
            throw new RaftStorageException($"File {number} of the log has format version {header[7]}; this software supports version {Magic[7]}.");
        return BinaryPrimitives.ReadInt64LittleEndian(header[8..]) == number && file.Length >= BinaryPrimitives.ReadInt64LittleEndian(header[24..])
            ? new LogSegment(file, number, BinaryPrimitives.ReadInt64LittleEndian(header[16..]))
            : null;
    }

    /// <summary>
    /// Writes the flushed length of the previous segment into this segment. If data before that offset is missing later, the log is damaged. The value itself is not flushed, so
    /// the value on disk may be too low.
    /// </summary>
    public void NoteFlushed(int previousEnd)
    {
        Span<byte> note = stackalloc byte[16];
        BinaryPrimitives.WriteInt64LittleEndian(note, previousEnd);
        BinaryPrimitives.WriteUInt64LittleEndian(note[8..], XxHash3.HashToUInt64(note[..8], salt));
        file.Write(note, FlushedOffset);
    }

    /// <summary>Reads the flushed length of the previous segment. The real length may be greater.</summary>
    public int ReadFlushed()
    {
        Span<byte> note = stackalloc byte[16];
        return file.Read(note, FlushedOffset) == note.Length && XxHash3.HashToUInt64(note[..8], salt) == BinaryPrimitives.ReadUInt64LittleEndian(note[8..])
            ? (int)BinaryPrimitives.ReadInt64LittleEndian(note)
            : HeaderBytes;
    }

    /// <summary>Appends a batch, and flushes it.</summary>
    /// <param name="parts">The bytes of the records.</param>
    /// <param name="buffer">Joins small parts into one write. Larger ones are written without a copy.</param>
    public void WriteBatch(List<ReadOnlyMemory<byte>> parts, Span<byte> buffer)
    {
        var hash = _hash ??= new XxHash3(salt);
        hash.Reset();
        var length = 0;
        foreach (var part in parts)
        {
            hash.Append(part.Span);
            length += part.Length;
        }

        BinaryPrimitives.WriteInt64LittleEndian(buffer, length);
        BinaryPrimitives.WriteUInt64LittleEndian(buffer[8..], hash.GetCurrentHashAsUInt64());
        BinaryPrimitives.WriteUInt64LittleEndian(buffer[16..], XxHash3.HashToUInt64(buffer[..16], salt ^ End));
        var (offset, used) = (End, BatchHeaderBytes);
        foreach (var part in parts)
        {
            if (used > 0 && used + part.Length > buffer.Length)
            {
                file.Write(buffer[..used], offset);
                (offset, used) = (offset + used, 0);
            }

            if (part.Length > buffer.Length)
            {
                file.Write(part.Span, offset);
                offset += part.Length;
            }
            else
            {
                part.Span.CopyTo(buffer[used..]);
                used += part.Length;
            }
        }

        if (used > 0)
            file.Write(buffer[..used], offset);
        file.Flush();
        (End, _batches) = (offset + used, _batches + 1);
    }

    /// <summary>Checks whether a batch starts at an offset.</summary>
    /// <param name="content">The content of the whole file.</param>
    /// <param name="offset">The offset to check.</param>
    /// <param name="isWhole">False if the records are damaged.</param>
    /// <returns>The length of the records in bytes; 0 if no batch starts there.</returns>
    public int FindBatch(ReadOnlySpan<byte> content, int offset, out bool isWhole)
    {
        isWhole = false;
        if (offset > content.Length - BatchHeaderBytes)
            return 0;
        var header = content.Slice(offset, BatchHeaderBytes);
        var length = BinaryPrimitives.ReadInt64LittleEndian(header);
        if (length is <= 0 or > MaxBytes || XxHash3.HashToUInt64(header[..16], salt ^ offset) != BinaryPrimitives.ReadUInt64LittleEndian(header[16..]))
            return 0;
        var records = content[(offset + BatchHeaderBytes)..];
        isWhole = length <= records.Length && XxHash3.HashToUInt64(records[..(int)length], salt) == BinaryPrimitives.ReadUInt64LittleEndian(header[8..]);
        return (int)length;
    }
}

/// <summary>The log's folder. It contains one file for each segment, named by the segment's number.</summary>
internal sealed class LogDisk(string folder) : ILogDisk
{
    public IReadOnlyList<long> List() => !StoredPath.Exists(folder) ? [] :
    [
        .. Directory.EnumerateFiles(folder)
            .Select(path => long.TryParse(Path.GetFileName(path), NumberStyles.None, CultureInfo.InvariantCulture, out var number) ? number : -1)
            .Where(number => number >= 0)
            .Order(),
    ];

    public ILogFile Open(long number) => new LogFile(PathOf(number));

    public ILogFile Create(long number, int bytes, bool writesZeros)
    {
        using (var created = PrivateFile.Create(PathOf(number), reservedBytes: writesZeros ? 0 : bytes))
            created.SetLength(writesZeros ? 0 : bytes);
        var file = Open(number);
        try
        {
            var zeros = new byte[Math.Min(bytes, 64 << 10)];
            for (var offset = 0; writesZeros && offset < bytes; offset += zeros.Length)
                file.Write(zeros.AsSpan(0, Math.Min(zeros.Length, bytes - offset)), offset);
            file.Flush();
            DurableFile.SyncFolder(folder);
            return file;
        }
        catch
        {
            file.Dispose();
            throw;
        }
    }

    public void Rename(long from, long to)
    {
        Renames.MoveFile(PathOf(from), PathOf(to), overwrite: true);
        DurableFile.SyncFolder(folder);
    }

    public void Delete(long number)
    {
        HeldFiles.Delete(PathOf(number));
        DurableFile.SyncFolder(folder);
    }

    private string PathOf(long number) => Path.Combine(folder, number.ToString("D10", CultureInfo.InvariantCulture));

    private sealed class LogFile(string path) : ILogFile
    {
        private readonly SafeFileHandle _file = File.OpenHandle(path, FileMode.Open, FileAccess.ReadWrite, FileShare.ReadWrite | FileShare.Delete);
        private long _unflushedBytes;

        public long Length => RandomAccess.GetLength(_file);

        public int Read(Span<byte> destination, long offset)
        {
            var read = 0;
            while (read < destination.Length && RandomAccess.Read(_file, destination[read..], offset + read) is > 0 and var count)
                read += count;
            return read;
        }

        public void Write(ReadOnlySpan<byte> source, long offset)
        {
            _unflushedBytes += source.Length;
            using (DiskWork.Begin(path, source.Length))
                RandomAccess.Write(_file, source, offset);
        }

        public void Flush()
        {
            using (DiskWork.Begin(path, _unflushedBytes))
                DiskFlush.Content(_file, path);
            _unflushedBytes = 0;
        }

        public void Dispose() => _file.Dispose();
    }
}
