using Orleans.Replication.Libp2p.Diagnostics;
using Orleans.Replication.Libp2p.Yamux;

namespace Orleans.Replication.Libp2p.Swarm;

/// <summary>
/// Removes redundant connections. When two peers dial each other at the same time, they get two connections. Both peers choose the same one: the
/// connection that the peer with the greater id dialled. Only the dialler of the other connection closes it, and only after it has had no stream for
/// a while. If both peers closed a connection, each could close a different one, or end a stream that the other peer has just opened. A relayed
/// connection is always redundant when a direct one exists.
/// </summary>
internal sealed class SimultaneousDials(SwarmContext swarm, ConnectionTable connections, PeerId self)
{
    /// <summary>Number of checks within the grace period.</summary>
    private const int LooksPerGrace = 4;

    private readonly Lock _lock = new();

    /// <summary>Decides again which connections with a peer are redundant. Called when one was added or removed.</summary>
    internal void OnChanged(PeerId peer)
    {
        lock (_lock)
        {
            foreach (var connection in connections.With(peer))
            {
                var wasRedundant = connection.IsRedundant;
                connection.IsRedundant = HasPreferred(connection);
                if (!wasRedundant && connection is { IsRedundant: true, Direction: ConnectionDirection.Outbound })
                    connection.Background.Run(() => CloseWhenUnusedAsync(connection));
            }
        }
    }

    private bool HasPreferred(Libp2pConnection connection) =>
        connections.With(connection.RemotePeer).Any(other => !other.Closed.IsCancellationRequested && IsPreferred(other, connection));

    private bool IsPreferred(Libp2pConnection connection, Libp2pConnection over)
    {
        if (connection.IsRelayed != over.IsRelayed)
            return over.IsRelayed;
        var preferred = self > connection.RemotePeer ? ConnectionDirection.Outbound : ConnectionDirection.Inbound;
        return connection.Direction == preferred && over.Direction != preferred && CameTogether(connection, over);
    }

    /// <summary>
    /// Whether both connections were created at about the same time. A much older connection may belong to an earlier process of the peer, and the
    /// new one replaces it.
    /// </summary>
    private bool CameTogether(Libp2pConnection first, Libp2pConnection second)
    {
        var apart = swarm.Time.GetElapsedTime(first.OpenedTimestamp, second.OpenedTimestamp).Duration();
        return apart <= swarm.Options.HandshakeTimeout;
    }

    private async Task CloseWhenUnusedAsync(Libp2pConnection redundant)
    {
        using var timer = new PeriodicTimer(swarm.Options.RedundantConnectionGrace / LooksPerGrace, swarm.Time);
        redundant.NeededAt = swarm.Time.GetTimestamp();
        while (await timer.WaitForNextTickAsync(redundant.Closed).ConfigureAwait(false))
        {
            if (!redundant.IsRedundant)
                return; // The preferred connections are lost, so this one is needed.
            if (redundant.StreamCount > 0 || !HasPreferred(redundant)) // A lost connection is removed a moment later.
                redundant.NeededAt = swarm.Time.GetTimestamp();
            if (swarm.Time.GetElapsedTime(redundant.NeededAt) < swarm.Options.RedundantConnectionGrace)
                continue;

            Log.RedundantConnectionClosed(swarm.Logger, redundant.RemotePeer.ToShortString());
            redundant.BeginClose(YamuxErrorCode.Supplanted);
            return;
        }
    }
}
