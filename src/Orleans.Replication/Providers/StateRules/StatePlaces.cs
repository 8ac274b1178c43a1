using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Model;

namespace Orleans.Replication.Providers.StateRules;

/// <summary>
/// Tells from this process's view of the catalog where states are, and whether some are still in another store.
/// </summary>
internal sealed class StatePlaces(DataRoutes routes, [SiloClock] TimeProvider time, IServiceProvider services)
{
    /// <summary>A client reads the catalog again after this time, so that it learns of a migration.</summary>
    private static readonly TimeSpan MaxCatalogAge = TimeSpan.FromSeconds(1);

    private volatile Tuple<CatalogContent, RunningMigrations>? _known;
    private long _catalogReadAt;

    public RunningMigrations Moves => routes.View.Catalog is var catalog && _known is { } known && known.Item1 == catalog
        ? known.Item2
        : (_known = new(catalog, new(DataMap.Of(catalog), services))).Item2;

    /// <summary>Returns the groups that have the states now; none if the catalog lacks their provider.</summary>
    public IReadOnlyList<string> GroupsOf(StateSource source) =>
        routes.View.Catalog is { Version: > 0 } catalog && catalog.PlaceOf(source.Provider) is { } place
            ? DataMap.GroupsOf(catalog, place) : [];

    /// <summary>Like <see cref="GroupsOf"/>, for a reader. Reads the catalog first if this process's view may be too old.</summary>
    /// <exception cref="ReplicationConfigurationException">The grains of this silo would not use these groups.</exception>
    public async ValueTask<List<IGroupClient>> LocateAsync(StateSource source, CancellationToken cancellationToken)
    {
        if (!routes.View.IsConfirmed || GroupsOf(source).Count == 0
            || (!routes.HasReplicas && time.GetElapsedTime(Volatile.Read(ref _catalogReadAt)) > MaxCatalogAge))
        {
            var began = time.GetTimestamp();
            await routes.RefreshAsync(cancellationToken).ConfigureAwait(false);
            Volatile.Write(ref _catalogReadAt, began);
        }

        var groups = GroupsOf(source).Select(routes.ClientOf).ToList();
        if (groups is [var first, ..])
            routes.RequireHome(source.Provider, source.GrainType, first.Name);
        return groups;
    }

    /// <summary>Returns a sentence while a migration has not copied all states; otherwise null.</summary>
    public string? FindObstacle(StateSource source) => Moves.IsCopying(source.Provider)
        ? $"It waits until '{DataNames.Of(DataNames.MoveIn, source.Provider)}' has copied all data. "
            + "'stores' shows the progress."
        : null;
}
