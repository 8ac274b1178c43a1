using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Metadata;
using Orleans.Replication.Cluster.Catalog;
using Orleans.Replication.Cluster.Contracts;
using Orleans.Replication.Cluster.Migrations;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Hosting.Health;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Providers.Reminders.Migrations;
using Orleans.Replication.Providers.StateRules.Triggers;
using Orleans.Replication.Providers.Streams;
using Orleans.Replication.ProviderSupport;
using Orleans.Replication.Serialization.Contracts;
using Orleans.Runtime;

namespace Orleans.Replication.Hosting;

/// <summary>
/// Collects the names in this silo's settings and attributes, and publishes them in its grain manifest. Orleans exchanges the
/// manifests of all active silos, so no claim has to be stored or to expire.
/// </summary>
internal sealed class ClaimSource(IServiceProvider services) : SiloProperties, IClaimSource
{
    private const string Property = "replication-claims";
    private const char Separator = '\n';

    private (ClusterManifest? Manifest, List<SiloAddress> Silos, IReadOnlySet<string>? Keys) _all = (null, [], null);

    public IReadOnlyList<CatalogEntry> Own => field ??=
    [
        new() { Name = DataNames.Service, Places = { services.GetRequiredService<IOptions<ClusterOptions>>().Value.ServiceId ?? "" } },
        .. Groups,
        .. Providers.Select(provider => provider.Read(services)),
        .. Grains,
    ];

    private IEnumerable<ProviderClaim> Providers => services.GetServices<ProviderClaim>()
        .Where(provider => provider.IsUsed?.Invoke(services) != false)
        .DistinctBy(provider => provider.Name);

    private bool HasReplicas => services.GetRequiredService<IServiceProviderIsService>().IsService(typeof(IReplicationHost));

    private IEnumerable<CatalogEntry> Groups
    {
        get
        {
            var options = services.GetRequiredService<IOptions<RaftReplicationOptions>>().Value;
            return options.Groups.Prepend(ReplicationGroups.Default).Where(_ => HasReplicas).Distinct().Select(name => (name, DataNames.Group))
                .Concat(options.Shards.Select(set => (set.Key, DataNames.Shards(set.Value.Count))))
                .Select(group => new CatalogEntry { Name = DataNames.Of(DataNames.Group, group.Item1), Places = { group.Item2 } });
        }
    }

    private IReadOnlyList<CatalogEntry> Grains => field ??= ReadGrains();

    /// <summary>Adds the catalog to a silo, with or without replicas.</summary>
    public static void AddCatalog(IServiceCollection services)
    {
        // First of all, so that each setting of the application overrides it.
        DevelopmentMode.AddTo(services);
        services.Insert(0, ServiceDescriptor.Singleton<IConfigureOptions<RaftReplicationOptions>>(
            provider => new ConfigureOptions<RaftReplicationOptions>(
                options => options.RefuseBreaksByDefault(!provider.GetRequiredService<DevelopmentMode>().IsActive))));
        services.AddSingleton<ClaimSource>();
        services.TryAddSingleton<IClaimSource>(provider => provider.GetRequiredService<ClaimSource>());
        services.AddSingleton<IGrainPropertiesProvider>(provider => provider.GetRequiredService<ClaimSource>());
        StoreMigrations.AddTo(services);
        HiddenProviders.AddTo(services);
        services.AddSingleton<ILifecycleParticipant<ISiloLifecycle>, MigratedRemindersCheck>();
        StateDeclarations.AddTo(services);
        AgentRestart.AddTo(services);
        services.AddSingleton<CatalogCheck>();
        services.AddSingleton<ICatalogCheck>(provider => provider.GetRequiredService<CatalogCheck>());
        services.TryAddSingleton<IDeclaredContracts, DeclaredContracts>();
        services.AddSingleton<ITriggerIndexes, TriggerIndexes>();
        services.AddSingleton<TriggerNoting>();
        services.AddSingleton<BreakPolicy>();
        services.AddSingleton<ContractRecorder>();
        services.AddSingleton<FormerSilos>();
        services.AddSingleton<ContractCheck>();
        services.AddSingleton<IBuildGate>(provider => provider.GetRequiredService<ContractCheck>());
        services.AddSingleton<CatalogWatch>();
        services.AddSingleton<ILifecycleParticipant<ISiloLifecycle>>(provider => provider.GetRequiredService<CatalogWatch>());
    }

    /// <remarks>Reads no options of providers: their serializers need the manifest that is being built.</remarks>
    protected override void Publish(Dictionary<string, string> properties)
    {
        var keys = Groups.Where(_ => HasReplicas).Concat(Grains).SelectMany(CatalogRules.KeysOf).Concat(Providers.Select(provider => provider.Name));
        properties[Property] = string.Join(Separator, keys.Order(StringComparer.Ordinal));
    }

    public IReadOnlySet<string>? ReadAll()
    {
        var oracle = services.GetRequiredService<ISiloStatusOracle>();
        if (oracle.CurrentStatus != SiloStatus.Active)
            return null;
        var manifest = services.GetRequiredService<IClusterManifestProvider>().Current;
        List<SiloAddress> silos = [.. oracle.GetApproximateSiloStatuses(onlyActive: true).Keys.Order()];
        if (manifest == _all.Manifest && silos.SequenceEqual(_all.Silos))
            return _all.Keys;
        var keys = !silos.All(manifest.Silos.ContainsKey) ? null : silos
            .SelectMany(silo => Find(manifest.Silos[silo], Property)?.Split(Separator) ?? []).ToHashSet(StringComparer.Ordinal);
        _all = (manifest, silos, keys);
        return keys;
    }

    private List<CatalogEntry> ReadGrains()
    {
        var declared = services.GetRequiredService<DeclaredStates>();

        // Every silo has the runtime's own grains, also where the default provider serves other grains than on the other silos.
        return
        [
            .. services.GetRequiredService<IOptions<GrainTypeOptions>>().Value.Classes
                .Where(grainClass => grainClass.Assembly != typeof(Silo).Assembly)
                .SelectMany(declared.ClaimsOf)
                .OrderBy(claim => claim.Name, StringComparer.Ordinal).DistinctBy(claim => claim.Name),
        ];
    }
}
