using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication;
using Orleans.Replication.Groups.Access;
using Orleans.Replication.Hosting;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Providers.Clustering.Connections;

namespace Orleans.Hosting;

public static partial class RaftReplicationExtensions
{
    /// <summary>
    /// Uses libp2p for Orleans' own connections, so that grain calls are encrypted and authenticated, need no ports besides the one of the replicas, and reach silos behind NATs. Only members of the
    /// silo's groups can connect as silos, and only processes with the <see cref="RaftReplicationOptions.AccessToken"/>
    /// or the <see cref="RaftReplicationOptions.GatewayToken"/> as clients. Call it on every silo of the cluster, and on its clients.
    /// </summary>
    /// <remarks>
    /// The silo then has an address of the form <c>fd4f:524c:…</c> in Orleans, which is derived from its peer id. <see cref="EndpointOptions.AdvertisedIPAddress"/> and the listening endpoints are not
    /// used. The ports in <see cref="EndpointOptions"/> are only numbers: a <see cref="EndpointOptions.GatewayPort"/> of 0 still means that the silo accepts no clients.
    /// </remarks>
    /// <param name="builder">The silo. It needs replicas.</param>
    /// <exception cref="ReplicationConfigurationException">The silo uses the groups of other silos, or Orleans has no connection factory.</exception>
    public static ISiloBuilder UseLibp2pTransport(this ISiloBuilder builder)
    {
        ArgumentNullException.ThrowIfNull(builder);
        var services = builder.Services;
        if (services.Any(service => service.ServiceType == typeof(SiloConnections)))
            return builder;
        if (services.Any(service => service.ServiceType == typeof(AccessClient)))
            throw new ReplicationConfigurationException("UseLibp2pTransport() needs a silo with replicas, because other silos connect only to members. Call AddRaftReplication() in place of UseRemoteRaftReplication().");

        builder.AddRaftReplication();
        services.AddOptions<EndpointOptions>().PostConfigure<IOptions<RaftReplicationOptions>, ISiloTransport>(UsePeerAddress);
        services.AddOptions<RaftReplicationOptions>().PostConfigure<IOptions<SiloMessagingOptions>>((options, messages) => options.OrleansMessageBytes = LargestMessage(messages.Value));
        services.AddSingleton(provider => new OrleansListener<SiloReply>(new RpcCallers { Members = true }, provider.GetRequiredService<IOptions<ClusterOptions>>()));
        services.AddSingleton(provider => new OrleansListener<ClientReply>(
            ClientsOf(provider.GetRequiredService<IOptions<RaftReplicationOptions>>().Value),
            provider.GetRequiredService<IOptions<ClusterOptions>>()));
        services.AddSingleton<RpcService>(provider => provider.GetRequiredService<OrleansListener<SiloReply>>());
        services.AddSingleton<RpcService>(provider => provider.GetRequiredService<OrleansListener<ClientReply>>());
        services.AddSingleton<SiloConnections>();
        services.AddSingleton<OrleansListenerFactory>();
        Replace<IConnectionFactory, SiloConnections>(services);
        Replace<IConnectionListenerFactory, OrleansListenerFactory>(services);
        return builder;
    }

    /// <summary>
    /// Connects to silos that use libp2p for Orleans' own connections (<see cref="UseLibp2pTransport(ISiloBuilder)"/>). Also gets the gateways from the silos, and adds <see cref="IReplicationGroup"/>
    /// to the client's services. Needs <see cref="RaftAccessOptions.Seeds"/> and the <see cref="RaftAccessOptions.AccessToken"/>.
    /// For grain calls alone, the <see cref="RaftAccessOptions.GatewayToken"/> is enough.
    /// </summary>
    /// <param name="builder">The client.</param>
    /// <param name="configure">Sets options. Runs after the configuration section <c>Orleans:Replication</c> is bound.</param>
    public static IClientBuilder UseLibp2pTransport(this IClientBuilder builder, Action<RaftAccessOptions>? configure = null)
    {
        ArgumentNullException.ThrowIfNull(builder);
        var services = builder.Services;
        builder.AddRaftReplication(configure);
        if (services.Any(service => service.ServiceType == typeof(ClientConnections)))
            return builder;

        builder.UseRaftClustering(static _ => { });
        services.AddOptions<RaftGatewayListOptions>().PostConfigure<IOptions<RaftAccessOptions>>(
            (gateways, access) => gateways.Seeds = [.. access.Value.Seeds.Union(gateways.Seeds)]);
        services.AddOptions<RaftAccessOptions>().PostConfigure<IOptions<ClientMessagingOptions>>((options, messages) => options.OrleansMessageBytes = LargestMessage(messages.Value));
        services.PostConfigure<RaftAccessOptions>(options => options.AccessToken ??= options.GatewayToken);
        services.AddSingleton<ClientConnections>();
        Replace<IConnectionFactory, ClientConnections>(services);
        return builder;
    }

    private static RpcCallers ClientsOf(RaftReplicationOptions options) =>
        new() { Members = true, Token = options.AccessTokens(), OtherToken = options.GatewayTokens() };

    /// <summary>Replaces the factories that Orleans has registered. Their keys are private objects of Orleans, but the registrations contain them.</summary>
    private static void Replace<TService, TImplementation>(IServiceCollection services)
        where TService : class
        where TImplementation : class, TService
    {
        var replaced = services.Where(service => service.IsKeyedService && service.ServiceType == typeof(TService)).ToList();
        if (replaced.Count == 0)
        {
            throw new ReplicationConfigurationException(
                $"UseLibp2pTransport() has found no {typeof(TService).Name} of Orleans to replace, so grain calls would not be "
                + "encrypted. Use Orleans 10, and keep its own transport registered.");
        }

        foreach (var service in replaced)
        {
            services.Remove(service);
            services.AddKeyedSingleton<TService>(service.ServiceKey, (provider, _) => provider.GetRequiredService<TImplementation>());
        }
    }

    private static void UsePeerAddress(EndpointOptions endPoints, IOptions<RaftReplicationOptions> replication, ISiloTransport transport)
    {
        if (string.IsNullOrEmpty(replication.Value.DataDirectory))
            return; // The validation of the options reports it.
        RaftReplicationOptionsValidator.RequireDataDirectory(replication.Value); // The peer id creates the folder.
        endPoints.AdvertisedIPAddress = PeerAddress.Of(transport.PeerId);
        if (endPoints.GatewayPort == 0)
            endPoints.GatewayPort = endPoints.GatewayListeningEndpoint?.Port ?? 0;
        endPoints.SiloListeningEndpoint = endPoints.GatewayListeningEndpoint = null;
    }

    /// <summary>Each message also has the lengths of its two parts.</summary>
    private static int LargestMessage(MessagingOptions messages) => (int)Math.Min(int.MaxValue, (long)messages.MaxMessageHeaderSize + messages.MaxMessageBodySize + (2 * sizeof(int)));
}
