using System.Diagnostics.Metrics;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Contracts;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Diagnostics;
using Orleans.Replication.Raft.Time;
using Orleans.Runtime;

namespace Orleans.Replication.Cluster.Catalog;

/// <summary>
/// Makes a silo follow the catalog: runs the <see cref="CatalogCheck"/> at the start and after each change, writes the fences
/// of the groups that the silo leads, and raises the alarm for unclaimed data in its replicas.
/// </summary>
/// <param name="host">Null on a silo without a replica.</param>
internal sealed partial class CatalogWatch(
    CatalogCheck check,
    ContractCheck contracts,
    DataRoutes routes,
    IClaimSource claims,
    IOptions<RaftReplicationOptions> options,
    KnownSets sets,
    LifecycleLoops loops,
    [SiloClock] TimeProvider time,
    ILoggerFactory loggers,
    ILocalReplicas? host = null) : ILifecycleParticipant<ISiloLifecycle>, IDisposable
{
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    /// <summary>A silo without a replica must ask for changes. It also asks when a group refuses a call.</summary>
    private static readonly TimeSpan RemoteInterval = TimeSpan.FromSeconds(5);

    /// <summary>How long the result of a search for data is used.</summary>
    private static readonly TimeSpan SearchInterval = TimeSpan.FromMinutes(1);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.Catalog);
    private readonly Meter _meter = new("Orleans.Replication");
    private readonly Wakeup _updates = new(time);
    private readonly Lock _lock = new();

    private (CatalogContent? Catalog, ILookup<string, Fence>? Fences) _wanted;
    private (List<Unclaimed> Places, long At) _searched = ([], 0);
    private (long Step, long Since) _held;
    private Dictionary<string, (long Since, LogLevel Level)> _logged = [];
    private volatile List<string> _unclaimed = [];

    /// <summary>Describes the names for which this silo refuses calls.</summary>
    public IReadOnlyList<string> Conflicts => [.. routes.View.Conflicts.Select(conflict => conflict.ToString())];

    /// <summary>Describes the data in the replicas of this silo that is not in use.</summary>
    public IReadOnlyList<string> Unclaimed => _unclaimed;

    public void Participate(ISiloLifecycle observer)
    {
        _meter.CreateObservableGauge(
            "orleans.replication.catalog.conflicts", () => routes.View.Conflicts.Count, "{name}",
                "Names for which this silo contradicts the catalog.");
        _meter.CreateObservableGauge(
            "orleans.replication.catalog.unclaimed", () => _unclaimed.Count, "{name}", "Names with data on this silo that no silo claims.");
        observer.Subscribe(nameof(CatalogCheck.RefuseEarlyAsync), ReplicationStages.EarlyChecks, check.RefuseEarlyAsync);
        observer.Subscribe(nameof(CatalogCheck), ReplicationStages.CatalogChecks, StartAsync);
        loops.Subscribe(observer, "Catalog", ReplicationStages.Accepted, RunAsync);
        contracts.Participate(observer, loops);
    }

    public void Dispose() => _meter.Dispose();

    /// <summary>A build that is refused for its contracts changes no name, and one that is refused for its names is not noted.</summary>
    private async Task StartAsync(CancellationToken cancellationToken)
    {
        await contracts.RefuseAsync(cancellationToken).ConfigureAwait(false);
        await check.StartAsync(cancellationToken).ConfigureAwait(false);
        await contracts.AdmitAsync(cancellationToken).ConfigureAwait(false);
    }

    private async Task RunAsync(CancellationToken cancellationToken)
    {
        var table = host?.GetGroup(ReplicationGroups.Default).Tables.OfType<CatalogTable>().Single();
        table?.Updated += _updates.Signal;
        try
        {
            for (var isStale = host is not null; ; isStale |= await WaitAsync(cancellationToken).ConfigureAwait(false) || host is null)
            {
                try
                {
                    if (isStale || check.IsDue)
                        await routes.RefreshAsync(cancellationToken).ConfigureAwait(false);

                    // The attempt may have begun before the change.
                    isStale = host?.GetGroup(ReplicationGroups.Default).GetReader(CatalogTable.TableName) is { } local
                        && local.TryGet(CatalogTable.HeaderKey, out var header) && header.Version != routes.View.Catalog.Version;
                    FindUnclaimed();
                    await Task.WhenAll((host?.Groups ?? []).Where(group => group.Role == RaftRole.Leader)
                        .Select(group => (Group: group, Wanted: Wanted(group, routes.View.Catalog)))
                        .Where(led => FenceTable.Of(led.Group)?.Current.ToHashSet().SetEquals(led.Wanted) == false
                            || FindLeftGates(led.Group, routes.View.Catalog).Count > 0)
                        .Select(led => WriteFencesAsync(led.Group, cancellationToken))).ConfigureAwait(false);
                }
                catch (Exception error) when (error is ReplicationUnavailableException or GroupUnavailableException or OutcomeUnknownException)
                {
                    LogRetry(error);
                }
            }
        }
        finally
        {
            table?.Updated -= _updates.Signal;
        }
    }

    /// <returns>True after a change; false after the interval.</returns>
    private Task<bool> WaitAsync(CancellationToken cancellationToken) =>
        _updates.WaitAsync(host is null ? RemoteInterval : Interval, cancellationToken);

    /// <summary>Returns the closed gates that no move controls any more.</summary>
    private List<Gate> FindLeftGates(RaftGroup group, CatalogContent catalog) =>
    [
        .. FenceTable.Of(group)?.Gates.Closed
            .Where(gate => catalog.Find(gate.Provider)?.Move is not { IsActive: true } && !AwaitsChange(gate, catalog)) ?? [],
    ];

    /// <summary>True while <c>catalog set</c> may still make the change for which it has closed a gate.</summary>
    private bool AwaitsChange(Gate gate, CatalogContent catalog)
    {
        if (gate.Step != catalog.Version + 1 || DataKinds.Of(gate.Provider) is not { CanMove: false })
            return false;
        lock (_lock)
        {
            if (_held.Step != gate.Step)
                _held = (gate.Step, time.GetTimestamp());
            return time.GetElapsedTime(_held.Since) < options.Value.ProposalTimeout;
        }
    }

    private IEnumerable<Fence> Wanted(RaftGroup group, CatalogContent catalog)
    {
        if (_wanted.Catalog != catalog)
            _wanted = (catalog, CatalogRules.Fences(catalog));
        return _wanted.Fences![sets.SetOf(group.Name) ?? group.Name];
    }

    private async Task WriteFencesAsync(RaftGroup group, CancellationToken cancellationToken)
    {
        if (group.Leadership is not { } leadership)
            return;

        // An old copy of the catalog must not remove a fence. A gate that closes after this belongs to a later catalog.
        var gates = FenceTable.Of(group)!.Gates.Closed.ToList();
        var catalog = await routes.ReadCatalogAsync(cancellationToken).ConfigureAwait(false);
        var wanted = CatalogRules.Fences(catalog)[sets.SetOf(group.Name) ?? group.Name].ToList();
        var table = FenceTable.Of(group)!;
        foreach (var fence in wanted.Except(table.Current).ToList())
            await group.ProposeAsLeaderAsync(leadership, FenceTable.Add(fence), cancellationToken).ConfigureAwait(false);
        foreach (var fence in table.Current.Except(wanted).ToList())
            await group.ProposeAsLeaderAsync(leadership, FenceTable.Remove(fence), cancellationToken).ConfigureAwait(false);

        // The fences protect the data from now on. Only an older backup of the catalog is behind a gate: a change raises its version.
        foreach (var gate in FindLeftGates(group, catalog).Intersect(gates))
        {
            var (target, command) = gate.Step < catalog.Version
                ? (group, MoveGates.Set(new() { Provider = gate.Provider, State = GateState.Open, Step = catalog.Version }))
                : (host!.GetGroup(ReplicationGroups.Default), CatalogTable.Change(catalog, new()));
            await target.ProposeAsync(command, cancellationToken).ConfigureAwait(false);
        }
    }

    private void FindUnclaimed()
    {
        if (check.Data is not { } data)
            return;
        var catalog = routes.View.Catalog;
        var places = CatalogRules.FindUnclaimed(catalog, claims.Own, claims.ReadAll).ToList();
        if (places.SequenceEqual(_searched.Places) && (places.Count == 0 || time.GetElapsedTime(_searched.At) < SearchInterval))
            return;
        _searched = (places, time.GetTimestamp());
        List<string> found = [.. places.Where(place => data.MayHave(catalog, place)).Select(place => place.ToString())];
        _logged = found.Distinct().ToDictionary(alarm => alarm, Report);
        _unclaimed = found;
    }

    /// <summary>Logs unclaimed data. In a cluster, the warning waits: the only silo with the grain class may just be restarting.</summary>
    private (long Since, LogLevel Level) Report(string alarm)
    {
        var (since, before) = _logged.GetValueOrDefault(alarm, (_searched.At, LogLevel.None));
        var isAlone = host?.GetGroup(ReplicationGroups.Default).GetStatus().Members.Count == 1;
        var level = isAlone ? LogLevel.Warning : WaitLevel.After(time.GetElapsedTime(since));
        if (level != before)
            LogUnclaimed(level, alarm);
        return (since, level);
    }

    [LoggerMessage(Message = "{Alarm}")]
    private partial void LogUnclaimed(LogLevel level, string alarm);

    [LoggerMessage(Level = LogLevel.Debug, Message = "This silo could not follow the catalog. Trying again.")]
    private partial void LogRetry(Exception exception);
}
