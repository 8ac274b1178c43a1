using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Groups;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Serialization.Contracts;

namespace Orleans.Replication.Cluster.Contracts;

/// <summary>
/// Judges the contracts of this build by those in the cluster, and notes each of them once for each start.
/// <see cref="ContractCheck"/> decides when, and calls one method that asks the leader at a time.
/// </summary>
/// <param name="host">Null on a silo without a replica.</param>
internal sealed partial class ContractRecorder(
    IDeclaredContracts declared,
    DataRoutes routes,
    TriggerNoting triggers,
    BreakPolicy policy,
    IOptions<RaftReplicationOptions> options,
    [SiloClock] TimeProvider time,
    ILoggerFactory loggers,
    ILocalReplicas? host = null)
{
    private const int MaxChangeBytes = 512 << 10;

    /// <summary>The part of a record that its hashes, its breaks and its key can take.</summary>
    private const int HeadBytes = 64 << 10;

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.Catalog).WithPrintableText();
    private readonly ServedContracts? _folder = host is null ? null : new(options.Value.DataDirectory);
    private readonly RecordSearch _records = new(routes, time);
    private readonly HashSet<StateAddress> _reported = [];
    private readonly HashSet<StateAddress> _warnedOfReturn = [];
    private readonly HashSet<TriggerRecord> _warnedOfTriggers = [];

    /// <summary>A start judges several times, and most states have the same record each time.</summary>
    private readonly ConcurrentDictionary<StateAddress, ContractVerdict> _verdicts = [];

    /// <summary>The breaks that did not count, because their states had no record.</summary>
    private readonly Dictionary<StateAddress, ContractVerdict> _waived = [];

    /// <summary>The states that this start has noted; null until its first success, which also begins the table.</summary>
    private HashSet<StateAddress>? _noted;

    /// <summary>The states whose breaks did not count, because they had no record.</summary>
    public IReadOnlyList<StateAddress> Waived => [.. _waived.Keys];

    /// <summary>The contracts in the replica of this silo; none without a replica.</summary>
    public CatalogContracts Local => ContractTable.ReadLocal(Replica);

    public bool HasLeader => Group.HasLeader;

    /// <summary>When this start has last replaced the contract of another build; null if it has not.</summary>
    public long? ReplacedAt { get; private set; }

    private RenamedStates Renames => field ??= new(declared, routes, _records, _folder);

    private RaftGroup? Replica => host?.Find(ReplicationGroups.Default);

    private IGroupClient Group => routes.ClientOf(ReplicationGroups.Default);

    private IList<string> Permits => options.Value.CatalogChanges;

    private int MaxBytes => Math.Min(MaxChangeBytes, options.Value.MaxCommandBytes / 2);

    /// <summary>True if each of these contracts has served and may return, as far as the data folder knows.</summary>
    public bool HasServed(IReadOnlyList<DeclaredContract> states)
    {
        var noted = Local.States;
        var inFolder = _folder?.Read().ToHashSet() ?? [];
        return states.All(own => inFolder.Contains(own.Hash) || ContractRules.HasServed(noted.GetValueOrDefault(own.Address), own.Hash))
            && !states.Any(own => Judge(own, noted.GetValueOrDefault(own.Address)).IsOutdated);
    }

    /// <summary>True if a contract that has not served has a break. Assumes that each state has records.</summary>
    public bool HasBreak(DeclaredContract own, CatalogContracts noted) =>
        !ContractRules.HasServed(noted.States.GetValueOrDefault(own.Address), own.Hash)
        && FindRefused(AddBreaks(Judge([own], noted), triggers.FindDropped(noted))).Count > 0;

    /// <summary>True if the replica of this silo shows that the cluster lacks something of the states that are not noted yet.</summary>
    public bool HasNews(IReadOnlyList<DeclaredContract> states) =>
        Unnoted(states) is [_, ..] left && (host is null || Judge(left, Local).Exists(one => one.Merged is not null));

    /// <summary>Asks the leader, and writes nothing.</summary>
    /// <exception cref="ReplicationConfigurationException">The build has a break.</exception>
    /// <exception cref="ReplicationUnavailableException">The group has not answered.</exception>
    public Task RefuseAsync(IReadOnlyList<DeclaredContract> states, CancellationToken cancellationToken) =>
        JudgeAsync(states, mayRefuse: true, cancellationToken);

    /// <summary>Records in the data folder that these contracts serve. A failure is only logged.</summary>
    /// <param name="isWholeBuild">False while deferred states are missing.</param>
    public void AddToFolder(IReadOnlyList<DeclaredContract> states, bool isWholeBuild)
    {
        try
        {
            _folder?.Add([.. states.Select(own => own.Hash)], isWholeBuild);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            LogRetry(error);
        }
    }

    /// <summary>Notes those of these states that this start has not noted yet.</summary>
    /// <param name="mayRefuse">True while the silo does not serve.</param>
    /// <returns>False if a later attempt may succeed.</returns>
    /// <exception cref="ReplicationConfigurationException">The build has a break, and may be refused.</exception>
    public async Task<bool> TryNoteAsync(IReadOnlyList<DeclaredContract> states, bool mayRefuse, CancellationToken cancellationToken)
    {
        // A state is noted only once. Otherwise two builds that start at once could take turns for ever.
        var left = Unnoted(states);
        if (_noted is not null && left.Count == 0)
            return true;
        try
        {
            while (true)
            {
                var (noted, verdicts, judged) = await JudgeAsync(left, mayRefuse, cancellationToken).ConfigureAwait(false);

                // A silo without a replica does not know the cluster version. The silos with replicas begin the table.
                if (host is null && noted.Version == 0 && verdicts.Count > 0)
                    return false;
                var planned = Plan(verdicts);
                List<ContractTable.Change> notes = [.. Plan(judged, noted), .. policy.PlanNote(noted)];
                if (planned.Count + notes.Count == 0 && (noted.Version > 0 || host is null))
                    break;
                if (!await TryWriteAsync(noted, [.. planned.Select(one => one.Change), .. notes], cancellationToken).ConfigureAwait(false))
                    continue;
                left = [.. left.ExceptBy(planned.Select(one => one.Address), own => own.Address)];
                if (planned.Exists(one => noted.States.ContainsKey(one.Address)))
                    ReplacedAt = time.GetTimestamp();
            }
        }
        catch (ReplicationException error) when (!mayRefuse || error is not ReplicationConfigurationException)
        {
            LogRetry(error);
            return false;
        }
        catch (ArgumentException error)
        {
            LogNotNoted(error.Message);
        }

        _noted ??= [];
        _noted.UnionWith(states.Select(own => own.Address));
        _verdicts.Clear();
        return true;
    }

    /// <summary>Opens the <see cref="Waived"/> break of each state that has a record by now. A failure is only logged.</summary>
    /// <param name="settled">The states that no former build can write any more. They are searched for the last time.</param>
    public async Task ReviewWaivedAsync(IReadOnlyList<StateAddress> settled, CancellationToken cancellationToken)
    {
        try
        {
            var states = _waived.Values.Select(verdict => (verdict.Own.Address, verdict.Own.Place)).ToList();
            var found = await _records.SearchAsync(states, cancellationToken).ConfigureAwait(false);
            foreach (var (address, hasRecord) in found)
            {
                var isDone = hasRecord ? await TryOpenAsync(_waived[address], cancellationToken).ConfigureAwait(false) : settled.Contains(address);
                if (isDone)
                    _waived.Remove(address);
            }
        }
        catch (ReplicationException error)
        {
            LogRetry(error);
        }
    }

    /// <summary>Stops watching states that no former build could write.</summary>
    public void Forget(IEnumerable<StateAddress> waived)
    {
        foreach (var address in waived)
            _waived.Remove(address);
    }

    private static List<ContractVerdict> AddBreaks(List<ContractVerdict> verdicts, IEnumerable<TriggerRecord> dropped) =>
        dropped.Aggregate(verdicts, (all, trigger) => all.ConvertAll(trigger.Judge));

    /// <returns>True if the break is noted, or if another build has become current.</returns>
    private async Task<bool> TryOpenAsync(ContractVerdict waived, CancellationToken cancellationToken)
    {
        var noted = await ContractTable.ReadAsync(Group, cancellationToken).ConfigureAwait(false);
        if (noted.States.GetValueOrDefault(waived.Own.Address) is not { Break: null } state || state.Current != waived.Own.Hash)
            return true;
        var planned = Plan([waived with { Noted = state }]);
        return await TryWriteAsync(noted, planned.ConvertAll(one => one.Change), cancellationToken).ConfigureAwait(false);
    }

    /// <returns>False if the table has changed since it was read.</returns>
    private async Task<bool> TryWriteAsync(CatalogContracts noted, List<ContractTable.Change> changes, CancellationToken cancellationToken)
    {
        var command = ContractTable.ToCommand(noted, changes);
        return (await Group.ProposeAsync(command, cancellationToken).ConfigureAwait(false)).Status == CommandStatus.Ok;
    }

    private List<DeclaredContract> Unnoted(IEnumerable<DeclaredContract> states) =>
        [.. states.Where(own => _noted?.Contains(own.Address) != true)];

    private List<ContractVerdict> Judge(IEnumerable<DeclaredContract> states, CatalogContracts noted) =>
        [.. states.Select(own => Judge(own, noted.States.GetValueOrDefault(own.Address)))];

    private ContractVerdict Judge(DeclaredContract own, CatalogContract? noted)
    {
        if (!_verdicts.TryGetValue(own.Address, out var verdict) || !CatalogContract.AreSame(verdict.Noted, noted))
            _verdicts[own.Address] = verdict = ContractRules.Judge(own, noted, Permits);
        return verdict;
    }

    /// <summary>A contract that has served from this folder is never refused, also if the cluster has not noted it.</summary>
    private List<ContractVerdict> FindRefused(List<ContractVerdict> verdicts)
    {
        var broken = verdicts.FindAll(verdict => verdict.Break is not null);
        var inFolder = broken.Count == 0 ? [] : _folder?.Read() ?? [];
        return broken.FindAll(verdict => verdict.IsOutdated || !inFolder.Contains(verdict.Own.Hash));
    }

    private async Task<(CatalogContracts Noted, List<ContractVerdict> Verdicts, List<TriggerVerdict> Triggers)> JudgeAsync(
        IReadOnlyList<DeclaredContract> states, bool mayRefuse, CancellationToken cancellationToken)
    {
        var noted = await ContractTable.ReadAsync(Group, cancellationToken).ConfigureAwait(false);
        var judged = await triggers.JudgeAsync(noted, states, cancellationToken).ConfigureAwait(false);
        var verdicts = AddBreaks(Judge(states, noted), judged.Where(one => one.IsDroppedEarly).Select(one => one.Trigger));
        var broken = verdicts.Where(verdict => verdict.Break is not null).Select(verdict => (verdict.Own.Address, verdict.Own.Place));
        var found = await _records.SearchAsync([.. broken], cancellationToken).ConfigureAwait(false);
        for (var i = 0; i < verdicts.Count; i++)
        {
            // A doubt counts as a record.
            if (found.GetValueOrDefault(verdicts[i].Own.Address, true))
                continue;
            _waived[verdicts[i].Own.Address] = verdicts[i];
            verdicts[i] = ContractRules.WithoutRecords(verdicts[i]);
        }

        verdicts = await AddRenamesAsync(verdicts, noted, cancellationToken).ConfigureAwait(false);
        if (!mayRefuse || FindRefused(verdicts) is not [_, ..] refused)
            return (noted, verdicts, judged);
        var breaks = refused.Select((one, i) => ContractRules.Describe(one.Own.Address, one.Break!, Permits.Count + i));
        throw new ReplicationConfigurationException(
            $"This silo does not start, because of {nameof(RaftReplicationOptions.RefuseBreakingChanges)}. "
            + "Its build has stored none of these states. Return to the former build, or correct the classes."
            + string.Concat(breaks.Select(text => Environment.NewLine + UserText.Printable(text))));
    }

    private async Task<List<ContractVerdict>> AddRenamesAsync(
        List<ContractVerdict> verdicts, CatalogContracts noted, CancellationToken cancellationToken)
    {
        var added = verdicts.Where(one => one.Noted is null && !Permits.Contains(one.Own.Permit)).Select(one => one.Own);
        var renamed = await Renames.FindAsync([.. added], noted, cancellationToken).ConfigureAwait(false);
        return verdicts.ConvertAll(verdict => renamed.TryGetValue(verdict.Own.Address, out var former)
            ? verdict with { Break = new(verdict.Own.Hash, verdict.Own.Permit, ContractRules.DescribeRename(former)) }
            : verdict);
    }

    /// <summary>Returns the changes that fit into one command, and warns of the open breaks.</summary>
    private List<PlannedContract> Plan(IEnumerable<ContractVerdict> verdicts)
    {
        List<PlannedContract> planned = [];
        var left = MaxBytes;
        foreach (var verdict in verdicts)
        {
            var address = verdict.Own.Address;
            var next = ContractRules.Next(verdict, Permits, Math.Max(MaxBytes - HeadBytes, MaxBytes / 2));
            if (next.Break is { } open && _reported.Add(address))
                LogBreak(ContractRules.Describe(address, open, Permits.Count + _reported.Count - 1));
            if (verdict.Returned is not null && _warnedOfReturn.Add(address))
                LogReturned(address, verdict.Returned);
            if (CatalogContract.AreSame(next, verdict.Noted))
                continue;
            var change = new ContractTable.Change(ContractTable.KeyOf(address), next.Encode());
            left -= change.Key.Length + change.Record.Length + (2 * sizeof(int));
            if (left < 0 && planned.Count > 0)
                break;
            if (next.Packed.IsEmpty && verdict.Merged is not null)
                LogTooLarge(address);
            planned.Add(new(address, change));
        }

        return planned;
    }

    /// <summary>Returns the changes of the notes of triggers, and warns of each trigger that this build drops too early.</summary>
    private List<ContractTable.Change> Plan(List<TriggerVerdict> verdicts, CatalogContracts noted)
    {
        foreach (var verdict in verdicts.Where(one => one.IsDroppedEarly && _warnedOfTriggers.Add(one.Trigger)))
            LogBreak(verdict.Trigger.DescribeDropped());

        // A silo without a replica may remove no record.
        var permitted = verdicts.Where(one => one.MayWait || host is not null);
        return [.. permitted.Select(one => one.Trigger.ToChange(noted, one.MayWait)).OfType<ContractTable.Change>()];
    }

    [LoggerMessage(Level = LogLevel.Warning, Message = "{Break}")]
    private partial void LogBreak(string @break);

    [LoggerMessage(Level = LogLevel.Warning, Message =
        "This build has served before, so it starts. But in {State}, a later build has removed {Members}. "
        + "The records that the later build has saved lack that value.")]
    private partial void LogReturned(StateAddress state, string members);

    [LoggerMessage(Level = LogLevel.Information, Message =
        "The contract of {State} is too large for the catalog. The next build is compared with it only by StateContracts.Verify.")]
    private partial void LogTooLarge(StateAddress state);

    [LoggerMessage(Level = LogLevel.Information, Message = "The state contracts of this build cannot be recorded in the catalog. {Reason}")]
    private partial void LogNotNoted(string reason);

    [LoggerMessage(Level = LogLevel.Debug, Message = "The state contracts of this build could not be recorded in the catalog yet.")]
    private partial void LogRetry(Exception exception);

    private sealed record PlannedContract(StateAddress Address, ContractTable.Change Change);
}
