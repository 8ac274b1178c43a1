using System.Buffers.Binary;
using System.IO.Hashing;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Snapshots;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Raft.Backups;

/// <summary>
/// Writes a backup of a running replica to a stream. The backup is a checkpoint of the state. The checkpoint is consistent, because the changes of each log entry are written in
/// one batch with the position (SAFETY 5). The replica continues to apply entries. Only RocksDB's flush at the start slows it down.
/// </summary>
internal sealed class GroupBackup(
    GroupFolder folder, IReadOnlyList<string> voters, IReadOnlyList<IReplicatedTable> tables, VersionTable versions,
    StateStore state, RunningCopies copies, string dataDirectory, TimeProvider time)
{
    public async Task<RaftBackupInfo> WriteAsync(Stream destination, CancellationToken cancellationToken)
    {
        var checkpoint = NewCopy();
        try
        {
            // RocksDB blocks until its memory table is on disk, so use a separate thread.
            var position = await copies.RunAsync(() => state.Checkpoint(checkpoint)).ConfigureAwait(false);
            var info = Describe(position);
            using var writer = new BackupWriter(destination);
            await writer.WriteAsync(info, checkpoint, cancellationToken).ConfigureAwait(false);
            return info;
        }
        finally
        {
            BackupCopies.Delete(checkpoint);
        }
    }

    /// <inheritdoc cref="RaftGroup.PinBackup"/>
    public PinnedBackup Pin(LogExcerpt excerpt, CancellationToken closing)
    {
        var copy = NewCopy();
        var point = state.Mark();
        return new(point, Describe(point.Position), copy, excerpt, copies, closing);
    }

    private string NewCopy() => BackupCopies.NewPath(dataDirectory, folder.Members.Group);

    private RaftBackupInfo Describe(AppliedPosition position) => new()
    {
        FormatVersion = BackupFormat.VersionAt(versions.Current),
        Cluster = folder.Members.Cluster,
        Group = folder.Members.Group,
        Incarnation = folder.Members.Incarnation ?? string.Empty,
        Member = folder.Members.Member,
        Voters = voters,
        Index = position.Index,
        Term = position.Term,
        Commands = position.Commands,
        LastCommand = position.Time,
        ClusterTables = [.. tables.Where(table => table.DescribesCluster).Select(table => table.Name)],
        Created = time.GetUtcNow(),
    };
}

/// <summary>Writes a <see cref="BackupFormat">backup</see>: the header, the files, and the trailer.</summary>
internal sealed class BackupWriter(Stream destination) : IDisposable
{
    private const int BufferBytes = 256 << 10;

    private readonly IncrementalHash _whole = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
    private readonly byte[] _buffer = new byte[BufferBytes];
    private uint _files;
    private long _bytes;

    /// <summary>The number of bytes that were written.</summary>
    public long Bytes { get; private set; }

    /// <summary>Receives the size of each write.</summary>
    public Action<int>? Progressed { get; init; }

    /// <summary>Returns the number of bytes that <see cref="WriteAsync(RaftBackupInfo, string, CancellationToken)"/> writes.</summary>
    public static long Measure(RaftBackupInfo info, string checkpoint) =>
        BackupFormat.Magic.Length + (2 * sizeof(uint)) + Encode(info).Length + BackupFormat.HashBytes
        + FilesOf(checkpoint).Sum(file => 2 + file.Name.Length + sizeof(long) + file.Length + (2 * BackupFormat.HashBytes))
        + BackupFormat.TrailerBytes + BackupFormat.DigestBytes;

    public async Task WriteAsync(RaftBackupInfo info, string checkpoint, CancellationToken cancellationToken)
    {
        await WriteHeaderAsync(info.FormatVersion, Encode(info), cancellationToken).ConfigureAwait(false);
        foreach (var file in FilesOf(checkpoint))
            await WriteFileAsync(file, cancellationToken).ConfigureAwait(false);
        await WriteTrailerAsync(cancellationToken).ConfigureAwait(false);
        await destination.FlushAsync(cancellationToken).ConfigureAwait(false);
    }

    public void Dispose() => _whole.Dispose();

    public async Task WriteHeaderAsync(int version, byte[] json, CancellationToken cancellationToken)
    {
        var header = new byte[BackupFormat.Magic.Length + (2 * sizeof(uint)) + json.Length];
        BackupFormat.Magic.CopyTo(header);
        BinaryPrimitives.WriteUInt32LittleEndian(header.AsSpan(8), (uint)version);
        BinaryPrimitives.WriteUInt32LittleEndian(header.AsSpan(12), (uint)json.Length);
        json.CopyTo(header.AsSpan(16));
        await WriteHashedAsync(header, cancellationToken).ConfigureAwait(false);
    }

    private async Task WriteFileAsync(FileInfo source, CancellationToken cancellationToken)
    {
        var file = source.OpenRead();
        await using var closing = file.ConfigureAwait(false);
        var length = file.Length;
        var name = Encoding.ASCII.GetBytes(source.Name);
        var announcement = new byte[2 + name.Length + sizeof(long)];
        announcement[0] = BackupFormat.FileMark;
        announcement[1] = (byte)name.Length;
        name.CopyTo(announcement.AsSpan(2));
        BinaryPrimitives.WriteInt64LittleEndian(announcement.AsSpan(2 + name.Length), length);
        await WriteHashedAsync(announcement, cancellationToken).ConfigureAwait(false);

        var hash = new XxHash3();
        for (var left = length; left > 0;)
        {
            var count = await file.ReadAtLeastAsync(_buffer.AsMemory(0, (int)Math.Min(left, BufferBytes)), 1, throwOnEndOfStream: true, cancellationToken).ConfigureAwait(false);
            hash.Append(_buffer.AsSpan(0, count));
            await WriteAsync(_buffer.AsMemory(0, count), cancellationToken).ConfigureAwait(false);
            left -= count;
        }

        await WriteAsync(Encode(hash.GetCurrentHashAsUInt64()), cancellationToken).ConfigureAwait(false);
        _files++;
        _bytes += length;
    }

    private async Task WriteTrailerAsync(CancellationToken cancellationToken)
    {
        var trailer = new byte[BackupFormat.TrailerBytes];
        trailer[0] = BackupFormat.EndMark;
        BinaryPrimitives.WriteUInt32LittleEndian(trailer.AsSpan(1), _files);
        BinaryPrimitives.WriteInt64LittleEndian(trailer.AsSpan(5), _bytes);
        await WriteAsync(trailer, cancellationToken).ConfigureAwait(false);
        await WriteAsync(_whole.GetHashAndReset(), cancellationToken).ConfigureAwait(false);
    }

    private async Task WriteHashedAsync(byte[] bytes, CancellationToken cancellationToken)
    {
        await WriteAsync(bytes, cancellationToken).ConfigureAwait(false);
        await WriteAsync(Encode(XxHash3.HashToUInt64(bytes)), cancellationToken).ConfigureAwait(false);
    }

    private async ValueTask WriteAsync(ReadOnlyMemory<byte> bytes, CancellationToken cancellationToken)
    {
        _whole.AppendData(bytes.Span);
        Bytes += bytes.Length;
        Progressed?.Invoke(bytes.Length);
        await destination.WriteAsync(bytes, cancellationToken).ConfigureAwait(false);
    }

    private static IEnumerable<FileInfo> FilesOf(string checkpoint) => new DirectoryInfo(checkpoint).GetFiles()
        .Where(file => SnapshotPart.IsName(file.Name)).OrderBy(file => file.Name, StringComparer.Ordinal);

    private static byte[] Encode(RaftBackupInfo info) =>
        JsonSerializer.SerializeToUtf8Bytes(info, BackupHeaderJson.Default.RaftBackupInfo);

    private static byte[] Encode(ulong hash)
    {
        var bytes = new byte[sizeof(ulong)];
        BinaryPrimitives.WriteUInt64LittleEndian(bytes, hash);
        return bytes;
    }
}
