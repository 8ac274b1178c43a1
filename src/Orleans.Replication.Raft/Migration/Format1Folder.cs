using System.Globalization;
using System.IO.Hashing;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.RegularExpressions;

namespace Orleans.Replication.Raft.Migration;

/// <summary>The folder of a group in format 1. It is only read, and stays locked until this object is disposed.</summary>
internal sealed partial class Format1Folder : IDisposable
{
    private readonly FileStream? _lock;

    /// <exception cref="RaftStorageException">The folder is in use, is damaged, or has another format.</exception>
    public Format1Folder(string path)
    {
        Path = path;
        _lock = TakeLock(System.IO.Path.Combine(path, "lock"));
        try
        {
            Members = ReadMembers(System.IO.Path.Combine(path, "members"));
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    public string Path { get; }

    public Format1Members Members { get; }

    /// <summary>Returns the names of the groups in a data folder, sorted.</summary>
    public static List<string> GroupsIn(string dataDirectory)
    {
        var groups = new DirectoryInfo(GroupFolder.GroupsIn(dataDirectory));
        return groups.Exists
            ? [.. groups.EnumerateDirectories().Select(group => group.Name).Where(PathNames.IsGroup).Order(StringComparer.Ordinal)]
            : [];
    }

    /// <summary>Refuses a data folder that has a group in format 1. Call this before anything in the folder is created or changed.</summary>
    /// <exception cref="RaftStorageException">A group has format 1.</exception>
    public static void RefuseAny(string dataDirectory)
    {
        foreach (var group in GroupsIn(dataDirectory))
            Refuse(GroupFolder.PathOf(dataDirectory, group));
    }

    /// <summary>Refuses the folder of a group if it has format 1.</summary>
    /// <exception cref="RaftStorageException">The group has format 1.</exception>
    public static void Refuse(string groupFolder)
    {
        if (IsFormat1(groupFolder))
            throw Refusal(groupFolder);
    }

    /// <summary>
    /// Creates the error for a folder in format 1. A member must not convert its own folder: it may lack acknowledged writes, and
    /// each member would get another state.
    /// </summary>
    public static RaftStorageException Refusal(string groupFolder) => new(
        $"'{groupFolder}' has format version 1, which needs a migration. Nothing was changed. Stop all silos, and run "
        + "'orleans-replication migrate FILE --from DIR DIR DIR' with their data folders. Then restore FILE on each of them. See docs/migration.md.");

    /// <summary>True if the folder has format 1. If 'members' is unreadable, the log shows it: only format 1 has one here.</summary>
    public static bool IsFormat1(string groupFolder) =>
        ReadVersion(System.IO.Path.Combine(groupFolder, "members")) is { } version
            ? version == 1
            : File.Exists(System.IO.Path.Combine(groupFolder, "log", "checkpoint"));

    /// <summary>Returns the state or the snapshot with the highest index; null if the member has applied nothing.</summary>
    /// <exception cref="RaftStorageException">A state is damaged.</exception>
    public (string Path, AppliedPosition Position)? FindNewestState()
    {
        var pointer = System.IO.Path.Combine(Path, "state", "current");
        if (!File.Exists(pointer) || !uint.TryParse(File.ReadAllText(pointer), NumberStyles.None, CultureInfo.InvariantCulture, out var generation))
            throw RaftStorageException.Damage($"'{pointer}' is missing or damaged.");

        // A member that was killed while it installed a snapshot has an older state than that snapshot.
        var snapshots = new DirectoryInfo(System.IO.Path.Combine(Path, "snapshots"));
        var complete = (snapshots.Exists ? snapshots.GetDirectories() : [])
            .Where(snapshot => snapshot.Name.All(char.IsAsciiDigit) && snapshot.EnumerateFiles(SnapshotManifest.FileName).Any())
            .Select(snapshot => snapshot.FullName);
        (string Path, AppliedPosition Position)? newest = null;
        foreach (var state in complete.Prepend(System.IO.Path.Combine(Path, "state", generation.ToString(CultureInfo.InvariantCulture))))
        {
            if (Format1State.ReadPosition(state) is { } position && position.Index > (newest?.Position.Index ?? 0))
                newest = (state, position);
        }

        return newest;
    }

    public void Dispose() => _lock?.Dispose();

    /// <summary>Takes the lock that a running silo holds. Creates no file, and also works on a read-only disk.</summary>
    private static FileStream? TakeLock(string path)
    {
        try
        {
            return File.Exists(path) ? new FileStream(path, FileMode.Open, FileAccess.Read, FileShare.None) : null;
        }
        catch (IOException e)
        {
            throw new RaftStorageException($"'{path}' is locked: the folder is in use, or is given twice. Stop all silos first. ({e.Message})", e);
        }
    }

    private static int? ReadVersion(string members)
    {
        try
        {
            return File.Exists(members) ? JsonSerializer.Deserialize(File.ReadAllText(members), Format1Json.Default.FolderVersion)?.Version : null;
        }
        catch (JsonException)
        {
            return null;
        }
    }

    private static Format1Members ReadMembers(string path)
    {
        var version = ReadVersion(path) ?? throw RaftStorageException.Damage($"'{path}' is missing or damaged.");
        if (version != 1)
        {
            throw new RaftStorageException(
                $"'{path}' has format version {version}. Only folders of format version 1 need a migration. "
                + "If other groups have version 1, move this one out of 'groups', or choose them with --group.");
        }

        try
        {
            var text = File.ReadAllText(path);
            var members = JsonSerializer.Deserialize(text, Format1Json.Default.Format1Members)!;
            return members.Checksum == XxHash3.HashToUInt64(Encoding.UTF8.GetBytes(InChecksum().Replace(text, "0", 1)))
                ? members
                : throw RaftStorageException.Damage($"'{path}' is damaged: its checksum is wrong.");
        }
        catch (JsonException e)
        {
            throw RaftStorageException.Damage($"'{path}' is damaged: {e.Message}", e);
        }
    }

    [GeneratedRegex("(?<=\"Checksum\": )[0-9]+")]
    private static partial Regex InChecksum();
}

/// <summary>The fields of the file 'members' in format 1 that a migration needs. <see cref="MembersFile"/> describes them.</summary>
internal sealed record Format1Members(
    ulong Checksum, string Cluster, string Group, string Member, IReadOnlyList<string> Voters,
    bool Admitted, bool LogBegun, string? Incarnation, long Base, long RecoveredAt);

/// <summary>The field that the file 'members' has in every format.</summary>
internal sealed record FolderVersion(int? Version);

[JsonSerializable(typeof(Format1Members))]
[JsonSerializable(typeof(FolderVersion))]
internal sealed partial class Format1Json : JsonSerializerContext;
