using System.Net;
using Orleans.Replication.Raft.Backups;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Raft.Storage;
using Orleans.Replication.Raft.Upgrade.Format1;

namespace Orleans.Replication.Raft.Upgrade;

/// <summary>
/// Converts the folders of one group in format 1 into a backup, without changing them. An acknowledged write is on a majority of
/// the voters, so every majority has it, in a state or in a log (Raft §5.4.1). If no log of a majority has a write after the most
/// advanced state, that state has all acknowledged writes.
/// </summary>
internal sealed class GroupMigration
{
    private const string Steps =
        "To lose nothing, start all silos once more with the old build, and stop the clients. Take a backup of each group with the old tool "
        + "('orleans-replication backup FILE --at ADDRESS --group NAME'). Stop the silos, and restore the backups with this tool.";

    /// <summary>
    /// The tables that silos write while they stop, so the last log often ends with such commands. The records of the first two are
    /// not restored anyway. An older position of a stream only delivers an event again.
    /// </summary>
    private static readonly string[] Dispensable = [Format1Records.Membership, Format1Records.Directory, Format1Records.StreamPositions];

    private readonly List<Format1Folder> _folders;
    private readonly ConfigurationFormat _configurations;
    private readonly (Format1Folder Folder, string? Path, AppliedPosition Position) _state;
    private readonly IReadOnlyList<string> _voters;

    /// <summary>For each dispensable table with commands after the state: the first such entry.</summary>
    private readonly Dictionary<string, (Format1Folder Folder, long Index)> _skipped = [];

    /// <summary>Checks that the folders have a state with all acknowledged writes.</summary>
    /// <param name="folders">The folders of the group. At least one has data.</param>
    /// <exception cref="RaftStorageException">They do not have one, or a folder is damaged or foreign.</exception>
    public GroupMigration(string group, IEnumerable<Format1Folder> folders, CancellationToken cancellationToken)
    {
        Group = group;
        _folders = [.. folders.Where(HasData)];

        // Only the ids are needed. Only the transport can parse the addresses.
        _configurations = new ConfigurationFormat(group, static _ => string.Empty, static address => new DnsEndPoint(address, 0));
        RequireOneHistory();
        _state = (_folders[0], null, default);
        foreach (var folder in _folders)
        {
            if (folder.FindNewestState() is var (path, position) && position.Index > _state.Position.Index)
                _state = (folder, path, position);
        }

        var members = _state.Folder.Members;
        var stored = _state.Path is null ? null : Database.Read(_state.Path, StateKeys.Configuration.ToArray());
        var applied = AppliedConfiguration.Decode(stored, _configurations);
        var configuration = applied is { } logged && logged.Index > members.RecoveredAt ? logged.Configuration : null;
        _voters = configuration is null ? members.Voters : VotersOf(configuration);
        var known = new HashSet<string>(configuration?.Members.Select(member => member.Id) ?? _voters);
        RequireMajority(_voters);
        foreach (var folder in _folders.Where(folder => folder.Members.LogBegun))
            CheckLog(folder, known, cancellationToken);
        if (IsEmpty)
            RequireDispensable(siloTables: []);
    }

    public string Group { get; }

    /// <summary>The folder with the most advanced state.</summary>
    public string Source => _state.Folder.Path;

    /// <summary>True if nothing was ever written to the group. Then there is no state for a backup.</summary>
    public bool IsEmpty => _state.Path is null;

    /// <summary>False if the member has never received anything from its group.</summary>
    public static bool HasData(Format1Folder folder) => folder.Members is { LogBegun: true } or { Base: > 0 };

    /// <summary>Writes the backup. Needs temporary space of the same size beside it.</summary>
    /// <exception cref="RaftStorageException">The file exists, the state is damaged, or it lacks writes.</exception>
    public async Task<RaftBackupInfo> WriteAsync(string path, DateTimeOffset now, CancellationToken cancellationToken)
    {
        using var scratch = new ScratchSpace(Path.GetDirectoryName(Path.GetFullPath(path)));
        RequireDispensable(Format1State.Convert(_state.Path!, _state.Position, scratch.Location, cancellationToken));
        if (StateCheck.Run(scratch.Location, "The converted state").Problems is [var problem, ..])
            throw RaftStorageException.Damage($"'{_state.Path}' is damaged. {problem}");

        var info = Describe(now);
        return await BackupFile.WriteAsync(path, async file =>
        {
            using var writer = new BackupWriter(file);
            await writer.WriteAsync(info, scratch.Location, cancellationToken).ConfigureAwait(false);
            return info;
        }).ConfigureAwait(false);
    }

    private static List<string> VotersOf(GroupConfiguration configuration) =>
        [.. configuration.Voters.Select(voter => voter.Id).Order(StringComparer.Ordinal)];

    private RaftBackupInfo Describe(DateTimeOffset now) => new()
    {
        FormatVersion = BackupFormat.Version,
        Cluster = _state.Folder.Members.Cluster,
        Group = Group,
        Incarnation = _state.Folder.Members.Incarnation ?? string.Empty,
        Member = _state.Folder.Members.Member,
        Voters = _voters,
        Index = _state.Position.Index,
        Term = _state.Position.Term,
        Commands = _state.Position.Commands,
        LastCommand = _state.Position.Time,
        Created = now,
    };

    private void RequireOneHistory()
    {
        var first = _folders[0];
        foreach (var folder in _folders)
        {
            RequireSame(folder, "group", folder.Members.Group, Group);
            RequireSame(folder, "cluster", folder.Members.Cluster, first.Members.Cluster);
            RequireSame(folder, "incarnation", folder.Members.Incarnation ?? string.Empty, first.Members.Incarnation ?? string.Empty);
            if (_folders.First(other => other.Members.Member == folder.Members.Member) is var twin && twin != folder)
                throw new RaftStorageException($"'{twin.Path}' and '{folder.Path}' belong to the same member. Give each member once.");
        }

        static void RequireSame(Format1Folder folder, string what, string found, string expected)
        {
            if (found != expected)
                throw new RaftStorageException($"'{folder.Path}' belongs to {what} '{found}', not to '{expected}'. Give only folders of one {what}.");
        }
    }

    /// <summary>A member that is not admitted has lost its disk, and may lack writes that it has acknowledged. It does not count.</summary>
    private void RequireMajority(IReadOnlyList<string> voters)
    {
        var missing = voters.Except(_folders.Where(folder => folder.Members.Admitted).Select(folder => folder.Members.Member)).ToList();
        if (2 * missing.Count >= voters.Count)
        {
            var others = _folders.Where(folder => !voters.Contains(folder.Members.Member))
                .Select(folder => $" '{folder.Path}' does not count: it belongs to a learner, or to another cluster.");
            throw new RaftStorageException(
                $"The folders of {voters.Count - missing.Count} of the {voters.Count} voters of group '{Group}' are not a majority, so they may "
                + $"lack acknowledged writes. Add the data folders of these voters: {string.Join(", ", missing)}.{string.Concat(others)}");
        }
    }

    /// <summary>Checks the entries after the state, committed or not: a member does not know whether its last entries are committed.</summary>
    /// <param name="known">The members in the state and in the logs so far. Receives those in this log.</param>
    private void CheckLog(Format1Folder folder, HashSet<string> known, CancellationToken cancellationToken)
    {
        var log = new Format1Log(folder.Path);
        if (Math.Max(log.Last, _state.Position.Index) < log.Flushed)
            throw log.Damaged($"it ends at entry {log.Last}, but was flushed up to entry {log.Flushed}");
        (long Index, string Table)? write = null;
        for (var index = _state.Position.Index + 1; index <= log.Last; index++)
        {
            cancellationToken.ThrowIfCancellationRequested();
            try
            {
                var payload = log.ReadPayload(index);
                if (ConfigurationFormat.IsConfiguration(payload))
                {
                    // Later writes were acknowledged by a majority of these voters. A recovery has ended the earlier configurations.
                    var configuration = _configurations.Decode(payload);
                    known.UnionWith(configuration.Members.Select(member => member.Id));
                    if (index > folder.Members.RecoveredAt)
                        RequireMajority(VotersOf(configuration));
                }
                else if (payload.Length > 0)
                {
                    foreach (var table in Format1Log.TablesOf(payload))
                    {
                        if (Dispensable.Contains(table))
                            _skipped.TryAdd(table, (folder, index));
                        else
                            write ??= (index, table);
                    }
                }
            }
            catch (LogFormatException e)
            {
                throw log.Damaged($"entry {index} cannot be read ({e.Message})");
            }
        }

        if (!known.Contains(folder.Members.Member))
            throw new RaftStorageException($"'{folder.Path}' belongs to {folder.Members.Member}, which is not a member of the group in '{Source}'.");
        if (write is { } first)
            throw NotApplied(folder, first.Index, first.Table);
    }

    /// <summary>In a group without Orleans, a table with the name of a dispensable one holds data of the application.</summary>
    private void RequireDispensable(IReadOnlyList<string> siloTables)
    {
        if (_skipped.Keys.Except(siloTables).FirstOrDefault() is { } table)
            throw NotApplied(_skipped[table].Folder, _skipped[table].Index, table);
    }

    private RaftStorageException NotApplied(Format1Folder folder, long index, string table) => new(
        $"The log in '{folder.Path}' has operations that no state contains: entry {index} changes table '{table}', and the most advanced "
        + $"state ends at entry {_state.Position.Index}. They may have been acknowledged, and only the old build can run them. {Steps}");
}
