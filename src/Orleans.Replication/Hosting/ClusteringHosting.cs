using System.Runtime.CompilerServices;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Providers.Clustering.Gateways;
using Orleans.Replication.Providers.Clustering.Membership;
using Orleans.Replication.Providers.GrainDirectories;

namespace Orleans.Hosting;

public static partial class RaftReplicationExtensions
{
    /// <summary>Stores the silos' membership table in a Raft group, so that the silos form a cluster without a database.</summary>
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

        AddClustering(services, SameDirectory.Mark);
        RaftGrainDirectoryServiceCollectionExtensions.AddImpliedDirectory(
            services, isWanted: provider => provider.GetRequiredService<IOptions<RaftClusteringOptions>>().Value.UseRaftDirectory);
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
    /// Gets the gateways from the silos, over libp2p. The client creates its own identity, which the silos do not need to know.
    /// The client proves the <see cref="RaftGatewayListOptions.GatewayToken"/> to the silos and to their gateways. It needs no token
    /// if its seeds have peer ids, and each silo enables <see cref="RaftClusteringOptions.ServeGateways"/>.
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

        AddGatewayList(services);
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
}
