using System.Buffers;
using System.IO.Compression;
using System.Runtime.CompilerServices;
using System.Text;
using Google.Protobuf;
using Orleans.Replication.Data;
using Orleans.Replication.Raft.Backups;
using Orleans.Replication.Raft.Storage;
using Orleans.Replication.Serialization.TypeNames;
using Orleans.Replication.Tables;

namespace Orleans.Replication.Cli;

/// <summary>Some lines of a file, for one request. It ends with a whole entry, unless the entry is large.</summary>
/// <param name="FirstLine">The number of the first line.</param>
/// <param name="PartsBefore">The number of parts of the first entry in earlier batches.</param>
/// <param name="IsOpen">True if the last entry continues in the next batch.</param>
/// <param name="Entries">The number of entries that end in this batch.</param>
/// <param name="ResumeLine">The first line of the first entry that does not end in this batch.</param>
/// <param name="Position">The bytes of the file that were read.</param>
internal sealed record LineBatch(
    ByteString Lines, long FirstLine, long PartsBefore, bool IsOpen, int Entries, long ResumeLine, long Position);

/// <summary>
/// The input of <c>import</c> and <c>state put</c>. Checks that its entries and exports are whole, and cuts it into
/// batches.
/// </summary>
internal sealed class ImportFile(FileStream file) : IAsyncDisposable
{
    /// <summary>A batch ends with the first entry that reaches this size.</summary>
    private const int BatchBytes = 512 << 10;

    /// <summary>An entry up to this size stays in one batch, so that one command can write it.</summary>
    private const int WholeEntryBytes = 2 << 20;

    public long Length => file.Length;

    /// <summary>What the last reading has seen.</summary>
    public FileSummary Summary { get; private set; } = new();

    /// <summary>
    /// Opens a file; <c>-</c> is the standard input. A pipe is copied to a temporary file, because it is read twice.
    /// </summary>
    public static async Task<ImportFile> OpenAsync(string path, string? scratch, CancellationToken cancellationToken)
    {
        if (path != DataFiles.Standard && !File.Exists(path))
            throw new ArgumentException($"There is no file '{path}'.");
        var source = path != DataFiles.Standard ? File.OpenRead(path)
            : UnixStream.ServesInput ? new UnixStream(UnixStream.Input) : Console.OpenStandardInput();
        if (source is FileStream { CanSeek: true } seekable)
            return new(seekable);
        await using var closing = source.ConfigureAwait(false);
        var copy = ScratchSpace.CreateFile(scratch);
        try
        {
            // A read of the console ignores cancellation.
            await source.CopyToAsync(copy, cancellationToken).WaitAsync(cancellationToken).ConfigureAwait(false);
            return new(copy);
        }
        catch
        {
            await copy.DisposeAsync().ConfigureAwait(false);
            throw;
        }
    }

    /// <summary>Reads the file from its start.</summary>
    /// <param name="fromLine">Entries that start before this line are left out.</param>
    /// <param name="cancellationToken">Ends the reading.</param>
    /// <exception cref="ArgumentException">A line is invalid, or the file is cut off.</exception>
    public async IAsyncEnumerable<LineBatch> ReadAsync(
        long fromLine, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var text = await OpenTextAsync(cancellationToken).ConfigureAwait(false);
        await using var closing = (text == file ? Stream.Null : text).ConfigureAwait(false);
        var (lines, seen, buffer) = (new LineReader(text), Summary = new(), new ArrayBufferWriter<byte>(2 * BatchBytes));
        var (firstLine, partsBefore, entries, entryStart) = (1L, 0L, 0, 0);
        while (await seen.ReadAsync(lines, cancellationToken).ConfigureAwait(false) is ({ IsEmpty: false } bytes, var line))
        {
            if (seen.EntryLine < fromLine)
            {
                firstLine = seen.Lines + 1;
                continue;
            }

            if (buffer.WrittenCount - entryStart > LineReader.MaxLineBytes)
                throw new ArgumentException($"Line {seen.EntryLine}: {LineReader.TooLong().Message}");

            // One request for both, so that the line end does not double the buffer.
            buffer.GetSpan(bytes.Length + 1);
            buffer.Write(line is RecordLine ? bytes.Span : []);
            buffer.Write("\n"u8);
            entries += line is RecordLine { Part: null } ? 1 : 0;
            var endsLarge = partsBefore > 0 && !seen.IsOpen;
            if (seen.IsOpen
                ? seen.MaySplit && buffer.WrittenCount - entryStart >= WholeEntryBytes
                : endsLarge || buffer.WrittenCount >= BatchBytes)
            {
                yield return Cut();
                (firstLine, partsBefore, entries) = (seen.Lines + 1, seen.Parts, 0);
                buffer.ResetWrittenCount();
            }

            entryStart = seen.IsOpen ? Math.Min(entryStart, buffer.WrittenCount) : buffer.WrittenCount;
        }

        seen.RequireEnd();
        if (entries > 0)
            yield return Cut();

        LineBatch Cut() => new(
            ByteString.CopyFrom(buffer.WrittenSpan), firstLine, partsBefore, seen.IsOpen, entries,
            seen.IsOpen ? seen.EntryLine : seen.Lines + 1, file.Position);
    }

    public ValueTask DisposeAsync() => file.DisposeAsync();

    private static async Task<byte[]> ReadStartAsync(Stream source, CancellationToken cancellationToken)
    {
        var start = new byte[BackupFormat.Magic.Length];
        try
        {
            return start[..await source.ReadAtLeastAsync(start, start.Length, throwOnEndOfStream: false, cancellationToken)
                .ConfigureAwait(false)];
        }
        catch (InvalidDataException error)
        {
            throw new ArgumentException(FileSummary.DamagedGzip, error);
        }
    }

    /// <summary>Returns the encoding of the byte order mark, or UTF-8. Unlike the reader's own, it refuses invalid bytes.</summary>
    private static Encoding ReadEncoding(byte[] start)
    {
        using var reader = new StreamReader(new MemoryStream(start));
        _ = reader.Peek();
        return Encoding.GetEncoding(reader.CurrentEncoding.CodePage, EncoderFallback.ExceptionFallback, DecoderFallback.ExceptionFallback);
    }

    private Stream Rewind(bool unpacks)
    {
        file.Position = 0;
        return unpacks ? new GZipStream(file, CompressionMode.Decompress, leaveOpen: true) : file;
    }

    /// <summary>Returns the content as UTF-8. Windows PowerShell writes UTF-16 when it redirects the output of a program.</summary>
    private async Task<Stream> OpenTextAsync(CancellationToken cancellationToken)
    {
        var start = await ReadStartAsync(Rewind(unpacks: false), cancellationToken).ConfigureAwait(false);
        var isPacked = start is [0x1F, 0x8B, ..];
        if (isPacked)
        {
            var unpacked = Rewind(unpacks: true);
            await using (unpacked.ConfigureAwait(false))
                start = await ReadStartAsync(unpacked, cancellationToken).ConfigureAwait(false);
        }

        if (start is [(byte)'P', (byte)'K', 3, 4, ..] or [0x28, 0xB5, 0x2F, 0xFD, ..] or [0xFD, (byte)'7', ..]
            or [(byte)'B', (byte)'Z', ..])
        {
            throw new ArgumentException("The input is compressed, but not with gzip. Unpack it first.");
        }

        if (BackupFormat.Magic.SequenceEqual(start))
        {
            throw new ArgumentException(
                "The input is a backup, not an export. To import its entries: orleans-replication export - --from BACKUP | "
                + "orleans-replication import -. To bring back the whole cluster, use 'restore'.");
        }

        var encoding = ReadEncoding(start);
        return encoding is UTF8Encoding
            ? Rewind(isPacked)
            : Encoding.CreateTranscodingStream(Rewind(isPacked), encoding, Encoding.UTF8, leaveOpen: !isPacked);
    }
}

/// <summary>Follows the lines of a file, and checks their order.</summary>
internal sealed class FileSummary
{
    public const string DamagedGzip = "The compressed input is damaged or cut off. Export or copy it again.";

    private (EntryId Id, RecordLayout Layout, byte[] Head)? _open;
    private PartKeys _parts;
    private (long Line, long Entries)? _export;

    /// <summary>True if the file has the first line of an export.</summary>
    public bool HasExport { get; private set; }

    /// <summary>The class names and aliases of the exports so far.</summary>
    public HashSet<TypeAlias> Classes { get; } = [];

    /// <summary>The clusters that the exports so far have named.</summary>
    public HashSet<string> Sources { get; } = [];

    public long Lines { get; private set; }

    public long Entries { get; private set; }

    /// <summary>The first line of the current entry. Between entries, the current line.</summary>
    public long EntryLine { get; private set; }

    /// <summary>The highest version of the source.</summary>
    public long Counter { get; private set; }

    /// <summary>The etag in the last line of a record; 0 if it has none.</summary>
    public long LastETag { get; private set; }

    /// <summary>The latest time of the source.</summary>
    public DateTimeOffset Time { get; private set; }

    /// <summary>True between the first part of an entry and its head.</summary>
    public bool IsOpen => _open is not null;

    public bool MaySplit => _open?.Layout.IgnoresLooseParts == true;

    /// <summary>The number of parts of the open entry.</summary>
    public long Parts => _parts.Count;

    /// <returns>No bytes at the end of the file.</returns>
    /// <exception cref="ArgumentException">The line is invalid.</exception>
    public async ValueTask<(ReadOnlyMemory<byte> Bytes, DataLine? Line)> ReadAsync(
        LineReader lines, CancellationToken cancellationToken)
    {
        var number = Lines + 1;
        try
        {
            var bytes = await lines.ReadAsync(cancellationToken).ConfigureAwait(false);
            if (bytes.IsEmpty)
                return default;
            (Lines, EntryLine) = (number, IsOpen ? EntryLine : number);
            var line = DataLine.Parse(bytes);
            Add(line);
            return (bytes, line);
        }
        catch (InvalidDataException error)
        {
            throw new ArgumentException(DamagedGzip, error);
        }
        catch (DecoderFallbackException error)
        {
            // The decoder reads ahead, so the line is not known.
            throw new ArgumentException("The input is cut off within a character, or is damaged. Export or copy it again.", error);
        }
        catch (Exception error) when (error is FormatException or ArgumentException or UnreadableStateException)
        {
            throw new ArgumentException($"Line {number}: {error.Message}", error);
        }
    }

    /// <exception cref="ArgumentException">The file ends too early.</exception>
    public void RequireEnd()
    {
        if (IsOpen || _export is not null)
        {
            throw new ArgumentException(
                $"The input is cut off after line {Lines}: the {(IsOpen ? "entry" : "export")} that starts in line "
                + $"{(IsOpen ? EntryLine : _export!.Value.Line)} has no last line. Export or copy it again.");
        }

        if (Entries == 0 && !HasExport)
            throw new ArgumentException("The input has no entries. If it comes from another command, that one has failed.");
    }

    private void Add(DataLine? line)
    {
        if (_open is { } open && line is not null && (line as RecordLine)?.Id != open.Id)
            throw new FormatException(
                $"The entry that starts in line {EntryLine} has not ended. Its last line, which has 'parts', is missing.");
        switch (line)
        {
            case StartLine when _export is { } unended:
                throw new FormatException($"An export starts here, but the one in line {unended.Line} is cut off.");
            case StartLine start:
                (_export, HasExport) = ((Lines, Entries), true);
                Classes.UnionWith(start.Classes);
                if (start.Source is { } source)
                    Sources.Add(source);
                break;
            case EndLine end when Entries - _export?.Entries is { } found && end.Entries is { } exported && found != exported:
                throw new FormatException(
                    $"The export had {exported} entries, but {found} are here. "
                    + "If you have changed it on purpose, remove 'entries' from this line.");
            case EndLine end:
                (_export, Counter, Time) = (null, Math.Max(Counter, end.Counter), end.Time > Time ? end.Time : Time);
                break;
            case RecordLine record:
                AddRecord(record);
                break;
        }
    }

    private void AddRecord(RecordLine line)
    {
        (Counter, LastETag) = (Math.Max(Counter, line.ETag), line.ETag);
        if (_open is null && RecordLayout.Of(line.Id.Provider) is { HasParts: true } found)
            _open = (line.Id, found, found.HeadKey(line.Id, service: null));
        if (_open is not var (_, layout, head))
        {
            Entries += line is { Part: null, Parts: null }
                ? 1
                : throw new FormatException($"The provider '{line.Id.Provider}' has no parts.");
            return;
        }

        if (line.Part is not null)
        {
            _parts = _parts.Add(layout.PartKey(head, line.Part));
            return;
        }

        if (line.Parts != _parts.Count)
            throw new FormatException(
                $"'parts' must be the number of lines with a 'part' before this one, and there are {_parts.Count}.");
        if (line.Bytes is null && layout.CreateHead(_parts.Count) is null)
            throw new FormatException("This record has no JSON form. Keep the 'base64' of its export.");
        layout.RequireWhole(head, line, _parts);
        (_open, _parts, Entries) = (null, default, Entries + 1);
    }
}
