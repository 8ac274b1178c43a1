using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Metadata;
using Orleans.Replication.Cluster.Contracts;
using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Hosting.Health;
using Orleans.Replication.Model;
using Orleans.Replication.Placement;
using Orleans.Replication.Providers.Placement;
using Orleans.Replication.Providers.StateRules;
using Orleans.Replication.Providers.StateRules.Feeds;
using Orleans.Replication.Providers.StateRules.Indexes;
using Orleans.Replication.Providers.States;
using Orleans.Replication.Providers.States.Batches;
using Orleans.Replication.Providers.States.Checks;
using Orleans.Replication.Providers.States.Leased;
using Orleans.Replication.Serialization;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.Kept;
using Orleans.Replication.Serialization.Shapes;
using Orleans.Replication.Serialization.States;
using Orleans.Replication.Serialization.TypeNames;
using Orleans.Runtime.Hosting;
using Orleans.Serialization.Serializers;

namespace Orleans.Replication.Hosting;

/// <summary>Adds the services that silos with replicas and processes with remote access have in common.</summary>
internal static class StatesServiceCollectionExtensions
{
    /// <summary>Adds <see cref="IReplicationGroup"/>, and the serialization of states and operations.</summary>
    public static void AddStates(this IServiceCollection services)
    {
        SiloTime.AddTo(services);
        services.TryAddSingleton<OperationRunner>();
        services.TryAddSingleton<BatchRoom>();
        services.TryAddSingleton<ClusterDeclarations>();
        services.TryAddSingleton<LeasedStates>();
        services.TryAddSingleton(provider =>
        {
            var options = provider.GetRequiredService<IOptions<RaftReplicationOptions>>().Value;
            return new Strictness(options.StrictGrains, GrainsLog(provider)) { Permits = options.CatalogChanges };
        });
        services.AddWriteChecks();
        services.TryAddSingleton<TypeNameClient>();
        services.TryAddSingleton<IShapeNameStore>(
            provider => ActivatorUtilities.CreateInstance<ShapeNameStore>(provider, GrainsLog(provider)));
        services.TryAddSingleton(provider => ActivatorUtilities.CreateInstance<KnownShapeNames>(provider, GrainsLog(provider)));
        services.TryAddEnumerable(ServiceDescriptor.Singleton<IGeneralizedCodec, OtherExceptionsCodec>());
        services.TryAddSingleton<KnownSets>();
        services.TryAddSingleton<DataRoutes>();
        services.TryAddSingleton<StateListing>();
        services.TryAddSingleton<IStateListing>(provider => provider.GetRequiredService<StateListing>());
        services.TryAddSingleton<StatePlaces>();
        services.TryAddSingleton<StateIndexes>();
        services.TryAddSingleton<IStateIndexes>(provider => provider.GetRequiredService<StateIndexes>());
        services.TryAddSingleton<FeedReader>();
        services.TryAddSingleton<IStateFeeds, StateFeeds>();
        services.TryAddSingleton(typeof(StateSerializer<>));
        services.TryAddSingleton(typeof(SkippedValues<>));
        services.TryAddSingleton<IKeptRules, CatalogKeptRules>();
        services.AddHostedService<ValueRecorder>();
        services.AddSingleton<IReplicationGroup>(provider => new ReplicationGroup(ReplicationGroups.Default, provider));
        services.AddKeyedSingleton<IReplicationGroup>(KeyedService.AnyKey, (provider, name) => new ReplicationGroup((string)name!, provider));

        static ILogger GrainsLog(IServiceProvider provider) =>
            provider.GetRequiredService<ILoggerFactory>().CreateLogger(LogCategories.Grains);
    }

    /// <summary>Sets the <see cref="RaftReplicationOptions"/> from the configuration. Processes without replicas use some of them too.</summary>
    public static void BindReplicationOptions(this IServiceCollection services, bool hasReplicas = true)
    {
        services.AddOptions<RaftReplicationOptions>().Configure<IServiceProvider>((options, provider) =>
            provider.GetService<IConfiguration>().BindReplication(options, hasReplicas));
    }

    /// <summary>Adds the <see cref="SettingDoubts"/>. Call it after the validator of the options is added, so that it runs later.</summary>
    public static void AddSettingDoubts(this IServiceCollection services) => services.AddSingleton<SettingDoubts>()
        .AddSingleton<IConfigurationValidator>(provider => provider.GetRequiredService<SettingDoubts>());

    /// <summary>
    /// Adds a clear error message for a silo without clustering. Without it, Orleans only reports that a service cannot be resolved. Every clustering provider replaces this registration.
    /// </summary>
    public static void AddMissingClusteringError(this IServiceCollection services) => services.TryAddSingleton<IMembershipTable>(static _ => throw new ReplicationConfigurationException(
        "The silo has no clustering, so it cannot find other silos. Call silo.UseRaftClustering(), or write \"Orleans\": { \"Clustering\": { \"ProviderType\": \"Raft\" } } to the configuration."));

    /// <summary>
    /// Adds the facets for grain constructors, the placement of <see cref="ReplicatedAttribute">replicated grains</see>,
    /// and the silo's cluster version.
    /// </summary>
    public static void AddReplicatedGrains(this IServiceCollection services)
    {
        services.AddSingleton<IAttributeToFactoryMapper<ReplicatedStateAttribute>, ReplicatedStateAttributeMapper>();
        services.AddSingleton<IConfigurationValidator, OperationDeclarations>();
        services.AddSingleton<IConfigurationValidator, GrainClassCheck>();
        services.AddSingleton<IGrainPropertiesProvider>(provider => provider.GetRequiredService<ClusterDeclarations>());
        services.AddSingleton<IGrainPropertiesProvider, SiloVersions>();
        services.AddPlacementDirector<ReplicatedPlacement, LocalReplicaDirector>();
        services.AddPlacementDirector<StatePlacement, StateDirector>();
        services.AddGrainDirectory(ReplicatedPlacement.DirectoryName, (provider, _) => ActivatorUtilities.CreateInstance<ReplicaDirectory>(provider));
    }
}
