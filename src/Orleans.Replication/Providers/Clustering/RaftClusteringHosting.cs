using System.Runtime.CompilerServices;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Messaging;
using Orleans.Replication;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Internals;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Providers.Clustering;
using Orleans.Replication.Providers.Clustering.Connections;
using Orleans.Replication.Providers.Clustering.Gateways;
using Orleans.Replication.Providers.Clustering.Membership;
using Orleans.Replication.Providers.GrainDirectories;
using Orleans.Replication.ProviderSupport;
using Orleans.Runtime;

namespace Orleans.Hosting;

public static partial class RaftReplicationExtensions
{
    /// <summary>Stores the silos' membership table in a Raft group, so that the silos form a cluster without an external database.</summary>
    /// <remarks>It also makes the Raft directory the default: see <see cref="RaftClusteringOptions.UseRaftDirectory"/>.</remarks>
    /// <param name="builder">The silo.</param>
    /// <param name="configureOptions">Configures the options; null for the defaults.</param>
    public static ISiloBuilder UseRaftClustering(this ISiloBuilder builder, Action<RaftClusteringOptions>? configureOptions = null)
    {
        ArgumentNullException.ThrowIfNull(builder);
        var services = builder.Services;
        UnhandledConfigurationErrors.Observe();
        if (configureOptions is not null)
            services.Configure(configureOptions);
        if (services.Any(descriptor => descriptor.ServiceType == typeof(RaftMembershipTable)))
            return builder;

        services.ConfigureFormatter<RaftClusteringOptions>();
        ProviderClaim.Add<RaftClusteringOptions>(services, DataNames.Clustering, "", options => options.Group);
        services.AddTransient<IConfigurationValidator, RaftClusteringOptionsValidator>();
        services.AddTransient<IConfigurationValidator>(provider =>
            new ProviderGroupValidator("Clustering", provider.GetRequiredService<IOptions<RaftClusteringOptions>>().Value.Group, provider));
        ShutdownLimit.AddTo(services);
        SiloPortCheck.AddTo(services);
        services.AddSingleton<ILifecycleParticipant<ISiloLifecycle>, StatusRetries>();
        services.TryAddSingleton<LifecycleLoops>();
        services.AddSingleton<ILifecycleParticipant<ISiloLifecycle>, TableNews>();
        services.AddSingleton<ILifecycleParticipant<ISiloLifecycle>, StoppingSilos>();
        services.AddSingleton<LostProcesses>().AddSingleton<JoinWait>();
        services.AddSingleton<ILifecycleParticipant<ISiloLifecycle>>(provider => provider.GetRequiredService<LostProcesses>());
        services.AddSingleton<ILifecycleParticipant<ISiloLifecycle>>(provider => provider.GetRequiredService<JoinWait>());
        services.AddSingleton<ILifecycleParticipant<ISiloLifecycle>, SameTransport>();
        AddPortProofs(services);
        services.AddSingleton(CreateMembershipTable);
        services.AddSingleton<ISiloPeers, SiloPeers>();

        // A factory, because GatewayService needs an IReplicationHost, and a silo without a replica has none. Without the factory, the validation of the container would fail.
        services.AddSingleton(provider => ActivatorUtilities.CreateInstance<GatewayService>(provider));
        services.AddSingleton<RpcService>(provider => provider.GetRequiredService<GatewayService>());
        services.AddGrainService<GatewayListSource>();
        GatewayStop.AddTo(services);
        RaftGrainDirectoryServiceCollectionExtensions.AddImpliedDirectory(services);
        services.AddSingleton<IMembershipTable>(provider => provider.GetRequiredService<RaftMembershipTable>());
        return builder;
    }

    /// <inheritdoc cref="UseRaftClustering(ISiloBuilder, Action{RaftClusteringOptions})"/>
    /// <param name="configureOptions">Configures the options, also from services or a configuration section.</param>
    [OverloadResolutionPriority(-1)]
    public static ISiloBuilder UseRaftClustering(
        this ISiloBuilder builder, Action<OptionsBuilder<RaftClusteringOptions>>? configureOptions)
    {
        builder.UseRaftClustering();
        configureOptions?.Invoke(builder.Services.AddOptions<RaftClusteringOptions>());
        return builder;
    }

    /// <summary>
    /// Gets the gateways from the silos, over libp2p. The client creates its own identity, which the silos do not need to know. The client needs the
    /// <see cref="RaftGatewayListOptions.GatewayToken"/>, which it also proves to the gateways, unless its seeds have peer ids and each silo enables
    /// <see cref="RaftClusteringOptions.ServeGateways"/>.
    /// </summary>
    /// <remarks>
    /// The client stays connected to all gateways, so that the stop of a silo fails no call. It refreshes their list each second,
    /// unless the application sets <see cref="GatewayOptions.GatewayListRefreshPeriod"/>.
    /// </remarks>
    /// <param name="builder">The client.</param>
    /// <param name="seedMultiaddrs">The silos to ask first; see <see cref="RaftGatewayListOptions.Seeds"/>.</param>
    public static IClientBuilder UseRaftClustering(this IClientBuilder builder, params string[] seedMultiaddrs)
    {
        ArgumentNullException.ThrowIfNull(seedMultiaddrs);
        return builder.UseRaftClustering(options =>
        {
            foreach (var seed in seedMultiaddrs)
                options.Seeds.Add(seed);
        });
    }

    /// <inheritdoc cref="UseRaftClustering(IClientBuilder, string[])"/>
    /// <param name="configureOptions">Configures the options.</param>
    public static IClientBuilder UseRaftClustering(this IClientBuilder builder, Action<RaftGatewayListOptions> configureOptions)
    {
        ArgumentNullException.ThrowIfNull(builder);
        ArgumentNullException.ThrowIfNull(configureOptions);
        var services = builder.Services;
        UnhandledConfigurationErrors.Observe();
        services.Configure(configureOptions);
        if (services.Any(descriptor => descriptor.ImplementationType == typeof(RaftGatewayListProvider)))
            return builder;

        AddClientProof(services);
        services.ConfigureFormatter<RaftGatewayListOptions>();
        services.AddTransient<IConfigurationValidator, RaftGatewayListOptionsValidator>();
        services.AddSingleton<IGatewayListProvider, RaftGatewayListProvider>();
        services.AddSingleton<GatewayRefresh>();
        GatewayConnections.AddTo(services);

        // First, so that the application's own period wins wherever it is set.
        services.Insert(0, ServiceDescriptor.Singleton<IConfigureOptions<GatewayOptions>>(
            provider => new ConfigureOptions<GatewayOptions>(options => RefreshEachSecond(options, provider))));
        return builder;
    }

    /// <inheritdoc cref="UseRaftClustering(IClientBuilder, string[])"/>
    /// <param name="configureOptions">Configures the options, also from services or a configuration section.</param>
    [OverloadResolutionPriority(-1)]
    public static IClientBuilder UseRaftClustering(
        this IClientBuilder builder, Action<OptionsBuilder<RaftGatewayListOptions>> configureOptions)
    {
        ArgumentNullException.ThrowIfNull(configureOptions);
        builder.UseRaftClustering(seedMultiaddrs: []);
        configureOptions(builder.Services.AddOptions<RaftGatewayListOptions>());
        return builder;
    }

    /// <summary>Keeps a period that was set even earlier, and Orleans' own if each refresh would make a handshake.</summary>
    private static void RefreshEachSecond(GatewayOptions options, IServiceProvider services)
    {
        var isUnchanged = options.GatewayListRefreshPeriod == new GatewayOptions().GatewayListRefreshPeriod;
        if (isUnchanged && services.GetRequiredService<InternalParts>().Has(ClientGateways.Parts))
            options.GatewayListRefreshPeriod = TimeSpan.FromSeconds(1);
    }

    private static RaftMembershipTable CreateMembershipTable(IServiceProvider services)
    {
        var options = services.GetRequiredService<IOptions<RaftClusteringOptions>>();
        var membership = services.GetRequiredService<IOptions<ClusterMembershipOptions>>();
        return new RaftMembershipTable(
            services.GetRequiredService<IOptions<ClusterOptions>>(),
            () => services.GetRequiredKeyedService<IGroupClient>(options.Value.Group),
            // Without liveness, the runtime declares no silo dead.
            () => membership.Value.LivenessEnabled ? services.GetRequiredService<ILocalSiloDetails>().SiloAddress : null,
            () => services.GetService<IReplicationHost>()?.PeerId,
            services.GetRequiredService<ShutdownLimit>(),
            SiloTime.Of(services),
            services.GetRequiredService<ILoggerFactory>().CreateLogger(LogCategories.RaftMembershipTable))
        {
            BeforeInsert = row => SameDirectory.Mark(row, services),
        };
    }
}
