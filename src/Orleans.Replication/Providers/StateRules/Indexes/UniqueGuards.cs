using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Cluster.Catalog;
using Orleans.Replication.Cluster.Migrations;
using Orleans.Replication.Cluster.Moves;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Lifecycle;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.StateRules.Indexes;

/// <summary>
/// Keeps unique indexes away from shards and migrations. No leader sees all keys there, so each new key would be refused.
/// </summary>
internal sealed class UniqueGuards(DeclaredRules own, SiloRules silos, DataRoutes routes, IServiceProvider services)
    : ILifecycleParticipant<ISiloLifecycle>, IShardObstacles
{
    private const string Reason = "One leader must see all keys.";

    /// <summary>Checks the settings, before the silo can create a shard set.</summary>
    public void CheckSettings()
    {
        if (own.Unique.Length == 0)
            return;
        RequireNoShards(new(version: 1, services.GetRequiredService<IClaimSource>().Own), "its settings name");
        var moves = services.GetServices<Migration>().Select(move => move.Mark).Where(mark => mark.IsMoveIn).ToList();
        foreach (var (index, state, _) in own.Unique)
        {
            if (moves.Find(move => move.Provider == state.Source.Provider) is not { } move)
                continue;
            throw new ReplicationConfigurationException(
                $"Index '{index.Name}' is unique, but this silo has the migration '{move.Name}'. {Reason} Complete the "
                + "migration with a plain index, remove its setting, and then set Unique.");
        }
    }

    public void Participate(ISiloLifecycle lifecycle)
    {
        if (own.Unique.Length > 0)
            lifecycle.Subscribe(nameof(UniqueGuards), ReplicationStages.Accepted, CheckCatalogAsync);
    }

    public string? Find(string provider) => silos.FindUnique(provider) is { } index
        ? $"Index '{index}' of '{provider}' is unique, which no index can be in shards. {Reason} First release a build without Unique."
        : null;

    private Task CheckCatalogAsync(CancellationToken cancellationToken)
    {
        RequireNoShards(routes.View.Catalog, "the catalog names");
        return Task.CompletedTask;
    }

    private void RequireNoShards(CatalogContent catalog, string origin)
    {
        foreach (var (index, state, _) in own.Unique)
        {
            var provider = state.Source.Provider;
            var place = catalog.Find(provider)?.Move is { IsActive: true } move ? move.To : catalog.PlaceOf(provider);
            if (place is null || catalog.CountOf(place) == 0)
                continue;
            throw new ReplicationConfigurationException(
                $"Index '{index.Name}' is unique, but {origin} the shard set '{place}' for the {state.Source}. {Reason} "
                + "Keep these states in a group, or remove Unique.");
        }
    }
}
