using System.Globalization;
using System.Text.Json;
using System.Text.Json.Serialization;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Raft.Backups;

/// <summary>
/// A backup file with one or many groups. The backup of a cluster is a <see cref="BackupFormat">header</see> with a
/// <see cref="ClusterBackupInfo"/>, followed by the backup of each group. The header has their lengths, so a group can
/// be read alone. A recovery point has the same form, with a <see cref="PointLink"/> in its header.
/// </summary>
internal sealed class BackupArchive
{
    private readonly string _path;
    private readonly Dictionary<string, (long Start, long Bytes)> _parts = [];

    private BackupArchive(string path, ClusterBackupInfo? manifest, IEnumerable<(string Name, long Bytes)> parts, long start)
    {
        (_path, Manifest) = (path, manifest);
        var groups = new List<string>();
        foreach (var (name, bytes) in parts)
        {
            groups.Add(name);
            _parts.Add(name, (start, bytes));
            start += bytes;
        }

        (Groups, End) = (groups, start);
    }

    /// <summary>The path of the file.</summary>
    public string FilePath => _path;

    /// <summary>Describes the backup of a cluster; null if the file has a single group.</summary>
    public ClusterBackupInfo? Manifest { get; }

    /// <summary>Null unless the file is a recovery point.</summary>
    public PointLink? Point { get; private init; }

    /// <inheritdoc cref="BackupReader.Origin"/>
    public BackupOrigin? Origin { get; private init; }

    /// <summary>The length that the file has according to its <see cref="Manifest"/>.</summary>
    public long End { get; }

    /// <summary>The names of the groups and shards, in the order of the file.</summary>
    public IReadOnlyList<string> Groups { get; }

    /// <summary>Reads the header of a file. Does not verify the rest.</summary>
    /// <exception cref="RaftStorageException">The file is not a backup, is newer, or its header is damaged.</exception>
    public static async Task<BackupArchive> OpenAsync(string path, CancellationToken cancellationToken) =>
        await OpenAsync(path, takesPoint: false, cancellationToken).ConfigureAwait(false);

    /// <inheritdoc cref="OpenAsync(string, CancellationToken)"/>
    public static async Task<BackupArchive> OpenAsync(string path, bool takesPoint, CancellationToken cancellationToken)
    {
        var source = BackupFile.Open(path);
        await using var closing = source.ConfigureAwait(false);
        using var reader = new BackupReader(source) { TakesPoint = takesPoint };
        if (await reader.ReadHeaderAsync(cancellationToken).ConfigureAwait(false) is { } single)
            return new(path, manifest: null, [(single.Group, long.MaxValue)], start: 0);
        return reader.Manifest is { } manifest
            ? new(path, manifest, manifest.Groups.Select(group => (group.Name, group.Bytes)), reader.Bytes)
            {
                Point = reader.Point,
                Origin = reader.Origin,
            }
            : throw new RaftStorageException($"'{path}' cannot be read: {string.Join(' ', reader.Problems)}");
    }

    /// <summary>Writes the header of a cluster's backup. The caller then writes the backup of each group.</summary>
    public static async Task WriteHeaderAsync(
        Stream destination, ClusterBackupInfo manifest, CancellationToken cancellationToken, PointLink? point = null,
        BackupOrigin? origin = null)
    {
        var json = JsonSerializer.SerializeToUtf8Bytes(
            new ArchiveHeader(manifest, point, origin), BackupHeaderJson.Default.ArchiveHeader);
        using var writer = new BackupWriter(destination);
        await writer.WriteHeaderAsync(manifest.ClusterVersion, json, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Verifies a backup of any kind, from start to end without seeking.</summary>
    /// <param name="source">The backup.</param>
    /// <param name="scratch">The folder in which one group at a time is unpacked; null for the system's temporary folder.</param>
    /// <param name="cancellationToken">Cancels the verification.</param>
    /// <param name="inspect">Receives the result of each group, and the folder with its state.</param>
    /// <param name="takesPoint">True to accept a recovery point too. Of its log entries, only the checksums are verified.</param>
    /// <exception cref="RaftStorageException">The backup is from a newer release.</exception>
    public static async Task<RaftVerification> VerifyAsync(
        Stream source, string? scratch, CancellationToken cancellationToken, Action<RaftVerification, string>? inspect = null,
        bool takesPoint = false)
    {
        using var reader = new BackupReader(source) { TakesPoint = takesPoint };
        var single = await reader.ReadHeaderAsync(cancellationToken).ConfigureAwait(false);
        if (reader.Manifest is not { } manifest)
        {
            return await InScratchAsync(
                scratch, inspect, folder => BackupFile.UnpackAsync(reader, single, folder, cancellationToken))
                .ConfigureAwait(false);
        }

        var (groups, problems) = (new List<RaftVerification>(), new List<string>());
        foreach (var group in manifest.Groups)
        {
            var part = new StreamPart(source, group.Bytes, ownsSource: false);
            await using var closing = part.ConfigureAwait(false);
            var checking = reader.Point?.Continued.Contains(group.Name) == true
                ? UnpackEntriesAsync(part, group, folder: null, cancellationToken)
                : InScratchAsync(scratch, inspect, folder => UnpackPartAsync(part, group, folder, cancellationToken));
            var found = await checking.ConfigureAwait(false);
            groups.Add(found);
            problems.AddRange(found.Problems.Select(problem => $"Group '{group.Name}': {problem}"));

            // After damage, the next group is still at its place.
            await part.CopyToAsync(Stream.Null, cancellationToken).ConfigureAwait(false);
            if (part.Left > 0)
            {
                problems.Add($"The file ends too early, in group {groups.Count} of {manifest.Groups.Count}.");
                break;
            }
        }

        if (await source.ReadAsync(new byte[1], cancellationToken).ConfigureAwait(false) > 0)
            problems.Add("There are more bytes after the last group.");
        return Sum(manifest, groups, problems, reader.Bytes) with { IsPoint = reader.Point is not null };
    }

    /// <summary>Returns the reason why a header with a right checksum is invalid; null if it is valid.</summary>
    public static string? FindProblem(ClusterBackupInfo manifest)
    {
        const long MaxGroupBytes = 1L << 48;
        if (manifest is not { Id: not null, Cluster: not null, Service: not null, Groups.Count: > 0, Sets: not null })
            return "it is incomplete";
        var names = new HashSet<string>();
        if (!manifest.Groups.All(group => group is { Bytes: > 0 and < MaxGroupBytes } && PathNames.IsGroup(group.Name) && names.Add(group.Name)))
            return "a group has an invalid name or length";
        return manifest.Sets.All(set => set is { Count: > 0, Replicas: > 0, Name.Length: > 0 } && Enumerable.Range(0, set.Count)
            .All(shard => names.Contains(string.Create(CultureInfo.InvariantCulture, $"{set.Name}.{shard}"))))
            ? null
            : "a shard set lacks a shard";
    }

    /// <summary>Unpacks a group of a cluster's backup, and checks that it is the one that the header describes.</summary>
    public static async Task<BackupFile.Unpacked> UnpackPartAsync(
        Stream part, ClusterBackupGroup group, string folder, CancellationToken cancellationToken)
    {
        using var reader = new BackupReader(part);
        var info = await reader.ReadHeaderAsync(cancellationToken).ConfigureAwait(false);
        return RefuseOther(reader, info, group) is { } refusal
            ? new(refusal, Digest: null)
            : await BackupFile.UnpackAsync(reader, info, folder, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>
    /// Like <see cref="UnpackPartAsync"/>, for a group of which a recovery point has a <see cref="LogExcerpt"/>.
    /// </summary>
    public static async Task<RaftVerification> UnpackEntriesAsync(
        Stream part, ClusterBackupGroup group, string? folder, CancellationToken cancellationToken)
    {
        using var reader = new BackupReader(part) { FlushesFiles = false };
        var info = await reader.ReadHeaderAsync(cancellationToken).ConfigureAwait(false);
        if (RefuseOther(reader, info, group) is { } refusal)
            return refusal;
        if (info is not null)
            await reader.ReadFilesAsync(folder, cancellationToken).ConfigureAwait(false);
        return new()
        {
            Problems = reader.Problems,
            Backup = info,
            Files = reader.Files,
            Bytes = reader.Bytes,
            AppliedIndex = group.Index,
        };
    }

    /// <summary>Opens the part of one group. Its bytes are a complete backup of that group.</summary>
    /// <exception cref="ArgumentException">The backup does not have the group.</exception>
    public Stream OpenGroup(string group, Action<int>? progressed = null)
    {
        if (!_parts.TryGetValue(group, out var part))
            throw new ArgumentException($"The backup '{_path}' has no group '{group}'. It has {string.Join(", ", Groups)}.");
        var file = BackupFile.Open(_path);
        file.Position = Math.Min(part.Start, file.Length);
        return new StreamPart(file, part.Bytes, ownsSource: true) { Progressed = progressed };
    }

    /// <summary>Verifies one group, and unpacks its state into an empty folder.</summary>
    /// <exception cref="ArgumentException">The backup does not have the group.</exception>
    public async Task<BackupFile.Unpacked> UnpackAsync(string group, string folder, CancellationToken cancellationToken)
    {
        var part = OpenGroup(group);
        await using var closing = part.ConfigureAwait(false);
        return Manifest?.Groups.First(one => one.Name == group) is { } listed
            ? await UnpackPartAsync(part, listed, folder, cancellationToken).ConfigureAwait(false)
            : await BackupFile.UnpackAsync(part, folder, cancellationToken).ConfigureAwait(false);
    }

    private static RaftVerification? RefuseOther(BackupReader reader, RaftBackupInfo? info, ClusterBackupGroup group) =>
        reader.Problems.Count == 0 && (info is null || ClusterBackupGroup.Of(info, group.Bytes) != group)
            ? new() { Problems = ["Its data belongs to another group or another backup."] }
            : null;

    private static async Task<RaftVerification> InScratchAsync(
        string? scratch, Action<RaftVerification, string>? inspect, Func<string, Task<BackupFile.Unpacked>> unpack)
    {
        using var folder = new ScratchSpace(scratch);
        var found = (await unpack(folder.Location).ConfigureAwait(false)).Verification;
        inspect?.Invoke(found, folder.Location);
        return found;
    }

    private static RaftVerification Sum(ClusterBackupInfo manifest, List<RaftVerification> groups, List<string> problems, long headerBytes) =>
        groups[0] with
        {
            Cluster = manifest,
            Groups = groups,
            Problems = problems,
            Files = groups.Sum(group => group.Files),
            Bytes = headerBytes + groups.Sum(group => group.Bytes),
            Sessions = groups.Sum(group => group.Sessions),
            Records = new SortedDictionary<string, long>(
                groups.SelectMany(group => group.Records).AggregateBy(table => table.Key, 0L, (sum, table) => sum + table.Value).ToDictionary(),
                StringComparer.Ordinal),
        };
}

/// <summary>The JSON in the header of a cluster's backup. The header of a single group has no such property.</summary>
internal sealed record ArchiveHeader(
    ClusterBackupInfo? WholeCluster,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] PointLink? Point,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] BackupOrigin? Origin = null);

/// <summary>Places a scheduled backup among the other files, without a clock. A restore does not need it.</summary>
/// <param name="After">The name of the last good file before it; null for the first backup.</param>
/// <param name="UnknownPoint">A point whose writes the cluster lacks, if one was found since the last backup.</param>
internal sealed record BackupOrigin(string? After, string? UnknownPoint);

/// <summary>Makes a file a recovery point: it continues a backup, or another point.</summary>
/// <param name="Previous">The name of that file.</param>
/// <param name="PreviousId">Its <see cref="ClusterBackupInfo.Id"/>.</param>
/// <param name="Continued">The groups whose part is a <see cref="LogExcerpt"/>. The others have a checkpoint.</param>
internal sealed record PointLink(string Previous, string PreviousId, HashSet<string> Continued)
{
    public string? FindProblem() => this is { Previous: not null, PreviousId: not null, Continued: not null }
        ? null
        : "it does not name the previous file";
}

/// <summary>The next bytes of a stream, as a stream of their own.</summary>
internal sealed class StreamPart(Stream source, long length, bool ownsSource) : Stream
{
    /// <summary>The number of bytes that were not read.</summary>
    public long Left { get; private set; } = length;

    /// <summary>Receives the size of each read.</summary>
    public Action<int>? Progressed { get; init; }

    public override bool CanRead => true;
    public override bool CanSeek => false;
    public override bool CanWrite => false;
    public override long Length => throw new NotSupportedException();
    public override long Position { get => throw new NotSupportedException(); set => throw new NotSupportedException(); }

    public override async ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default) =>
        Left == 0 ? 0 : Count(await source.ReadAsync(buffer[..Limit(buffer.Length)], cancellationToken).ConfigureAwait(false));

    public override Task<int> ReadAsync(byte[] buffer, int offset, int count, CancellationToken cancellationToken) =>
        ReadAsync(buffer.AsMemory(offset, count), cancellationToken).AsTask();

    public override int Read(byte[] buffer, int offset, int count) => Count(source.Read(buffer, offset, Limit(count)));

    public override void Flush()
    {
    }

    public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();
    public override void SetLength(long value) => throw new NotSupportedException();
    public override void Write(byte[] buffer, int offset, int count) => throw new NotSupportedException();

    protected override void Dispose(bool disposing)
    {
        if (disposing && ownsSource)
            source.Dispose();
        base.Dispose(disposing);
    }

    private int Limit(int count) => (int)Math.Min(count, Left);

    private int Count(int read)
    {
        Left -= read;
        Progressed?.Invoke(read);
        return read;
    }
}
