using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Metadata;
using Orleans.Replication;
using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Access;
using Orleans.Replication.Hosting;
using Orleans.Replication.Hosting.Health;
using Orleans.Replication.Internals;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Providers.GrainDirectories;
using Orleans.Replication.Providers.Placement;
using Orleans.Replication.Providers.StateRules;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Hosting;

/// <summary>Adds replication to silos and clients, and the providers that store their data in a Raft group.</summary>
public static partial class RaftReplicationExtensions
{
    /// <summary>
    /// Adds replicas to this silo, with <see cref="ReplicatedAttribute">replicated grains</see> and <see cref="IReplicatedState{TState}"/>. Without any options, the silo is a group of one: it
    /// listens on loopback and stores its data in <c>./data</c>. Can be called more than once; all options apply.
    /// </summary>
    /// <remarks>
    /// Also adds the log-consistency providers and the storage of transactional states that the configuration names (<c>Orleans:LogConsistency</c> and <c>Orleans:TransactionalState</c>, with
    /// <c>ProviderType</c> "Raft"). Orleans itself adds the other kinds of providers.
    /// </remarks>
    /// <param name="builder">The silo.</param>
    /// <param name="configure">Sets options. Runs after the configuration is bound.</param>
    /// <exception cref="ReplicationConfigurationException">The silo uses the groups of other silos.</exception>
    /// <exception cref="NotSupportedException">The process has a later major version of Orleans, which lacks a needed type.</exception>
    public static ISiloBuilder AddRaftReplication(this ISiloBuilder builder, Action<RaftReplicationOptions>? configure = null)
    {
        ArgumentNullException.ThrowIfNull(builder);
        builder.Services.AddRaftReplication(configure);
        UnlistedProviders.AddTo(builder);
        return builder;
    }

    /// <summary>
    /// Uses the groups of other silos, through one of the silos with a replica. Call it instead of <see cref="AddRaftReplication(ISiloBuilder, Action{RaftReplicationOptions})"/>.
    /// <see cref="IReplicationGroup"/>, <see cref="ReplicatedStateAttribute"/> in ordinary grains, and all providers of this
    /// package work as on those silos. Each access costs one
    /// request. <see cref="ReplicatedAttribute">Replicated grains</see> are never activated on this silo: calls to them go to silos with a replica. The silos must have an
    /// <see cref="RaftReplicationOptions.AccessToken"/>. Can be called more than once; all options apply.
    /// </summary>
    /// <remarks>
    /// Providers that the configuration names call this method automatically when <c>Orleans:Replication</c> has <see cref="RaftAccessOptions.Seeds"/> but no <see cref="RaftReplicationOptions.Peers"/>,
    /// <see cref="RaftReplicationOptions.JoinAddresses"/> or <see cref="RaftReplicationOptions.Discovery"/>. Streams need
    /// <c>StateChanges = false</c> on all silos. Some options of <see cref="RaftReplicationOptions"/> also apply to this silo:
    /// the limits of queues for batched operations, <see cref="RaftReplicationOptions.StrictGrains"/>,
    /// <see cref="RaftReplicationOptions.DecodeEveryWrite"/>, <see cref="RaftReplicationOptions.ActivationLease"/>,
    /// <see cref="RaftReplicationOptions.ShutdownTimeout"/>, <see cref="RaftOptions.MaxCommandBytes"/> and <see cref="RaftReplicationOptions.Shards"/>. The last two must be the same as on the silos with
    /// replicas.
    /// </remarks>
    /// <param name="builder">The silo.</param>
    /// <param name="configure">Sets options. Runs after the configuration is bound.</param>
    /// <exception cref="ReplicationConfigurationException">The silo has replicas.</exception>
    public static ISiloBuilder UseRemoteRaftReplication(this ISiloBuilder builder, Action<RaftAccessOptions>? configure = null)
    {
        ArgumentNullException.ThrowIfNull(builder);
        var services = builder.Services;
        if (services.Any(service => service.ServiceType == typeof(IReplicationHost)))
            throw new ReplicationConfigurationException(RemoteAccess.HasBoth);
        var isFirst = !services.Any(service => service.ServiceType == typeof(IReplicaLocator));
        if (isFirst)
        {
            OrleansVersions.Check();

            // Remove these classes from the manifest of this silo, so that other silos do not send their calls here.
            services.PostConfigure<GrainTypeOptions>(options => options.Classes.RemoveWhere(type => type.IsDefined(typeof(ReplicatedAttribute), inherit: true)));
            services.AddSingleton<IReplicaLocator, NoReplicas>();
            services.AddReplicatedGrains();
            services.AddMissingClusteringError();
            ShutdownLimit.AddTo(services);
            SiloHost.AddTo(services);
            SiloPings.AddTo(services);
            SameDirectory.AddTo(services);
            LocalBuild.AddTo(services, hasReplicas: false);
            services.AddSingleton<ILifecycleParticipant<ISiloLifecycle>, RemoteVersionCheck>();
            CopyNotices.AddTo(services);
            services.AddSingleton<IGrainPropertiesProvider, WorkerPeriod.Publisher>();
            ClaimSource.AddCatalog(services);
            services.AddOptions<RaftAccessOptions>()
                .PostConfigure<IOptions<ClusterOptions>>((options, cluster) => options.ServiceId = cluster.Value.ServiceId ?? "");
        }

        RemoteAccess.Add(services, configure);
        UnlistedProviders.AddTo(builder);
        return builder;
    }

    /// <summary>
    /// Adds <see cref="IReplicationGroup"/> to the client's services: the group <c>default</c>, and every other group as a keyed service with its name as key. The client can read, write and watch
    /// states of grains and commit transactions, without grain calls. Its requests go to a silo with a replica.
    /// The silos must have an <see cref="RaftReplicationOptions.AccessToken"/>. Can be called more than once; all options apply.
    /// </summary>
    /// <param name="builder">The client.</param>
    /// <param name="configure">Sets options. Runs after the configuration is bound.</param>
    public static IClientBuilder AddRaftReplication(this IClientBuilder builder, Action<RaftAccessOptions>? configure = null)
    {
        ArgumentNullException.ThrowIfNull(builder);
        RemoteAccess.Add(builder.Services, configure);

        // The silos may have another clustering provider, whose gateways do not authenticate. So this only offers authentication.
        AddClientAuthentication(builder.Services);
        return builder;
    }

    /// <summary>
    /// Adds a table to a group. Every silo of the cluster must add the same tables: a replica that receives a command for an unknown table goes out of service. The table is created before any
    /// group exists, so it must not depend on a group.
    /// </summary>
    /// <typeparam name="TTable">The table.</typeparam>
    /// <param name="services">The silo's services.</param>
    /// <param name="group">The name of a group, or of a shard set. All shards of a set use the same object, so it must not store anything itself.</param>
    public static IServiceCollection AddReplicatedTable<TTable>(this IServiceCollection services, string group = ReplicationGroups.Default)
        where TTable : class, IReplicatedTable
    {
        ArgumentNullException.ThrowIfNull(services);
        ArgumentException.ThrowIfNullOrEmpty(group);

        // Add the table once for each group: several providers may need the same one.
        if (!services.Any(d => d.ServiceType == typeof(IReplicatedTable) && group.Equals(d.ServiceKey) && d.KeyedImplementationType == typeof(TTable)))
            services.AddKeyedSingleton<IReplicatedTable, TTable>(group);
        return services;
    }

    /// <inheritdoc cref="AddReplicatedTable{TTable}"/>
    /// <param name="factory">Creates the table. It receives the silo's services and <paramref name="group"/>.</param>
    public static IServiceCollection AddReplicatedTable(
        this IServiceCollection services, string group, Func<IServiceProvider, string, IReplicatedTable> factory)
    {
        ArgumentNullException.ThrowIfNull(services);
        ArgumentException.ThrowIfNullOrEmpty(group);
        ArgumentNullException.ThrowIfNull(factory);
        return services.AddKeyedSingleton(group, (provider, _) => factory(provider, group));
    }
}

/// <summary>Adds replication to the services of a silo.</summary>
public static class RaftReplicationServiceCollectionExtensions
{
    /// <inheritdoc cref="RaftReplicationExtensions.AddRaftReplication(ISiloBuilder, Action{RaftReplicationOptions})"/>
    /// <remarks>
    /// Only the method of <see cref="ISiloBuilder"/> adds the providers in <c>Orleans:LogConsistency</c> and
    /// <c>Orleans:TransactionalState</c>, because the services have no configuration yet.
    /// </remarks>
    public static IServiceCollection AddRaftReplication(
        this IServiceCollection services, Action<RaftReplicationOptions>? configure = null)
    {
        ArgumentNullException.ThrowIfNull(services);
        if (!services.Any(service => service.ServiceType == typeof(IReplicationHost)))
            AddReplicas(services);
        return configure is null ? services : services.Configure(configure);
    }

    private static void AddReplicas(IServiceCollection services)
    {
        OrleansVersions.Check();
        UnhandledConfigurationErrors.Observe();
        LibraryPreload.Begin();
        if (services.Any(service => service.ServiceType == typeof(AccessClient)))
            throw new ReplicationConfigurationException(RemoteAccess.HasBoth);

        // Mostly from the lowest layer of docs/internals/architecture.md upwards. The order matters: Orleans runs the
        // checks, and starts the parts of one stage, in the order of their registration.
        services
            .AddReplicaOptions()
            .AddLifecycle()
            .AddNetwork()
            .AddHealth()
            .AddAdministration()
            .AddMembership()
            .AddOptionChecks()
            .AddBackups()
            .AddCatalog()
            .AddData()
            .AddGroups()
            .AddStateAccess()
            .AddLeaderJobs()
            .AddGrains();
    }
}
