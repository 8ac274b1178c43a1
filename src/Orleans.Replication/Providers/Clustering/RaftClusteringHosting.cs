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
using Orleans.Replication.ProviderSupport;
using Orleans.Runtime;

namespace Orleans.Hosting;

public static partial class RaftReplicationExtensions
{
    /// <summary>Adds the clustering of a silo. Call it once.</summary>
    /// <param name="services">The services of the silo.</param>
    /// <param name="completeRow">See <see cref="RaftMembershipTable.BeforeInsert"/>.</param>
    private static void AddClustering(IServiceCollection services, Action<MembershipEntry, IServiceProvider> completeRow)
    {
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
        AddPortAuthentication(services);
        services.AddSingleton(provider => CreateMembershipTable(provider, row => completeRow(row, provider)));
        services.AddSingleton<ISiloPeers, SiloPeers>();

        // A factory, because GatewayService needs an IReplicationHost, and a silo without a replica has none. Without the factory, the validation of the container would fail.
        services.AddSingleton(provider => ActivatorUtilities.CreateInstance<GatewayService>(provider));
        services.AddSingleton<RpcService>(provider => provider.GetRequiredService<GatewayService>());
        services.AddGrainService<GatewayListSource>();
        GatewayStop.AddTo(services);
        services.AddSingleton<IMembershipTable>(provider => provider.GetRequiredService<RaftMembershipTable>());
    }

    /// <summary>Adds the clustering of a client. Call it once.</summary>
    private static void AddGatewayList(IServiceCollection services)
    {
        AddClientAuthentication(services);
        services.ConfigureFormatter<RaftGatewayListOptions>();
        services.AddTransient<IConfigurationValidator, RaftGatewayListOptionsValidator>();
        services.AddSingleton<IGatewayListProvider, RaftGatewayListProvider>();
        services.AddSingleton<GatewayRefresh>();
        GatewayConnections.AddTo(services);

        // First, so that the application's own period wins wherever it is set.
        services.Insert(0, ServiceDescriptor.Singleton<IConfigureOptions<GatewayOptions>>(
            provider => new ConfigureOptions<GatewayOptions>(options => RefreshEachSecond(options, provider))));
    }

    /// <summary>Keeps a period that was set even earlier, and Orleans' own if each refresh would make a handshake.</summary>
    private static void RefreshEachSecond(GatewayOptions options, IServiceProvider services)
    {
        var isUnchanged = options.GatewayListRefreshPeriod == new GatewayOptions().GatewayListRefreshPeriod;
        if (isUnchanged && services.GetRequiredService<InternalParts>().Has(ClientGateways.Parts))
            options.GatewayListRefreshPeriod = TimeSpan.FromSeconds(1);
    }

    private static RaftMembershipTable CreateMembershipTable(IServiceProvider services, Action<MembershipEntry> completeRow)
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
            BeforeInsert = completeRow,
        };
    }
}
