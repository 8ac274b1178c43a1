using System.Globalization;
using System.Net;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Raft.Backups;

/// <summary>The folder of a group on a stopped member. It stays locked until this object is disposed.</summary>
internal sealed class HeldFolder : IDisposable
{
    private readonly FileStream? _lock;
    private readonly string _dataDirectory;
    private LogRecovery? _log;

    private HeldFolder(string dataDirectory, string path, string group, FileStream? @lock)
    {
        _dataDirectory = dataDirectory;
        Path = path;
        Group = group;
        _lock = @lock;
    }

    public string Path { get; }

    public string Group { get; }

    public string DataDirectory => _dataDirectory;

    public string State => System.IO.Path.Combine(Path, "state");

    public string Snapshots => System.IO.Path.Combine(Path, "snapshots");

    public string Members => System.IO.Path.Combine(Path, "members");

    /// <summary>The index of the newest snapshot, from its folder name; 0 if there is none.</summary>
    public long NewestSnapshot => SnapshotFolders.Select(folder => folder.Index).DefaultIfEmpty(0).Max();

    /// <summary>The snapshot folders, with the index from their names.</summary>
    public IEnumerable<(string Path, long Index)> SnapshotFolders => Directory.Exists(Snapshots)
        ? Directory.EnumerateDirectories(Snapshots)
            .Select(folder => (folder, long.TryParse(System.IO.Path.GetFileName(folder), NumberStyles.None, CultureInfo.InvariantCulture, out var index) ? index : -1))
            .Where(folder => folder.Item2 >= 0)
        : [];

    /// <exception cref="RaftStorageException">The folder does not exist, or is in use.</exception>
    public static HeldFolder Take(string dataDirectory, string group)
    {
        DataFolderVersion.RequireKnown(dataDirectory);
        var path = GroupFolder.PathOf(dataDirectory, group);
        if (!Directory.Exists(path))
            throw new RaftStorageException($"There is no folder '{path}': '{dataDirectory}' has no group '{group}'.");
        Format1Guard.Refuse(path);
        return new HeldFolder(dataDirectory, path, group, GroupFolder.TakeLock(path));
    }

    /// <summary>Returns the group's files in a quarantine folder. The lock of this folder covers them.</summary>
    public HeldFolder Inside(string quarantine) => new(_dataDirectory, quarantine, Group, @lock: null);

    /// <summary>Returns the group's log records after the newest snapshot. Valid until this object is disposed.</summary>
    /// <exception cref="RaftStorageException">The log has an unknown format version.</exception>
    public GroupRecords ReadLog(MembersFile members)
    {
        _log ??= LogRecovery.Read(new LogDisk(LogHolder.PathOf(_dataDirectory)));
        var records = _log.Groups.GetValueOrDefault(members.LogId) ?? new GroupRecords(members.LogId);
        records.DropThrough(NewestSnapshot);
        return records;
    }

    public void Dispose()
    {
        _log?.Close();
        _lock?.Dispose();
    }
}

/// <summary>
/// Finds the members of a group on a stopped member. Uses the last configuration in the log after the newest snapshot. If
/// there is none, uses the configuration in the snapshot or in the state, or else the first voters.
/// </summary>
internal static class ConfigurationOnDisk
{
    /// <returns>The ids of the voters and of all members, sorted.</returns>
    /// <exception cref="RaftStorageException">An entry or the state cannot be read.</exception>
    public static (IReadOnlyList<string> Voters, IReadOnlyList<string> All) FindMembers(HeldFolder folder, MembersFile members)
    {
        // Only the ids are needed. Only the transport can parse the addresses.
        var format = new ConfigurationFormat(folder.Group, static _ => string.Empty, static address => new DnsEndPoint(address, 0));
        var found = FindLogged(folder, members, format) ?? AppliedConfiguration.Decode(Database.Read(NewestState(folder), StateKeys.Configuration.ToArray()), format);
        return found is { } logged && logged.Index > members.RecoveredAt
            ? ([.. logged.Configuration.Voters.Select(voter => voter.Id)], [.. logged.Configuration.Members.Select(member => member.Id)])
            : (members.Voters, members.Voters);
    }

    /// <summary>Returns the newest snapshot, or else the state.</summary>
    public static string NewestState(HeldFolder folder) =>
        folder.SnapshotFolders.OrderBy(snapshot => snapshot.Index).Select(snapshot => snapshot.Path).LastOrDefault()
        ?? Path.Combine(folder.State, File.ReadAllText(Path.Combine(folder.State, "current")));

    private static LoggedConfiguration? FindLogged(HeldFolder folder, MembersFile members, ConfigurationFormat format)
    {
        foreach (var entry in folder.ReadLog(members).Entries.Reverse())
        {
            var payload = entry.ReadPayload() ?? throw new RaftStorageException($"Log entry {entry.Index} has a wrong checksum.");
            if (ConfigurationFormat.IsConfiguration(payload.Span))
                return new LoggedConfiguration(entry.Index, format.Decode(payload));
        }

        return null;
    }
}
