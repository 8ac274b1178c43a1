using System.Collections.Immutable;
using System.Text;
using Orleans.Runtime;

namespace Orleans.Replication.Groups.Catalog;

/// <summary>The catalog at one version. Do not change its entries: clone them.</summary>
/// <param name="version">The version of the last change; 0 before the cluster has a catalog.</param>
internal sealed class CatalogContent(long version, IEnumerable<CatalogEntry> entries)
{
    public static readonly CatalogContent Empty = new(0, []);

    private readonly ImmutableSortedDictionary<string, CatalogEntry> _entries =
        entries.ToImmutableSortedDictionary(entry => entry.Name, entry => entry, StringComparer.Ordinal);

    public long Version => version;

    /// <summary>The entries, ordered by name.</summary>
    public IEnumerable<CatalogEntry> Entries => _entries.Values;

    public CatalogEntry? Find(string name) => _entries.GetValueOrDefault(name);

    /// <summary>Returns the group or shard set with the data of a provider; null for an unknown provider.</summary>
    public string? PlaceOf(string provider) => Find(provider) is { } entry ? PlaceOf(entry) : DataKinds.GroupIn(provider);

    /// <summary>Like <see cref="PlaceOf(string)"/>, also for an entry that is not stored yet.</summary>
    public string PlaceOf(CatalogEntry entry) => HomeOf(entry.Name, entry.Places[0]);

    /// <summary>Returns an entry with the place where its data really is. That differs only for streams (<see cref="HomeOf"/>).</summary>
    public CatalogEntry Locate(CatalogEntry entry) => PlaceOf(entry) is var place && place != entry.Places[0]
        ? new(CatalogRules.Move(entry, place)) { Generation = entry.Generation }
        : entry;

    /// <summary>Returns the entries that keep streams where they are, when the states that they have followed change their place.</summary>
    public IEnumerable<CatalogEntry> LocateFollowers(string states) =>
        Entries.Where(entry => entry.Places[0] == DataKinds.GroupIn(states)).Select(Locate).Except(Entries);

    /// <summary>Returns replicated states whose running move began before cluster version 4, and so includes the logs of streams.</summary>
    public CatalogEntry? FindMoveWithQueues() =>
        Entries.FirstOrDefault(entry => entry.Move is { IsActive: true, OwnsPlace: false } && DataKinds.GroupIn(entry.Name) is not null);

    /// <summary>
    /// For a name with <see cref="DataScope.Group"/> that has no entry: returns another name whose records are in that group, or are
    /// on their way, or have left it. Null if the name has its group for itself.
    /// </summary>
    public CatalogEntry? FindOccupant(string name) => DataKinds.GroupIn(name) is { } place && Find(name) is null
        ? Entries.FirstOrDefault(entry => DataNames.KindOf(entry.Name) == DataNames.KindOf(name)
            && (entry.Places[0] == place || entry.Left.Contains(place) || (entry.Move is { IsActive: true } move && move.To == place)))
        : null;

    /// <summary>Returns the number of shards of a set; 0 for a group, and for an unknown name.</summary>
    public int CountOf(string set) => Find(DataNames.Of(DataNames.Group, set)) is { } entry ? DataNames.CountOf(entry.Places[0]) : 0;

    /// <summary>Returns where the data is that settings or attributes expect in <paramref name="named"/>.</summary>
    public string Route(string provider, string named) =>
        Find(provider) is { } entry && entry.Aliases.Contains(named) ? entry.Places[0] : HomeOf(provider, named);

    /// <summary>Like <see cref="Route"/>, for the data of a grain type. Replicated states come before other providers.</summary>
    public string RouteGrain(GrainType type, string named)
    {
        var name = Encoding.UTF8.GetString(DataNames.WithoutArguments(type.AsSpan()));
        var states = DataKinds.NamesOf(named).First();
        var providers = Entries.Where(entry => entry.GrainType == name).SelectMany(entry => entry.Places).ToList();
        return providers.Count == 0 || providers.Contains(states)
            ? Route(states, named)
            : providers.Select(provider => Route(provider, named)).FirstOrDefault(place => place != named, named);
    }

    /// <summary>
    /// The logs of streams are where the moves before cluster version 4 have brought the states of their group. The first later move
    /// of these states writes that place into the entries of the streams.
    /// </summary>
    private string HomeOf(string provider, string named) => DataNames.KindOf(provider) == DataNames.Streams
        && Find(DataNames.Of(DataNames.States, named)) is { Move.OwnsPlace: false } states ? Route(states.Name, named) : named;
}
