using System.Net;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Libp2p;

namespace Orleans.Replication.Providers.Clustering.Connections;

/// <summary>A silo with replicas whose settings let no other machine join it. Orleans' ports then stay on its machine too.</summary>
internal sealed class SingleSilo(IServiceProviderIsService services, IOptions<RaftReplicationOptions> options)
    : IPostConfigureOptions<EndpointOptions>
{
    private bool IsSingle =>
        services.IsService(typeof(IReplicationHost))
        && options.Value is { Discovery.Count: 0, Peers.Count: 0, JoinAddresses.Count: 0, ClusterSecret: null, JoinToken: null }
        && options.Value.ListenAddresses.All(IsLoopback);

    public static void AddTo(IServiceCollection services)
    {
        services.AddSingleton<SingleSilo>();

        // First, because Orleans replaces a missing address with that of the machine.
        services.Insert(0, ServiceDescriptor.Singleton<IPostConfigureOptions<EndpointOptions>>(
            provider => provider.GetRequiredService<SingleSilo>()));
    }

    public void PostConfigure(string? name, EndpointOptions options)
    {
        if (options is { AdvertisedIPAddress: null, SiloListeningEndpoint: null, GatewayListeningEndpoint: null } && IsSingle)
            options.AdvertisedIPAddress = IPAddress.Loopback;
    }

    /// <summary>
    /// True if the gateway listens only on loopback, and has no token of its own. The address of a client does not count, because
    /// a proxy on this machine may forward the connections of others.
    /// </summary>
    public bool TrustsClients(EndpointOptions endPoints) =>
        IsSingle && options.Value.GatewayToken is null
        && IPAddress.IsLoopback(endPoints.GatewayListeningEndpoint?.Address ?? endPoints.AdvertisedIPAddress);

    private static bool IsLoopback(string text) =>
        Multiaddr.TryParse(text, null, out var address) && address.TryGetTcpEndPoint(out var endPoint)
        && endPoint is IPEndPoint { Address: var ip } && IPAddress.IsLoopback(ip);
}
