using System.IO.Hashing;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Raft.Snapshots;

/// <summary>The description of a snapshot's files. It is written last: a snapshot folder without a manifest is incomplete.</summary>
/// <param name="Version">The format version. Version 1 contains no files and no checksum.</param>
/// <param name="Group">The name of the group.</param>
/// <param name="Index">The last log entry in the snapshot.</param>
/// <param name="Term">The term of this entry.</param>
/// <param name="Files">The files, sorted by name.</param>
/// <param name="Checksum">The checksum of the whole snapshot (<see cref="SnapshotChecksums.OfWhole"/>).</param>
internal sealed record SnapshotManifest(
    int Version, string Group, long Index, long Term, IReadOnlyList<SnapshotPart>? Files = null, ulong Checksum = 0)
{
    public const int FormatVersion = 2;
    public const string FileName = "snapshot.json";

    private const int VersionWithoutFiles = 1;

    /// <summary>Creates a manifest for a complete set of files.</summary>
    public static SnapshotManifest Of(string group, long index, long term, IReadOnlyList<SnapshotPart> files) =>
        new(FormatVersion, group, index, term, files, SnapshotChecksums.OfWhole(index, term, files));

    public void Write(string folder) =>
        DurableFile.WriteText(Path.Combine(folder, FileName), JsonSerializer.Serialize(this, SnapshotManifestJson.Default.SnapshotManifest));

    /// <returns>The manifest; null if the snapshot is incomplete.</returns>
    /// <exception cref="RaftStorageException">The snapshot has another format version or group. Or it is damaged: the manifest is invalid, or a file is missing or has the wrong length.</exception>
    public static SnapshotManifest? Read(string folder, string group)
    {
        var path = Path.Combine(folder, FileName);
        if (!StoredPath.Exists(path))
            return null;
        SnapshotManifest? manifest;
        try
        {
            manifest = JsonSerializer.Deserialize(File.ReadAllText(path), SnapshotManifestJson.Default.SnapshotManifest);
        }
        catch (JsonException e)
        {
            throw RaftStorageException.Damage($"'{path}' is damaged: {e.Message}", e);
        }

        if (manifest?.Version > FormatVersion)
            throw RaftStorageException.Newer($"'{path}'", manifest.Version, FormatVersion);
        if (manifest is not { Version: FormatVersion or VersionWithoutFiles } || manifest.Group != group)
        {
            throw new RaftStorageException(
                $"'{path}' has format version {manifest?.Version} and belongs to group '{manifest?.Group}'. Expected: version {FormatVersion} and group '{group}'.");
        }

        if (manifest.Version == FormatVersion)
            manifest.RequireFiles(path, folder);
        return manifest;
    }

    private void RequireFiles(string path, string folder)
    {
        if (Files is not { Count: > 0 } || Checksum != SnapshotChecksums.OfWhole(Index, Term, Files))
            throw RaftStorageException.Damage($"'{path}' is damaged: its checksum is wrong.");
        foreach (var part in Files)
        {
            var file = new FileInfo(Path.Combine(folder, part.Name));
            if (!SnapshotPart.IsName(part.Name) || !StoredPath.Exists(file.FullName) || file.Length != part.Length)
                throw RaftStorageException.Damage($"'{file.FullName}' is damaged: it has {(file.Exists ? file.Length : 0)} bytes instead of {part.Length}.");
        }
    }
}

[JsonSerializable(typeof(SnapshotManifest))]
internal sealed partial class SnapshotManifestJson : JsonSerializerContext;

/// <summary>One file of a snapshot.</summary>
/// <param name="Name">The file's name in the snapshot's folder.</param>
/// <param name="Length">The length in bytes.</param>
/// <param name="Checksum">The XxHash3 of the file's content.</param>
internal readonly record struct SnapshotPart(string Name, long Length, ulong Checksum)
{
    /// <summary>
    /// True if a file with this name can be part of the state. False for RocksDB's own logs, its lock file and the manifest of a snapshot. False also for a name that leads to
    /// another folder, because names may come from other members or from backups.
    /// </summary>
    public static bool IsName(string? name) =>
        PathNames.IsFile(name) && name != "LOCK" && !name!.StartsWith("LOG", StringComparison.Ordinal) && !name.StartsWith(SnapshotManifest.FileName, StringComparison.Ordinal);
}

/// <summary>Calculates the checksums of a snapshot's files, and of the whole snapshot (SAFETY 11).</summary>
internal static class SnapshotChecksums
{
    /// <summary>Reads a file and calculates its checksum.</summary>
    public static ulong OfFile(string path)
    {
        using var file = new FileStream(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete, bufferSize: 1 << 20, FileOptions.SequentialScan);
        var hash = new XxHash3();
        hash.Append(file);
        return hash.GetCurrentHashAsUInt64();
    }

    /// <summary>Calculates the checksum of the whole snapshot: its log index and term, and the name, length and content of every file.</summary>
    public static ulong OfWhole(long index, long term, IEnumerable<SnapshotPart> parts)
    {
        var hash = new XxHash3();
        Append(index);
        Append(term);
        foreach (var part in parts)
        {
            var name = Encoding.UTF8.GetBytes(part.Name);
            Append(name.Length);
            hash.Append(name);
            Append(part.Length);
            Append(unchecked((long)part.Checksum));
        }

        return hash.GetCurrentHashAsUInt64();

        void Append(long number)
        {
            Span<byte> bytes = stackalloc byte[sizeof(long)];
            System.Buffers.Binary.BinaryPrimitives.WriteInt64LittleEndian(bytes, number);
            hash.Append(bytes);
        }
    }
}
