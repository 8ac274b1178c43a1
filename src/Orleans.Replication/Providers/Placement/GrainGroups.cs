using System.Collections.Concurrent;
using Orleans.Metadata;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Placement;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Placement;

/// <summary>Finds the group near which a grain should run: the one that its class names, or the one to which its data has moved.</summary>
internal sealed class GrainGroups(GrainPropertiesResolver properties, DataRoutes routes, KnownSets sets)
{
    private readonly ConcurrentDictionary<GrainType, (CatalogContent Catalog, string Named, string Place)> _places = [];

    /// <summary>Returns the group, or the shard of the grain.</summary>
    public string GroupOf(GrainId grain) => sets.GroupOf(Find(grain.Type).Place, grain);

    /// <summary>True if the class of the grain names a shard set.</summary>
    public bool NamesSet(GrainId grain) => sets.All.ContainsKey(Find(grain.Type).Named);

    private (CatalogContent Catalog, string Named, string Place) Find(GrainType type)
    {
        var catalog = routes.View.Catalog;
        if (_places.TryGetValue(type, out var known) && known.Catalog == catalog)
            return known;
        var named = properties.TryGetGrainProperties(type, out var found)
            && found.Properties.TryGetValue(ReplicatedPlacement.GroupProperty, out var group) ? group : ReplicationGroups.Default;
        return _places[type] = (catalog, named, catalog.RouteGrain(type, named));
    }
}
