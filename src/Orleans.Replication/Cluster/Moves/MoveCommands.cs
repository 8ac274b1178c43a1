using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Cluster.Moves;

/// <summary>Knows the features that need the data of a provider in one group.</summary>
internal interface IShardObstacles
{
    /// <summary>Explains why a provider cannot be in a shard set; null if it can.</summary>
    string? Find(string provider);
}

/// <summary>Answers <c>orleans-replication move</c>. It only changes the catalog: the cluster runs the move.</summary>
internal sealed partial class MoveCommands(
    ILocalReplicas host, DataRoutes routes, IOptions<RaftReplicationOptions> options,
    KnownSets sets, IServiceProvider services, ILoggerFactory loggers)
{
    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.Moves);

    private RaftGroup Cluster => host.GetGroup(ReplicationGroups.Default);

    /// <summary>Plans, starts or cancels a move, and describes the moves. Idempotent.</summary>
    /// <exception cref="ArgumentException">The request is not possible. Nothing was changed.</exception>
    /// <exception cref="ReplicationException">A group has not answered.</exception>
    public async Task<MoveReply> AnswerAsync(MoveRequest request, CancellationToken cancellationToken)
    {
        var reply = new MoveReply();
        var catalog = await routes.ReadCatalogAsync(cancellationToken).ConfigureAwait(false);
        while (await DecideAsync(catalog, request, reply, cancellationToken).ConfigureAwait(false) is { } change)
        {
            var result = await routes.ClientOf(ReplicationGroups.Default)
                .ProposeAsync(CatalogTable.Change(catalog, change), cancellationToken).ConfigureAwait(false);
            catalog = await routes.ReadCatalogAsync(cancellationToken).ConfigureAwait(false);
            if (result.Status != CommandStatus.Ok)
                continue;
            LogRequested(request.Action, request.Name, change.Put[0].Move.To);
            break;
        }

        reply.Moves.Add(catalog.Entries.Where(entry => entry.Move is not null && (request.Name.Length == 0 || entry.Name == request.Name))
            .Select(Describe));
        return reply;
    }

    /// <returns>Null if there is nothing to change.</returns>
    private async Task<CatalogChange?> DecideAsync(
        CatalogContent catalog, MoveRequest request, MoveReply reply, CancellationToken cancellationToken)
    {
        if (request.Action == MoveAction.Cancel)
        {
            var entry = catalog.Find(request.Name);
            return MoveRules.Cancel(request.Name, entry?.Move) is { } next
                ? new() { Put = { MoveRules.Advance(entry!, next, catalog) } }
                : null;
        }

        if (request.Action is not (MoveAction.Plan or MoveAction.Start)
            || MovePlan.Of(catalog, request, ReplicasOf, set => ShardMaps.Find(Cluster, set) is not null, services)
                is not { } plan)
            return null;
        await RequirePossibleAsync(plan, cancellationToken).ConfigureAwait(false);
        reply.Plan = new() { Move = plan.Move, Replicas = plan.Set?.Replicas ?? 0, IsNewSet = plan.IsNewSet, Warnings = { plan.Warnings } };
        var staying = catalog.LocateFollowers(plan.Entry.Name);
        return request.Action == MoveAction.Plan ? null : new() { Put = { new[] { plan.Entry, plan.Set }.OfType<CatalogEntry>(), staying } };
    }

    private int ReplicasOf(string set) => options.Value.Shards.TryGetValue(set, out var found) ? found.Replicas : 0;

    /// <summary>Checks what the catalog does not know.</summary>
    private async Task RequirePossibleAsync(MovePlan plan, CancellationToken cancellationToken)
    {
        var (move, layout) = (plan.Move, new MoveLayout(plan.Entry.Name, plan.Move));
        if (services.GetKeyedServices<IReplicatedTable>(move.From).FirstOrDefault(
            table => DataKinds.OwnersOf(table) is null && table.GetType().Assembly != typeof(MoveCommands).Assembly) is { } unknown)
        {
            throw MovePlan.Refuse(
                $"'{move.From}' has the table '{unknown.Name}', which does not declare the grains of its records. "
                + $"Implement {nameof(IGrainTable)} on it.");
        }

        if (layout.Tables.FirstOrDefault(table => Cluster.Tables.All(known => known.Name != table.Name)) is { } missing)
            throw MovePlan.Refuse($"This silo has no table '{missing.Name}'. Add the provider to all silos with replicas.");
        if (new[] { (Name: move.From, Count: move.FromCount), (Name: move.To, Count: plan.IsNewSet ? -1 : move.ToCount) }
            .FirstOrDefault(place => place.Count == 0 && host.Find(place.Name) is null).Name is { } absent)
            throw MovePlan.Refuse(
                $"This silo has no group '{absent}'. Add it to the {nameof(RaftReplicationOptions.Groups)} of all silos.");
        if (move.ToCount > 0 && services.GetService<IShardObstacles>()?.Find(layout.Name) is { } obstacle)
            throw MovePlan.Refuse(obstacle);
        if (plan.Set is not null)
            await RequireLastingDisksAsync(cancellationToken).ConfigureAwait(false);
        var map = ShardMaps.Find(Cluster, move.To)?.Map;
        if (map is not null && move.ToCount > 0 && map.Shards.Length != move.ToCount)
            throw MovePlan.Refuse($"The cluster once had a set '{move.To}' with {map.Shards.Length} shards. Choose another name.");

        // The coordinator checks this again, and also for a set that does not serve yet.
        var serves = move.ToCount == 0 || (sets.All.ContainsKey(move.To) && map?.Shards.All(shard => shard.Genesis is not null) == true);
        foreach (var target in serves ? layout.Targets : [])
        {
            if (await layout.IsInAsync(routes.ClientOf(target), cancellationToken).ConfigureAwait(false))
                throw MovePlan.Refuse($"'{target}' has records that those of '{layout.Name}' would replace. Choose another place.");
        }
    }

    /// <summary>A disposable member that is down does not count: it cannot start in a cluster with shards.</summary>
    private async Task RequireLastingDisksAsync(CancellationToken cancellationToken)
    {
        var disposable = await Cluster.FindDisposableAsync(cancellationToken).ConfigureAwait(false);
        if (options.Value.DisposableDataDirectory)
            disposable.Add(host.PeerId);
        if (disposable.Count == 0)
            return;
        throw MovePlan.Refuse(
            $"{nameof(RaftReplicationOptions.DisposableDataDirectory)} is set on {string.Join(", ", disposable.Order(StringComparer.Ordinal))}. "
            + "Shards do not move at a stop, so their replicas would be lost. First give all silos disks that outlast them.");
    }

    private MoveStatus Describe(CatalogEntry entry)
    {
        var layout = new MoveLayout(entry.Name, entry.Move);
        var workers = MoveTable.FindAll(Cluster, layout).OfType<MoveReport>().ToList();
        var coordinator = MoveTable.Find(Cluster, layout, MoveTable.Coordinator).Report ?? new();
        var reports = workers.Where(_ => entry.Move.IsCopying).Append(coordinator).Where(_ => entry.Move.IsActive);
        return new()
        {
            Name = entry.Name,
            Move = entry.Move,
            Records = workers.Sum(report => report.Records),
            Bytes = workers.Sum(report => report.Bytes),
            Deleted = coordinator.Records,
            Problems = { reports.Select(report => report.Problem).Where(problem => problem.Length > 0).Distinct() },
        };
    }

    [LoggerMessage(Level = LogLevel.Warning, Message = "An operator has requested {Action} of the move of '{Name}' to '{To}'.")]
    private partial void LogRequested(MoveAction action, string name, string to);
}
