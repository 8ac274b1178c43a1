using Microsoft.Extensions.Logging;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Serialization.Contracts;

namespace Orleans.Replication.Cluster.Catalog;

/// <summary>Answers <c>orleans-replication catalog</c>, <c>catalog set</c> and <c>catalog forget</c>.</summary>
internal sealed partial class CatalogCommands(
    DataRoutes routes, CatalogWatch watch, IClaimSource claims, IServiceProvider services, ILoggerFactory loggers)
{
    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.Catalog);

    /// <summary>The conflicts and alarms of this silo.</summary>
    public IEnumerable<string> Problems => watch.Conflicts.Concat(watch.Unclaimed);

    /// <summary>Makes the change in a request, if it has one, and returns the catalog. Idempotent.</summary>
    /// <exception cref="ArgumentException">The catalog lacks the name, or the places do not fit it.</exception>
    /// <exception cref="ReplicationException">The group <c>default</c> has not answered.</exception>
    public async Task<CatalogReply> AnswerAsync(CatalogRequest request, CancellationToken cancellationToken)
    {
        var catalog = await routes.ReadCatalogAsync(cancellationToken).ConfigureAwait(false);
        var isChanged = false;
        while (!isChanged && Plan(catalog, request) is { } change)
        {
            if (change.Put is [var next, ..] && DataKinds.Of(next.Name) is { } kind)
                await kind.PrepareSetAsync(catalog, next, services, cancellationToken).ConfigureAwait(false);
            var result = await routes.ClientOf(ReplicationGroups.Default)
                .ProposeAsync(CatalogTable.Change(catalog, change), cancellationToken).ConfigureAwait(false);
            isChanged = result.Status == CommandStatus.Ok;
            if (isChanged)
                LogChanged(request.Name, catalog.Find(request.Name)!.Places, request.Forget ? ["nothing"] : request.Places);
            catalog = await routes.ReadCatalogAsync(cancellationToken).ConfigureAwait(false);
        }

        if (request.Forget)
            await RemoveContractsAsync(request.Name, cancellationToken).ConfigureAwait(false);
        return new CatalogReply { Entries = { catalog.Entries.Select(catalog.Locate) }, Problems = { Problems }, IsChanged = isChanged };
    }

    /// <summary>Also runs if the catalog lacks the name already, so that a retry completes an interrupted command.</summary>
    private async Task RemoveContractsAsync(string name, CancellationToken cancellationToken)
    {
        var group = routes.ClientOf(ReplicationGroups.Default);
        while (true)
        {
            var noted = await ContractTable.ReadAsync(group, cancellationToken).ConfigureAwait(false);
            var removals = noted.States.Keys.Where(state => state.CatalogName == name)
                .Select(state => new ContractTable.Change(ContractTable.KeyOf(state), Record: default)).ToList();
            if (removals.Count == 0)
                return;
            await group.ProposeAsync(ContractTable.ToCommand(noted, removals), cancellationToken).ConfigureAwait(false);
        }
    }

    /// <returns>Null if there is nothing to change.</returns>
    private CatalogChange? Plan(CatalogContent catalog, CatalogRequest request)
    {
        if (request is { Name: "", Places: [], Forget: false })
            return null;
        if (catalog.Version == 0)
            throw new ArgumentException("The cluster has no catalog before its version is 3. 'status' shows what the version upgrade waits for.");
        var entry = catalog.Find(request.Name) is { } stored ? catalog.Locate(stored) : null;
        if (CatalogRules.FindObstacle(catalog, request.Name) is { } obstacle)
            throw new ArgumentException($"{obstacle} Nothing was changed.");
        if (request.Forget && entry is { Aliases.Count: > 0 } && (DataKinds.GroupIn(entry.Name) is not null || IsClaimed(entry)))
            throw new ArgumentException(
                $"'{entry.Name}' has been moved, and silos find its data only through the catalog. Nothing was changed.");

        // Without the fence, a silo with the former setting could register that place again.
        if (request.Forget && entry is { Left.Count: > 0 } && DataNames.KindOf(entry.Name) == DataNames.Streams && IsClaimed(entry))
            throw new ArgumentException($"'{entry.Name}' has changed its place, and silos use it. Remove it from them first. Nothing was changed.");
        if (request.Forget)
            return entry is null ? null : new() { Remove = { entry.Name } };
        if (entry is null)
            throw new ArgumentException($"The catalog has no '{request.Name}'. 'catalog' lists the names. A new name registers itself.");
        if (request.Places.SequenceEqual(catalog.Find(entry.Name)!.Places) && entry.Aliases.Count > 0)
            return null;
        if (CatalogRules.Set(entry, request.Places) is var next && next.Equals(entry))
            return null;
        return new() { Put = { next, catalog.LocateFollowers(entry.Name) } };
    }

    private bool IsClaimed(CatalogEntry entry) =>
        claims.Own.Any(claim => claim.Name == entry.Name) || claims.ReadAll()?.Contains(entry.Name) == true;

    [LoggerMessage(Level = LogLevel.Warning, Message = "An operator has changed '{Name}' in the catalog from {Before} to {After}.")]
    private partial void LogChanged(string name, IEnumerable<string> before, IEnumerable<string> after);
}
