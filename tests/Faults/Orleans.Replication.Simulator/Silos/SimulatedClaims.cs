using Orleans.Replication.Cluster.Catalog;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Providers.Storage;
using Orleans.Replication.Serialization.Contracts;
using Orleans.Runtime;

namespace Orleans.Replication.Simulator.Silos;

/// <summary>The settings of a silo that the catalog checks: a service id, and the group of one provider.</summary>
internal sealed record SiloSettings(string Service = "simulated", string Group = ReplicationGroups.Default)
{
    public static readonly SiloSettings Right = new();
}

/// <summary>Stands in for Orleans' options and manifests.</summary>
internal sealed class SimulatedClaims(SiloSettings settings, SiloLayout layout) : IClaimSource, IDeclaredContracts
{
    public int Count => 0;

    /// <summary>Such a silo has no grain classes.</summary>
    public IReadOnlyList<DeclaredContract> Describe(DescribedStates states, CancellationToken cancellationToken) => [];

    public IReadOnlyList<DeclaredContract> DescribeGrain(string grainType, CancellationToken cancellationToken) => [];

    public bool HasName(StateAddress state) => false;

    public bool Has(StateAddress state) => false;

    public const string RightData = "the catalog: a silo with a changed setting reads and writes nothing";

    public const string Provider = "ledger";

    public IReadOnlyList<CatalogEntry> Own { get; } =
    [
        Claim(DataNames.Service, settings.Service),
        Claim($"group/{ReplicationGroups.Default}", DataNames.Group),
        .. layout.Shards > 0 ? [Claim($"group/{SiloCluster.Set}", DataNames.Shards(layout.Shards))] : Array.Empty<CatalogEntry>(),
        Claim($"storage/{Provider}", settings.Group),
    ];

    public SiloSettings Settings => settings;

    public IReadOnlySet<string>? ReadAll() => null;

    /// <summary>Reads a state as the provider does. Returns false if the read has failed.</summary>
    public async Task<bool> TryReadAsync(DataRoutes routes)
    {
        var grain = GrainId.Create("a", "b");
        try
        {
            await routes.Of(DataNames.Storage, Provider, settings.Group).For(grain)
                .FindAsync(GrainStorageTable.TableName, GrainStorageTable.Key(Provider, grain, "s"), CancellationToken.None);
            return true;
        }
        catch (ReplicationException)
        {
            return false;
        }
    }

    private static CatalogEntry Claim(string name, string place) => new() { Name = name, Places = { place } };
}
