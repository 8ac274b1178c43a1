using System.Buffers.Binary;
using System.Globalization;
using System.IO.Hashing;
using System.Text;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.Upgrade.Format1;

/// <summary>
/// Reads the log of a group in format 1, which DotNext has written. Numbers are little-endian.
/// <code>
/// log/checkpoint  version u32 (1), last committed entry i64, last entry i64
/// log/metadata/N  64 rows of 64 bytes, for the entries from 64 N on: term i64, length i64, address u64, 8 other bytes,
///                 XxHash3 of the payload and these 32 bytes
/// log/data/N      the payloads: one address space, in files of equal size
/// flushed         version u8, last flushed entry i64, last committed entry i64, XxHash3 of these
/// </code>
/// </summary>
internal sealed class Format1Log
{
    private const int RowBytes = 64;
    private const int RowsPerFile = 64;
    private const int HashedRowBytes = 32;
    private const int MaxEntryBytes = 1 << 30;

    private readonly string _folder;
    private readonly long _dataFileBytes;

    /// <exception cref="RaftStorageException">The log is damaged.</exception>
    public Format1Log(string groupFolder)
    {
        _folder = Path.Combine(groupFolder, "log");
        var checkpoint = new byte[sizeof(uint) + (2 * sizeof(long))];
        Read("checkpoint", 0, checkpoint);
        Last = BinaryPrimitives.ReadInt64LittleEndian(checkpoint.AsSpan(^sizeof(long)));
        if (BinaryPrimitives.ReadUInt32LittleEndian(checkpoint) != 1 || Last <= 0)
            throw Damaged("'checkpoint' is invalid");
        Flushed = ReadFlushed(Path.Combine(groupFolder, "flushed"));
        var data = new DirectoryInfo(Path.Combine(_folder, "data"));
        _dataFileBytes = data.Exists ? data.EnumerateFiles().Select(file => file.Length).DefaultIfEmpty().Max() : 0;
    }

    /// <summary>The index of the last entry.</summary>
    public long Last { get; }

    /// <summary>The last entry that the member has flushed, by its own note. A log that ends before it has lost entries.</summary>
    public long Flushed { get; }

    /// <summary>Returns the tables that the commands of an entry address. Leaves out commands that only open a session.</summary>
    /// <exception cref="LogFormatException">The bytes are not an entry with commands.</exception>
    public static List<string> TablesOf(ReadOnlyMemory<byte> payload)
    {
        const byte EntryVersion = 1, OpenSession = 1;
        var entry = new SpanCursor(payload);
        if (entry.ReadByte() != EntryVersion)
            throw new LogFormatException("The entry has an unknown version.");

        // The group and the time, then the commands: kind, session, sequence, floor, table, and more.
        entry.ReadBytes();
        entry.ReadInt64();
        var tables = new List<string>();
        while (!entry.AtEnd)
        {
            var command = new SpanCursor(entry.ReadBytes());
            if (command.ReadByte() == OpenSession)
                continue;
            command.Take(2 * sizeof(ulong));
            command.ReadVarint();
            tables.Add(Encoding.UTF8.GetString(command.ReadBytes().Span));
        }

        return tables;
    }

    /// <summary>Reads the payload of an entry, and verifies its checksum.</summary>
    /// <exception cref="RaftStorageException">The entry is missing or damaged.</exception>
    public byte[] ReadPayload(long index)
    {
        var row = new byte[RowBytes];
        Read(Numbered("metadata", index / RowsPerFile), index % RowsPerFile * RowBytes, row);
        var length = BinaryPrimitives.ReadInt64LittleEndian(row.AsSpan(sizeof(long)));
        var address = BinaryPrimitives.ReadInt64LittleEndian(row.AsSpan(2 * sizeof(long)));
        if (length is < 0 or > MaxEntryBytes || (length > 0 && (_dataFileBytes == 0 || address is < 0 or > long.MaxValue - MaxEntryBytes)))
            throw Damaged($"entry {index} has an invalid length or address");

        var payload = new byte[length];
        for (var done = 0; done < length;)
        {
            var (file, offset) = Math.DivRem(address + done, _dataFileBytes);
            var count = (int)Math.Min(length - done, _dataFileBytes - offset);
            Read(Numbered("data", file), offset, payload.AsSpan(done, count));
            done += count;
        }

        var hash = new XxHash3();
        hash.Append(payload);
        hash.Append(row.AsSpan(0, HashedRowBytes));
        return hash.GetCurrentHash().AsSpan().SequenceEqual(row.AsSpan(HashedRowBytes, sizeof(ulong)))
            ? payload
            : throw Damaged($"entry {index} has a wrong checksum");
    }

    public RaftStorageException Damaged(string how) => RaftStorageException.Damage($"The log in '{_folder}' is damaged: {how}.");

    /// <summary>Returns 0 if the note is missing or invalid. The release did not flush it, and ignored it in that case too.</summary>
    private static long ReadFlushed(string path)
    {
        const int HashedBytes = 1 + (2 * sizeof(long));
        return File.Exists(path) && File.ReadAllBytes(path) is { Length: HashedBytes + sizeof(ulong) } bytes
            && XxHash3.HashToUInt64(bytes.AsSpan(0, HashedBytes)) == BinaryPrimitives.ReadUInt64LittleEndian(bytes.AsSpan(HashedBytes))
            ? BinaryPrimitives.ReadInt64LittleEndian(bytes.AsSpan(1))
            : 0;
    }

    private static string Numbered(string kind, long number) => Path.Combine(kind, number.ToString(CultureInfo.InvariantCulture));

    private void Read(string name, long offset, Span<byte> destination)
    {
        var path = Path.Combine(_folder, name);
        if (!File.Exists(path))
            throw Damaged($"'{name}' is missing");
        using var file = File.OpenHandle(path);
        if (RandomAccess.Read(file, destination, offset) < destination.Length)
            throw Damaged($"'{name}' is too short");
    }
}
