using System.Text.Json.Serialization;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Storage;
using Orleans.Replication.Raft.Upgrade.Format1;

namespace Orleans.Replication.Raft.Backups;

/// <summary>Reads and writes backups as files.</summary>
internal static class BackupFile
{
    private const int BufferBytes = 128 << 10;

    /// <summary>The result of reading a backup to its end, or to the place where it is damaged.</summary>
    /// <param name="Verification">The problems and the counts.</param>
    /// <param name="Digest">The SHA-256 of the backup; null if the backup is damaged.</param>
    internal sealed record Unpacked(RaftVerification Verification, byte[]? Digest);

    /// <exception cref="RaftStorageException">The file does not exist, or cannot be opened.</exception>
    public static FileStream Open(string path)
    {
        try
        {
            return new FileStream(path, FileMode.Open, FileAccess.Read, FileShare.Read, BufferBytes, FileOptions.SequentialScan);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new RaftStorageException($"The backup '{path}' cannot be opened: {e.Message}", e);
        }
    }

    /// <summary>Writes a backup to a new file. The file gets its name only after all its data is on disk.</summary>
    /// <exception cref="RaftStorageException">The file exists already.</exception>
    public static async Task<T> WriteAsync<T>(string path, Func<FileStream, Task<T>> write)
    {
        if (File.Exists(path))
            throw new RaftStorageException($"'{path}' exists already, and a backup does not replace files. Choose another name.");
        T info = default!;
        await WholeFile.WriteAsync(path, async file => info = await write(file).ConfigureAwait(false)).ConfigureAwait(false);
        return info;
    }

    /// <summary>Writes a backup to a new file, and verifies it. The file gets its name only if it is intact and on disk.</summary>
    public static async Task<RaftVerification> WriteVerifiedAsync(
        string path, Func<Stream, Task> write, CancellationToken cancellationToken,
            Action<RaftVerification, string>? inspect = null)
    {
        RaftVerification verified = null!;
        await WholeFile.WriteAsync(path, write, async unfinished =>
        {
            verified = await VerifyAsync(unfinished, Path.GetDirectoryName(unfinished), inspect, cancellationToken).ConfigureAwait(false);
            return verified.IsWhole;
        }).ConfigureAwait(false);
        return verified;
    }

    /// <summary>Like <see cref="BackupArchive.VerifyAsync"/>, for a file.</summary>
    public static async Task<RaftVerification> VerifyAsync(
        string path, string? scratch, Action<RaftVerification, string>? inspect, CancellationToken cancellationToken,
        bool takesPoint = false)
    {
        var source = Open(path);
        await using var closing = source.ConfigureAwait(false);
        return await BackupArchive.VerifyAsync(source, scratch, cancellationToken, inspect, takesPoint).ConfigureAwait(false);
    }

    /// <summary>Verifies a backup, and unpacks its state into an empty folder. Converts a state of format 1.</summary>
    /// <remarks>Of the backup of a cluster, unpacks the first group.</remarks>
    /// <exception cref="RaftStorageException">The file does not exist, or cannot be opened.</exception>
    public static async Task<Unpacked> UnpackAsync(string path, string folder, CancellationToken cancellationToken)
    {
        var source = Open(path);
        await using var closing = source.ConfigureAwait(false);
        return await UnpackAsync(source, folder, cancellationToken).ConfigureAwait(false);
    }

    /// <inheritdoc cref="UnpackAsync(string, string, CancellationToken)"/>
    public static async Task<Unpacked> UnpackAsync(Stream source, string folder, CancellationToken cancellationToken)
    {
        using var reader = new BackupReader(source);
        var info = await reader.ReadHeaderAsync(cancellationToken).ConfigureAwait(false);
        if (reader.Manifest?.Groups[0] is not { } first)
            return await UnpackAsync(reader, info, folder, cancellationToken).ConfigureAwait(false);
        var part = new StreamPart(source, first.Bytes, ownsSource: false);
        await using var closing = part.ConfigureAwait(false);
        return await BackupArchive.UnpackPartAsync(part, first, folder, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Unpacks the backup of one group, after its header was read. <paramref name="info"/> is null if that failed.</summary>
    public static async Task<Unpacked> UnpackAsync(BackupReader reader, RaftBackupInfo? info, string folder, CancellationToken cancellationToken)
    {
        if (info is not null)
            await reader.ReadFilesAsync(folder, cancellationToken).ConfigureAwait(false);
        var verification = new RaftVerification { Problems = reader.Problems, Backup = info, Files = reader.Files, Bytes = reader.Bytes };
        if (info is null || reader.Problems.Count > 0)
            return new Unpacked(verification, null);

        if (Format1State.ConvertUnpacked(folder, cancellationToken) is { } unreadable)
            return new Unpacked(verification with { Problems = [unreadable] }, null);

        var state = StateCheck.Run(folder, "The state in the backup");
        List<string> problems = [.. state.Problems];
        if (problems.Count == 0 && (state.Position.Index != info.Index || state.Position.Term != info.Term || state.Position.Commands != info.Commands))
        {
            problems.Add(
                $"The state in the backup ends at entry {state.Position.Index} of term {state.Position.Term}, command {state.Position.Commands}; "
                + $"according to its header, it ends at entry {info.Index} of term {info.Term}, command {info.Commands}.");
        }

        return new Unpacked(
            verification with { Problems = problems, Records = state.Records, Sessions = state.Sessions, AppliedIndex = state.Position.Index }, reader.Digest);
    }
}

/// <summary>
/// The format of a backup. It is one little-endian file, which can be read from start to end without seeking.
/// <code>
/// header:  "ORLRBKUP", version u32, length u32, JSON (RaftBackupInfo), XxHash3 u64 of everything before
///          (the same in all later versions, so that a newer backup can be told from a damaged one)
/// a file:  'F', name length u8, name (ASCII), length i64, XxHash3 u64 of these; content; XxHash3 u64 of the content
/// trailer: 'E', files u32, bytes of content i64, SHA-256 of everything before
/// </code>
/// The header of each file has its own checksum, so that a damaged length is found before it is used. The files are a RocksDB checkpoint, which also contains the applied position.
/// </summary>
internal static class BackupFormat
{
    /// <summary>The version of a backup of a group whose cluster version has never risen.</summary>
    public const int Version = 1;
    public const int MaxHeaderBytes = 4 << 20;
    public const int MaxFiles = 1_000_000;
    public const byte FileMark = (byte)'F';
    public const byte EndMark = (byte)'E';
    public const int HashBytes = sizeof(ulong);
    public const int DigestBytes = 32;
    public const int TrailerBytes = 1 + sizeof(uint) + sizeof(long);

    public static ReadOnlySpan<byte> Magic => "ORLRBKUP"u8;

    /// <summary>Returns the version of a backup. From 3 on, it is the cluster version, so that older software refuses it.</summary>
    public static int VersionAt(int clusterVersion) => clusterVersion > ClusterVersions.Unstated ? clusterVersion : Version;
}

[JsonSerializable(typeof(RaftBackupInfo))]
[JsonSerializable(typeof(ArchiveHeader))]
internal sealed partial class BackupHeaderJson : JsonSerializerContext;
