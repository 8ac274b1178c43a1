using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Runtime;

namespace Orleans.Replication.Data;

/// <summary>A provider with data of grains, and where the data is.</summary>
/// <param name="Name">The provider's name in the catalog; for collections, with their own kind.</param>
/// <param name="Place">The group or shard set.</param>
/// <param name="Groups">The group, or the shards in their order.</param>
internal sealed record DataProvider(string Name, RecordLayout Layout, string Place, IReadOnlyList<string> Groups)
{
    public string GroupOf(GrainId grain) => Groups[Groups.Count == 1 ? 0 : ShardKey.GetShard(grain, Groups.Count)];

    /// <summary>True for its name and its kind. Those of replicated states also stand for their collections.</summary>
    public bool Has(string name) =>
        name == Name || name == Layout.Kind || name == Layout.CatalogKind || name == Layout.CatalogNameOf(Name);

    /// <summary>True if both names lead to the same records. The keys of replicated states have no provider.</summary>
    public bool SharesRecordsWith(DataProvider other) =>
        Name == other.Name || (Layout == other.Layout && Layout.Scope == DataScope.Group && Place == other.Place);
}

/// <summary>The providers of a cluster or of a backup, at one version of the catalog.</summary>
/// <param name="service">The service id; null if unknown.</param>
internal sealed class DataMap(CatalogContent catalog, string? service, IReadOnlyList<DataProvider> providers)
{
    public CatalogContent Catalog => catalog;

    public string? Service => service;

    public IReadOnlyList<DataProvider> Providers => providers;

    /// <summary>The groups that issue the sequence tokens of streams.</summary>
    public IEnumerable<string> StreamGroups { get; private init; } = [];

    public static DataMap Of(CatalogContent catalog)
    {
        // A name whose states have moved comes before the name of their new place, so that it labels them.
        var names = catalog.Entries.Select(entry => entry.Name).Concat(
            from entry in catalog.Entries
            let parts = DataNames.Split(entry.Name)
            where parts.Kind == DataNames.Group && !IsBeingFounded(catalog, entry)
            from own in DataKinds.NamesOf(parts.Name)

                // Where other states arrive or have left, there is only a copy of them, behind a gate or a fence.
            where catalog.FindOccupant(own) is not { } other || (other.Places[0] == parts.Name && other.Move?.OwnsPlace != true)
            select own);
        return new(catalog, catalog.Find(DataNames.Service)?.Places[0],
        [
            .. from name in names.Distinct()
               from layout in RecordLayout.All
               where layout.CatalogKind == DataNames.KindOf(name)
               let place = catalog.PlaceOf(name)!
               select new DataProvider(layout.NameIn(name), layout, place, GroupsOf(catalog, place)),
        ])
        {
            StreamGroups = catalog.Entries.Where(entry => DataNames.KindOf(entry.Name) == DataNames.Streams).Select(catalog.PlaceOf)
                .Distinct().Where(place => catalog.Find(DataNames.Of(DataNames.Group, place)) is not null)
                .SelectMany(place => GroupsOf(catalog, place)),
        };
    }

    public static IReadOnlyList<string> GroupsOf(CatalogContent catalog, string place) =>
        catalog.CountOf(place) is > 0 and var count
        ? [.. Enumerable.Range(0, count).Select(shard => ShardSets.GroupOf(place, shard))]
        : [place];

    /// <summary>True for a set that a move has just created. It has no data, and may not answer for a long time.</summary>
    private static bool IsBeingFounded(CatalogContent catalog, CatalogEntry set) => set.Replicas > 0
        && catalog.Entries.Any(entry => entry.Move is { Phase: MovePhase.Preparing } move && move.Id == set.Added + 1);

    public DataProvider? Find(string name) => providers.FirstOrDefault(provider => provider.Name == name);

    /// <exception cref="ArgumentException">The provider is unknown.</exception>
    public EntryPlace PlaceOf(EntryId entry) => Find(entry.Provider) is { } provider
        ? new(provider.Layout, provider.GroupOf(entry.Grain), provider.Layout.HeadKey(entry, service))
        : throw new ArgumentException(Unknown(entry.Provider));

    /// <summary>Returns the providers with a name or of a kind; all for null. No two of them share records.</summary>
    /// <exception cref="ArgumentException">There is none.</exception>
    public IReadOnlyList<DataProvider> Select(string? name)
    {
        var found = new List<DataProvider>();
        foreach (var provider in providers.Where(provider => name is null || provider.Has(name)))
        {
            if (!found.Exists(provider.SharesRecordsWith))
                found.Add(provider);
        }

        return found.Count > 0 || name is null ? found : throw new ArgumentException(Unknown(name));
    }

    public string Unknown(string provider) =>
        $"There is no provider '{provider}'. The providers are: {string.Join(", ", providers.Select(known => known.Name))}.";

    /// <summary>The entry of the catalog that a grain class has registered for a state; null if there is none.</summary>
    public CatalogEntry? FindDeclaration(GrainId grain, string name) => catalog.Find(DataNames.Of(
        DataNames.Grain, DataNames.Of(
            System.Text.Encoding.UTF8.GetString(DataNames.WithoutArguments(grain.Type.AsSpan())), name)));

    /// <summary>
    /// Returns the name by which the grain class knows a provider; null if it does not declare the state there.
    /// </summary>
    public string? FindDeclared(DataProvider provider, GrainId grain, string name) =>
        FindDeclaration(grain, name)?.Places.Where(place => DataNames.KindOf(place) == provider.Layout.CatalogKind)
            .Select(provider.Layout.NameIn).FirstOrDefault(declared => Find(declared)?.SharesRecordsWith(provider) == true);

    /// <summary>Reads a grain id that an operator has typed. The catalog knows the grain types that contain a slash.</summary>
    /// <exception cref="ArgumentException">The text is not a grain id.</exception>
    public GrainId ParseGrain(string text)
    {
        var slash = catalog.Entries.Where(
            entry => entry.GrainType.Length > 0 && text.StartsWith($"{entry.GrainType}/", StringComparison.Ordinal))
            .Max(entry => (int?)entry.GrainType.Length) ?? text.IndexOf('/', StringComparison.Ordinal);
        return slash > 0
            ? GrainId.Create(GrainType.Create(text[..slash]), IdSpan.Create(text[(slash + 1)..]))
            : throw new ArgumentException($"'{text}' is not a grain id. Write the type, a slash and the key, such as cart/42.");
    }
}
