using System.Globalization;
using System.IO.Hashing;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.RegularExpressions;
using Orleans.Replication.Raft.Snapshots;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Raft.Upgrade.Format1;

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

    private static Format1Members ReadMembers(string path)
    {
        var version = Format1Guard.ReadVersion(path) ?? throw RaftStorageException.Damage($"'{path}' is missing or damaged.");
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

[JsonSerializable(typeof(Format1Members))]
internal sealed partial class Format1Json : JsonSerializerContext;
