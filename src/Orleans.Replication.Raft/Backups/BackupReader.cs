using System.Buffers.Binary;
using System.IO.Hashing;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Snapshots;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Raft.Backups;

/// <summary>
/// Reads a <see cref="BackupFormat">backup</see> from start to end, and verifies all checksums. If the content of a file is damaged, the reader reports it and continues with the
/// next file. If a length is damaged, the reader stops.
/// </summary>
internal sealed class BackupReader(Stream source) : IDisposable
{
    private const int BufferBytes = 256 << 10;

    private readonly IncrementalHash _whole = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
    private readonly byte[] _buffer = new byte[BufferBytes];
    private readonly List<string> _problems = [];

    /// <summary>The problems that were found so far.</summary>
    public IReadOnlyList<string> Problems => _problems;

    /// <summary>The number of files that were read.</summary>
    public int Files { get; private set; }

    /// <summary>The number of bytes that were read.</summary>
    public long Bytes { get; private set; }

    /// <summary>The calculated SHA-256 of the backup; null until the end is reached without an error.</summary>
    public byte[]? Digest { get; private set; }

    /// <summary>The header, if this is the backup of a cluster (<see cref="BackupArchive"/>).</summary>
    public ClusterBackupInfo? Manifest { get; private set; }

    /// <summary>Set beside the <see cref="Manifest"/>, if this is a recovery point.</summary>
    public PointLink? Point { get; private set; }

    /// <summary>Null unless this is a backup for recovery points. Release 0.5.0 neither writes nor reads it.</summary>
    public BackupOrigin? Origin { get; private set; }

    /// <summary>False refuses a recovery point, so that nothing takes one for a backup.</summary>
    public bool TakesPoint { get; init; }

    /// <summary>False for files that are deleted after their use.</summary>
    public bool FlushesFiles { get; init; } = true;

    /// <returns>The header of a group. Null if there is a <see cref="Manifest"/>, or if the header cannot be read.</returns>
    /// <exception cref="RaftStorageException">The header is intact, and has a newer version or is refused.</exception>
    public async Task<RaftBackupInfo?> ReadHeaderAsync(CancellationToken cancellationToken)
    {
        var head = new byte[BackupFormat.Magic.Length + (2 * sizeof(uint))];
        if (!await TryReadAsync(head, "the header", cancellationToken).ConfigureAwait(false))
            return null;
        if (!head.AsSpan(0, BackupFormat.Magic.Length).SequenceEqual(BackupFormat.Magic))
            return Unreadable("This file is not a backup, or its first bytes are damaged: it does not start with 'ORLRBKUP'.");
        var version = BinaryPrimitives.ReadUInt32LittleEndian(head.AsSpan(8));
        var length = BinaryPrimitives.ReadUInt32LittleEndian(head.AsSpan(12));
        if (length > BackupFormat.MaxHeaderBytes)
            return Unreadable($"The header is damaged: its length is given as {length} bytes.");
        byte[] header = [.. head, .. new byte[length]];
        if (!await TryReadAsync(header.AsMemory(head.Length), "the header", cancellationToken).ConfigureAwait(false)
            || !await IsHashRightAsync(XxHash3.HashToUInt64(header), "The header", cancellationToken).ConfigureAwait(false))
        {
            return version <= ClusterVersions.Newest
                ? null
                : Unreadable($"It states format version {version}, which is newer than this software. Verify it with a newer release too.");
        }

        if (version > ClusterVersions.Newest)
            throw RaftStorageException.Newer("The backup", version, ClusterVersions.Newest);
        if (version != BackupFormat.VersionAt((int)version))
            return Unreadable($"The backup has format version {version}, which no release writes.");
        try
        {
            var archive = JsonSerializer.Deserialize(header.AsSpan(head.Length), BackupHeaderJson.Default.ArchiveHeader);
            if (archive?.WholeCluster is { } manifest)
            {
                if (archive.Point is not null && !TakesPoint)
                {
                    throw new RaftStorageException(
                        "The file is a recovery point, and has only the changes since the file before it. Make a backup of it: "
                        + $"orleans-replication merge FOLDER NEW.backup --until {PointFolder.Show(manifest.Created)}");
                }

                if ((BackupArchive.FindProblem(manifest) ?? archive.Point?.FindProblem()) is { } problem)
                    return Unreadable($"The header is invalid: {problem}. Other software has created or changed this backup. Do not use it.");
                (Manifest, Point) = (manifest, archive.Point);
                Origin = archive.Origin;
                return null;
            }

            var info = JsonSerializer.Deserialize(header.AsSpan(head.Length), BackupHeaderJson.Default.RaftBackupInfo);

            // The header of a state in format 1 has no ClusterTables.
            return PathNames.IsGroup(info?.Group)
                ? info! with { ClusterTables = info.ClusterTables ?? [] }
                : Unreadable($"The header contains the invalid group name '{info?.Group}'. Other software has created or changed this backup. Do not use it.");
        }
        catch (JsonException e)
        {
            return Unreadable($"The header cannot be read: {e.Message}");
        }
    }

    /// <summary>Reads everything after the header, and writes the files to a folder.</summary>
    /// <param name="folder">The folder for the files; null to verify the backup only.</param>
    /// <param name="cancellationToken">Cancels the read.</param>
    public async Task ReadFilesAsync(string? folder, CancellationToken cancellationToken)
    {
        var contentBytes = 0L;
        var mark = new byte[1];
        while (await TryReadAsync(mark, "the start of the next file", cancellationToken).ConfigureAwait(false))
        {
            if (mark[0] == BackupFormat.EndMark)
            {
                await ReadTrailerAsync(contentBytes, cancellationToken).ConfigureAwait(false);
                return;
            }

            if (mark[0] != BackupFormat.FileMark || Files == BackupFormat.MaxFiles)
            {
                Report($"At byte {Bytes - 1}, after file {Files}, there is neither a file nor the end of the backup. The rest was not read.");
                return;
            }

            if (await ReadAnnouncementAsync(cancellationToken).ConfigureAwait(false) is not { } announced)
                return;
            if (!await ReadFileAsync(announced.Name, announced.Length, folder, cancellationToken).ConfigureAwait(false))
                return;
            contentBytes += announced.Length;
        }
    }

    public void Dispose() => _whole.Dispose();

    private async Task<(string Name, long Length)?> ReadAnnouncementAsync(CancellationToken cancellationToken)
    {
        var where = $"the header of file {Files + 1} at byte {Bytes - 1}";
        var nameLength = new byte[1];
        if (!await TryReadAsync(nameLength, where, cancellationToken).ConfigureAwait(false))
            return null;
        byte[] announcement = [BackupFormat.FileMark, nameLength[0], .. new byte[nameLength[0] + sizeof(long)]];
        if (!await TryReadAsync(announcement.AsMemory(2), where, cancellationToken).ConfigureAwait(false)
            || !await IsHashRightAsync(XxHash3.HashToUInt64(announcement), char.ToUpperInvariant(where[0]) + where[1..], cancellationToken).ConfigureAwait(false))
        {
            return null;
        }

        var name = Encoding.ASCII.GetString(announcement.AsSpan(2, nameLength[0]));
        var length = BinaryPrimitives.ReadInt64LittleEndian(announcement.AsSpan(2 + nameLength[0]));
        if (SnapshotPart.IsName(name) && length >= 0)
            return (name, length);
        Report($"File {Files + 1} has an invalid name or length: '{name}', {length} bytes. The rest was not read.");
        return null;
    }

    private async Task<bool> ReadFileAsync(string name, long length, string? folder, CancellationToken cancellationToken)
    {
        var begin = Bytes;
        var hash = new XxHash3();
        var path = folder is null ? null : Path.Combine(folder, name);
        var file = path is null ? Stream.Null : PrivateFile.Create(path);
        await using (file.ConfigureAwait(false))
        {
            for (var left = length; left > 0;)
            {
                var piece = _buffer.AsMemory(0, (int)Math.Min(left, BufferBytes));
                if (!await TryReadAsync(piece, $"file '{name}', which has {length} bytes and starts at byte {begin}", cancellationToken).ConfigureAwait(false))
                    return false;
                hash.Append(piece.Span);
                await file.WriteAsync(piece, cancellationToken).ConfigureAwait(false);
                left -= piece.Length;
            }
        }

        if (path is not null && FlushesFiles)
            DurableFile.SyncFile(path);
        Files++;
        var expected = new byte[BackupFormat.HashBytes];
        if (!await TryReadAsync(expected, $"the checksum of file '{name}'", cancellationToken).ConfigureAwait(false))
            return false;
        if (BinaryPrimitives.ReadUInt64LittleEndian(expected) != hash.GetCurrentHashAsUInt64())
            Report($"File '{name}' ({length} bytes, from byte {begin} on) has a wrong checksum.");
        return true;
    }

    private async Task ReadTrailerAsync(long contentBytes, CancellationToken cancellationToken)
    {
        var counts = new byte[BackupFormat.TrailerBytes - 1];
        if (!await TryReadAsync(counts, "the trailer", cancellationToken).ConfigureAwait(false))
            return;
        var files = BinaryPrimitives.ReadUInt32LittleEndian(counts);
        var bytes = BinaryPrimitives.ReadInt64LittleEndian(counts.AsSpan(sizeof(uint)));
        if (files != Files || bytes != contentBytes)
            Report($"According to the trailer, the backup has {files} files with {bytes} bytes. It has {Files} files with {contentBytes} bytes.");
        var digest = _whole.GetHashAndReset();
        var expected = new byte[BackupFormat.DigestBytes];
        if (!await TryReadAsync(expected, "the checksum of the whole backup", cancellationToken).ConfigureAwait(false))
            return;
        if (!expected.AsSpan().SequenceEqual(digest))
            Report("The checksum (SHA-256) of the whole backup is wrong.");
        else
            Digest = digest;
        if (await source.ReadAtLeastAsync(_buffer.AsMemory(0, 1), 1, throwOnEndOfStream: false, cancellationToken).ConfigureAwait(false) > 0)
            Report($"After the end of the backup, at byte {Bytes}, there is more data.");
    }

    private async Task<bool> IsHashRightAsync(ulong computed, string what, CancellationToken cancellationToken)
    {
        var expected = new byte[BackupFormat.HashBytes];
        if (!await TryReadAsync(expected, $"the checksum of this part: {what}", cancellationToken).ConfigureAwait(false))
            return false;
        if (BinaryPrimitives.ReadUInt64LittleEndian(expected) == computed)
            return true;
        Report($"{what} has a wrong checksum. The rest was not read.");
        return false;
    }

    private async Task<bool> TryReadAsync(Memory<byte> destination, string what, CancellationToken cancellationToken)
    {
        var count = await source.ReadAtLeastAsync(destination, destination.Length, throwOnEndOfStream: false, cancellationToken).ConfigureAwait(false);
        _whole.AppendData(destination.Span[..count]);
        Bytes += count;
        if (count == destination.Length)
            return true;
        Report($"The file ends too early, at byte {Bytes}, within {what}.");
        return false;
    }

    private void Report(string problem) => _problems.Add(problem);

    private RaftBackupInfo? Unreadable(string problem)
    {
        Report(problem);
        return null;
    }
}
