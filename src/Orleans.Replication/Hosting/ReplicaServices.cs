using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Cluster.Administration;
using Orleans.Replication.Cluster.Backups;
using Orleans.Replication.Cluster.Backups.Restores;
using Orleans.Replication.Cluster.Catalog;
using Orleans.Replication.Cluster.Discovery;
using Orleans.Replication.Cluster.Joining;
using Orleans.Replication.Cluster.Leaving;
using Orleans.Replication.Cluster.Moves;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Cluster.Sites;
using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Access;
using Orleans.Replication.Hosting.Health;
using Orleans.Replication.Jobs;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Providers.Clustering.Connections;
using Orleans.Replication.Providers.GrainDirectories;
using Orleans.Replication.Providers.Placement;
using Orleans.Replication.Providers.States;
using Orleans.Replication.Providers.States.Checks;
using Orleans.Replication.Providers.States.Collections;
using Orleans.Replication.Providers.States.Leased;
using Orleans.Replication.Providers.Streams;
using Orleans.Runtime;

namespace Orleans.Replication.Hosting;

/// <summary>The parts of <see cref="RaftReplicationServiceCollectionExtensions.AddRaftReplication"/>.</summary>
internal static class ReplicaServices
{
    /// <summary>Binds the options, and completes them.</summary>
    public static IServiceCollection AddReplicaOptions(this IServiceCollection services)
    {
        // First of all, so that each setting of the application overrides it, also one from before this call.
        DevelopmentMode.AddTo(services);
        services.Insert(0, ServiceDescriptor.Singleton<IConfigureOptions<RaftReplicationOptions>>(
            provider => new ConfigureOptions<RaftReplicationOptions>(
                options => options.RequireExistingCluster = !provider.GetRequiredService<DevelopmentMode>().IsActive)));
        services.BindReplicationOptions();
        services.PostConfigure<RaftReplicationOptions>(options =>
        {
            options.ApplyDiscoveryDefaults();
            RaftReplicationOptionsValidator.ResolveDataDirectory(options);
            StandbyRole.EndAfterRecovery(options);
        });
        services.ConfigureFormatter<RaftReplicationOptions>();
        return services;
    }

    /// <summary>Starts and stops the replicas with the silo.</summary>
    public static IServiceCollection AddLifecycle(this IServiceCollection services)
    {
        services.AddSingleton<ReplicationHost>();
        services.AddSingleton<ILocalReplicas>(provider => provider.GetRequiredService<ReplicationHost>());
        services.AddSingleton<IReplicationHost>(provider => provider.GetRequiredService<ReplicationHost>());
        services.AddSingleton<ILifecycleParticipant<ISiloLifecycle>>(provider => provider.GetRequiredService<ReplicationHost>());
        ShutdownLimit.AddTo(services);
        SiloHost.AddTo(services);
        SiloPortCheck.AddTo(services);
        ReplicasOnly.AddTo(services);
        services.TryAddSingleton<ISiloEnvironment, SiloEnvironment>();
        services.TryAddSingleton<LifecycleLoops>();
        return services;
    }

    /// <summary>Reaches the other silos.</summary>
    public static IServiceCollection AddNetwork(this IServiceCollection services)
    {
        services.TryAddSingleton<ISiloTransport, Libp2pTransport>();
        services.AddSingleton<KnownSilos>();
        services.AddSingleton<ProvenPeers>();
        return services;
    }

    /// <summary>Finds the reasons for alarms.</summary>
    public static IServiceCollection AddHealth(this IServiceCollection services)
    {
        services.AddSingleton<StallWatch>();
        services.AddSingleton<ILifecycleParticipant<ISiloLifecycle>>(provider => provider.GetRequiredService<StallWatch>());
        FolderWatch.AddTo(services);
        SameSettings.AddTo(services);
        services.AddHostedService<AlarmGauge>();
        SiloPings.AddTo(services);
        SameDirectory.AddTo(services);
        return services;
    }

    /// <summary>Answers the tool.</summary>
    public static IServiceCollection AddAdministration(this IServiceCollection services)
    {
        services.AddSingleton<ClusterCompaction>();
        LocalBuild.AddTo(services, hasReplicas: true);
        services.AddSingleton<ISiloOverview, LocalOverview>();
        services.AddSingleton<ReplicationManager>();
        services.AddSingleton<AdminService>().AddSingleton<RpcService, OperatorGate>();
        services.AddSingleton<StopCheck>();
        return services;
    }

    /// <summary>Founds, restores or joins the cluster, and serves processes without a replica.</summary>
    public static IServiceCollection AddMembership(this IServiceCollection services)
    {
        services.AddSingleton<RpcService, ProofService>();
        services.AddSingleton<RpcService, JoinService>();
        services.AddSingleton<RpcService, DiscoveryService>();
        services.AddSingleton<SiloDiscovery>();
        services.AddSingleton<RpcService, FoundingService>();
        services.AddSingleton<RpcService, RestoreService>();
        services.AddSingleton<FoundingRestore>();
        services.AddSingleton<RpcService, AccessService>();
        services.AddSingleton<JoinClient>();
        services.AddSingleton<Newcomer>();
        SiteKeeper.AddTo(services);
        return services;
    }

    /// <summary>Refuses wrong options at the start, and warns of doubtful ones.</summary>
    public static IServiceCollection AddOptionChecks(this IServiceCollection services)
    {
        services.AddSingleton<IConfigurationValidator, RaftReplicationOptionsValidator>();
        services.AddSettingDoubts();
        return services;
    }

    /// <summary>Takes backups on request, and by the schedule.</summary>
    public static IServiceCollection AddBackups(this IServiceCollection services)
    {
        ClusterBackup.AddTo(services);
        ScheduledBackups.AddTo(services);
        return services;
    }

    /// <summary>Gives the groups their tables, and records which group has which data.</summary>
    public static IServiceCollection AddCatalog(this IServiceCollection services)
    {
        services.AddSingleton<GroupTables>();
        BuiltInTables.AddTo(services);
        ClaimSource.AddCatalog(services);
        services.AddSingleton<CatalogCommands>();
        MoveService.AddTo(services);
        return services;
    }

    /// <summary>Exports, imports, indexes and expires the data of grains.</summary>
    public static IServiceCollection AddData(this IServiceCollection services)
    {
        CopyNotices.AddTo(services);
        services.AddSingleton<IJobSource, ReplacementKeeper>();
        services.AddSingleton<IDeclaredStates>(provider => provider.GetRequiredService<DeclaredStates>());
        services.AddSingleton<DataUsage>();
        services.AddSingleton<IDataRequests, DataRequests>();
        RaftReplicationExtensions.AddStateRules(services);
        return services;
    }

    /// <summary>Places the shards, and offers each group to the providers.</summary>
    public static IServiceCollection AddGroups(this IServiceCollection services)
    {
        services.AddSingleton<ShardReplicas>();
        services.AddSingleton<IServedShards>(provider => provider.GetRequiredService<ShardReplicas>());
        services.AddSingleton<ShardBalancer>();
        IdentityGuards.AddTo(services);
        services.AddKeyedSingleton<IGroupClient>(KeyedService.AnyKey, (provider, name) =>
            provider.GetRequiredService<KnownSets>().IsShard((string)name!)
                ? ActivatorUtilities.CreateInstance<ShardGroupClient>(provider, name!)
                : new LocalGroupClient(provider.GetRequiredService<IReplicationHost>().GetGroup((string)name!)));
        return services;
    }

    /// <summary>Gives grains their replicated states, and the streams of their changes.</summary>
    public static IServiceCollection AddStateAccess(this IServiceCollection services)
    {
        services.AddStates();
        StreamFilters.AddTo(services);
        ReadVersionsFilter.AddTo(services);
        return services;
    }

    /// <summary>Runs the background work of a group's leader.</summary>
    public static IServiceCollection AddLeaderJobs(this IServiceCollection services)
    {
        services.AddSingleton<LeaderJobs>();
        services.AddSingleton<ILifecycleParticipant<ISiloLifecycle>>(provider => provider.GetRequiredService<LeaderJobs>());
        services.AddSingleton<IJobSource, CollectionSweeper>();
        services.AddSingleton<IJobSource, EmptyStateSweeper>();
        services.AddSingleton<IJobSource, ReadLeaseSweeper>();
        return services;
    }

    /// <summary>Places and activates replicated grains.</summary>
    public static IServiceCollection AddGrains(this IServiceCollection services)
    {
        services.AddSingleton<GrainGroups>();
        services.TryAddSingleton<IReplicaLocator, ReplicaLocator>();
        services.AddSingleton<GroupActivations>();
        services.AddSingleton<IConfigureGrainContextProvider>(provider => provider.GetRequiredService<GroupActivations>());
        services.AddSingleton<ILifecycleParticipant<ISiloLifecycle>>(provider => provider.GetRequiredService<GroupActivations>());
        services.AddReplicatedGrains();
        services.AddMissingClusteringError();
        return services;
    }
}
