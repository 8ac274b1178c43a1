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
/// Turns the survivor of a lost majority into a group with one member. All entries in its log are kept, because they may have been acknowledged. The group gets a new incarnation
/// and a new term, so its entries are never confused with those of the former group.
/// </summary>
internal static class GroupRecovery
{
    /// <exception cref="RaftStorageException">The folder is damaged, or there is nothing to recover. Nothing was changed.</exception>
    public static RaftRecovery Run(HeldFolder folder, CancellationToken cancellationToken)
    {
        var found = new FolderCheck(folder).Run(cancellationToken);
        if (!found.IsWhole)
        {
            throw new RaftStorageException(
                $"'{folder.Path}' is damaged. Nothing was changed. Use another survivor, or a backup. {string.Join(' ', found.Problems)}");
        }

        var members = MembersFile.Read(folder.Members)!;
        var voters = ConfigurationOnDisk.FindVoters(folder, members);
        if (voters is [var only] && only == members.Member)
            throw new RaftStorageException($"'{folder.Path}' belongs to a group with only one voter. There is nothing to recover.");
        if (!members.LogBegun && members.Base == 0)
            throw new RaftStorageException($"'{folder.Path}' belongs to a member that has no log yet. There is nothing to recover.");
        if (!voters.Contains(members.Member))
            throw new RaftStorageException($"'{folder.Path}' belongs to member '{members.Member}', which is not a voter. The voters are {string.Join(", ", voters)}.");

        var log = folder.ReadLog(members);
        var term = Math.Max(log.Vote?.Term ?? 0, members.FirstTerm) + 1;
        var last = log.Entries is [.., var entry] ? entry.Index : folder.NewestSnapshot;
        var incarnation = Incarnation.New();
        File.Copy(folder.Members, $"{folder.Members}.before-{incarnation}", overwrite: false);
        DurableFile.SyncFile($"{folder.Members}.before-{incarnation}");
        members = members with { Origin = FolderOrigin.Create(folder.DataDirectory, members.Incarnation ?? string.Empty), HasServed = false };
        (members with { Voters = [members.Member], Addresses = null, Admitted = true, Genesis = null, Incarnation = incarnation, RecoveredAt = last, FirstTerm = term }).Write(folder.Members);
        return new RaftRecovery(members.Member, incarnation, voters, last, term, Math.Max(0, last - Math.Max(log.Committed, folder.NewestSnapshot)));
    }
}

/// <summary>
/// Finds the voters of a group on a stopped member. Uses the last configuration in the log after the newest snapshot. If there is none, uses the configuration in the snapshot or
/// in the state, or else the first voters.
/// </summary>
internal static class ConfigurationOnDisk
{
    /// <returns>The ids of the voters, sorted.</returns>
    /// <exception cref="RaftStorageException">An entry or the state cannot be read.</exception>
    public static IReadOnlyList<string> FindVoters(HeldFolder folder, MembersFile members)
    {
        // Only the ids are needed. Only the transport can parse the addresses.
        var format = new ConfigurationFormat(folder.Group, static _ => string.Empty, static address => new DnsEndPoint(address, 0));
        var found = FindLogged(folder, members, format) ?? AppliedConfiguration.Decode(Database.Read(NewestState(folder), StateKeys.Configuration.ToArray()), format);
        return found is { } logged && logged.Index > members.RecoveredAt
            ? [.. logged.Configuration.Voters.Select(voter => voter.Id).Order(StringComparer.Ordinal)]
            : members.Voters;
    }

    private static string NewestState(HeldFolder folder) => folder.SnapshotFolders.OrderBy(snapshot => snapshot.Index).Select(snapshot => snapshot.Path).LastOrDefault()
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
