using System.Collections.Concurrent;
using System.Net;
using Orleans.Replication.Libp2p;

namespace Orleans.Replication.Network.Transport;

/// <summary>
/// Finds the peer at an endpoint with at most one connection. Several parts of a silo look for a silo that restarts, and
/// that silo does the same. With a connection for each of them, the two would exceed
/// <see cref="Libp2pLimits.MaxConnectionsPerPeer"/>. Thread-safe.
/// </summary>
internal sealed class EndPointPeers
{
    /// <summary>The dials that are running. Their tasks never fail.</summary>
    private readonly ConcurrentDictionary<IPEndPoint, Task> _dials = new();

    /// <inheritdoc cref="Libp2pHost.ConnectAsync(IPEndPoint, CancellationToken)" path="/exception"/>
    public async Task<PeerId> FindAsync(Libp2pHost host, IPEndPoint endPoint, CancellationToken cancellationToken)
    {
        // Callers take turns, and do not share a dial, because each one may cancel its own.
        var turn = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        while (_dials.GetOrAdd(endPoint, turn.Task) is var running && running != turn.Task)
            await running.WaitAsync(cancellationToken).ConfigureAwait(false);
        try
        {
            var address = Multiaddr.FromTcp(endPoint);
            var open = host.Connections.LastOrDefault(connection => connection.Direction == ConnectionDirection.Outbound
                && !connection.IsRelayed && !connection.Closed.IsCancellationRequested && connection.RemoteAddress.Equals(address));
            return (open ?? await host.ConnectAsync(endPoint, cancellationToken).ConfigureAwait(false)).RemotePeer;
        }
        finally
        {
            _dials.TryRemove(endPoint, out _);
            turn.SetResult();
        }
    }
}
