using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Raft.Time;

namespace Orleans.Replication.Providers.Clustering.Connections;

/// <summary>What the handshakes on Orleans' two ports have in common.</summary>
/// <param name="libp2p">Null unless the connections of a silo use libp2p.</param>
internal sealed class PortHandshakes(IOptions<ConnectionOptions> options, [SiloClock] TimeProvider time, SiloConnections? libp2p = null)
{
    /// <summary>True if libp2p has already authenticated and encrypted each connection that the silo gets.</summary>
    public bool IsSecuredByTransport => libp2p is not null;

    /// <summary>Returns the time limit of a handshake. An application with a slow network raises Orleans' own limit.</summary>
    public Deadline Limit(CancellationToken ended)
    {
        var ofOrleans = options.Value.OpenConnectionTimeout;
        return new(ofOrleans > HostSettings.MaxSilence ? ofOrleans : HostSettings.MaxSilence, time, ended, CancellationToken.None);
    }
}
