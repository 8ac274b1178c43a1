using System.ComponentModel;
using System.Globalization;
using System.Net;
using Orleans.Replication.Raft.Migration;

namespace Orleans.Replication.Raft;

/// <summary>Verifies and repairs the folder of a group on a stopped member. Refuses a folder that is in use.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class RaftGroupFolder
{
    /// <summary>Verifies everything in the folder: its owner, all log files and entries, the state, and the snapshots. Changes nothing.</summary>
    /// <param name="dataDirectory"><see cref="RaftNodeOptions.DataDirectory"/>.</param>
    /// <param name="group">The group's name.</param>
    /// <param name="cancellationToken">Cancels the verification.</param>
    /// <exception cref="RaftStorageException">The folder does not exist, or is in use.</exception>
    public static RaftVerification Verify(string dataDirectory, string group, CancellationToken cancellationToken = default)
    {
        using var held = HeldFolder.Take(dataDirectory, group);
        return new FolderCheck(held).Run(cancellationToken);
    }

    /// <summary>
    /// Recovers a group from one survivor, after a majority of its voters was lost permanently. The survivor becomes the only voter, and keeps everything in its log. Data that
    /// only the lost members had is lost, even if it was acknowledged. The group gets a new incarnation. Former members that come back are refused; they can join again only with
    /// empty folders.
    /// </summary>
    /// <param name="dataDirectory">
    /// <see cref="RaftNodeOptions.DataDirectory"/> of the survivor. If there are several survivors, choose the one whose last log entry has the highest term, and among those the
    /// highest index.
    /// </param>
    /// <param name="group">The group's name.</param>
    /// <param name="acceptDataLoss">Must be true. It confirms that the caller accepts the loss of data.</param>
    /// <param name="cancellationToken">Cancels the recovery. Then nothing was changed.</param>
    /// <exception cref="RaftStorageException">The folder is damaged or in use, or there is nothing to recover. Nothing was changed.</exception>
    /// <exception cref="ArgumentException"><paramref name="acceptDataLoss"/> is false.</exception>
    public static RaftRecovery Recover(string dataDirectory, string group, bool acceptDataLoss, CancellationToken cancellationToken = default)
    {
        if (!acceptDataLoss)
            throw new ArgumentException("A recovery can lose acknowledged writes that only the lost members have. Confirm that you accept this loss.", nameof(acceptDataLoss));
        using var held = HeldFolder.Take(dataDirectory, group);
        return GroupRecovery.Run(held, cancellationToken);
    }

    /// <summary>Returns the first voters of a group: the address of each, or the id of one whose address is unknown. They may have been replaced since.</summary>
    /// <param name="dataDirectory"><see cref="RaftNodeOptions.DataDirectory"/>.</param>
    /// <param name="group">The group's name.</param>
    /// <returns>Empty when this member has no data of the group.</returns>
    /// <exception cref="RaftStorageException">The file with them is damaged or of another version.</exception>
    internal static IReadOnlyList<string> FindFirstVoters(string dataDirectory, string group) =>
        MembersFile.Read(System.IO.Path.Combine(GroupFolder.PathOf(dataDirectory, group), "members")) is { } members && (members.Admitted || members.LogBegun || members.Base > 0)
            ? members.Addresses ?? members.Voters
            : [];

    /// <summary>Reads the entries of a log, even if the log is damaged. Entries are read during the enumeration, and the folder stays locked until it ends.</summary>
    /// <param name="dataDirectory"><see cref="RaftNodeOptions.DataDirectory"/>.</param>
    /// <param name="group">The group's name.</param>
    /// <param name="first">The first entry to read; null for the first entry after the newest snapshot.</param>
    /// <param name="last">The last entry to read; null for the last entry of the log.</param>
    /// <exception cref="RaftStorageException">The folder does not exist or is in use, or the log cannot be read at all.</exception>
    public static IEnumerable<RaftLogEntry> ReadLog(string dataDirectory, string group, long? first = null, long? last = null)
    {
        using var held = HeldFolder.Take(dataDirectory, group);
        var members = MembersFile.Read(held.Members) ?? throw new RaftStorageException($"'{held.Members}' is missing. Without it, the group's entries cannot be found in the log.");
        foreach (var entry in LogDump.Read(held.ReadLog(members), group, first ?? 0, last ?? long.MaxValue))
            yield return entry;
    }
}

/// <summary>The result of a recovery.</summary>
/// <param name="Member">The survivor, which is now the group's only voter.</param>
/// <param name="Incarnation">The group's new incarnation.</param>
/// <param name="FormerVoters">The ids of the former voters.</param>
/// <param name="LastIndex">The last entry of the log. The group keeps all entries up to it.</param>
/// <param name="Term">The member's new term.</param>
/// <param name="Undecided">The number of entries at the end of the log that may not have been committed. They are kept, because they may have been acknowledged.</param>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed record RaftRecovery(string Member, string Incarnation, IReadOnlyList<string> FormerVoters, long LastIndex, long Term, long Undecided);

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
        Format1Folder.Refuse(path);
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
