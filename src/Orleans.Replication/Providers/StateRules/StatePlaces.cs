using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;

namespace Orleans.Replication.Providers.StateRules;

/// <summary>
/// Tells from this process's view of the catalog where states are, and whether some are still in another store.
/// </summary>
internal sealed class StatePlaces(DataRoutes routes, IServiceProvider services)
{
    private volatile Tuple<CatalogContent, RunningMoves>? _known;

    public RunningMoves Moves => routes.View.Catalog is var catalog && _known is { } known && known.Item1 == catalog
        ? known.Item2
        : (_known = new(catalog, new(DataMap.Of(catalog), services))).Item2;

    /// <summary>Returns the groups that have the states now; none if the catalog lacks their provider.</summary>
    public IReadOnlyList<string> GroupsOf(StateSource source) =>
        routes.View.Catalog is { Version: > 0 } catalog && catalog.PlaceOf(source.Provider) is { } place
            ? DataMap.GroupsOf(catalog, place) : [];

    /// <summary>Returns a sentence while a migration has not copied all states; otherwise null.</summary>
    public string? FindObstacle(StateSource source) => Moves.IsCopying(source.Provider)
        ? $"It waits until '{DataNames.Of(DataNames.MoveIn, source.Provider)}' has copied all data. "
            + "'stores' shows the progress."
        : null;
}
