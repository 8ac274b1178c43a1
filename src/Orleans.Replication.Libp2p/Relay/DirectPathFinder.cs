using Orleans.Replication.Libp2p.Diagnostics;
using Orleans.Replication.Libp2p.Swarm;

namespace Orleans.Replication.Libp2p.Relay;

/// <summary>
/// Tries to connect directly with a peer for as long as new streams go through a relay, also after a direct connection was lost.
/// Both sides dial the known direct addresses. When this fails, the side that has accepted the relayed connection punches a hole.
/// </summary>
/// <param name="swarm">The shared parts of the host.</param>
/// <param name="connections">The connections of the host.</param>
/// <param name="dialer">Dials the known direct addresses.</param>
/// <param name="puncher">Punches holes; null when this host does not listen through a relay.</param>
/// <param name="isKept">Whether a peer is kept connected. Other peers are tried again only while they have streams.</param>
internal sealed class DirectPathFinder(
    SwarmContext swarm, ConnectionTable connections, Dialer dialer, HolePuncher? puncher, Func<PeerId, bool> isKept)
{
    private static readonly TimeSpan MinDelay = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan MaxDelay = TimeSpan.FromMinutes(1);

    /// <summary>The delay is this part of the time on the relay. So a short disturbance ends soon, and a strict NAT costs little.</summary>
    private const int RelayedTimePerDelay = 8;

    /// <summary>The longest delay before the next attempt, when a peer has been relayed for a time.</summary>
    internal static TimeSpan DelayAfter(TimeSpan relayed) =>
        new(Math.Clamp(relayed.Ticks / RelayedTimePerDelay, MinDelay.Ticks, MaxDelay.Ticks));

    /// <summary>Runs until a relayed connection is closed. Its streams may keep it open beside a direct one.</summary>
    internal async Task RunAsync(Libp2pConnection relayed)
    {
        var (peer, closed) = (relayed.RemotePeer, relayed.Closed);
        var (since, hasFailed) = (swarm.Time.GetTimestamp(), false);
        for (var isFirst = true; ; isFirst = false)
        {
            if (!IsBest(relayed))
            {
                (since, hasFailed) = (swarm.Time.GetTimestamp(), false);
            }
            else if (isFirst ? relayed.Direction == ConnectionDirection.Inbound : isKept(peer) || relayed.StreamCount > 0)
            {
                if (await TryAsync(relayed, hasFailed, closed).ConfigureAwait(false))
                {
                    Log.RelayedConnectionReplaced(swarm.Logger, peer.ToShortString());
                }
                else if (!hasFailed && IsBest(relayed))
                {
                    hasFailed = true;
                    if (relayed.Direction == ConnectionDirection.Inbound) // The other side does not know the result yet.
                        Log.RelayedConnectionStays(swarm.Logger, peer.ToShortString());
                }
            }

#pragma warning disable CA5394 // Random delays need no secure random numbers.
            var delay = DelayAfter(swarm.Time.GetElapsedTime(since)) * (0.5 + (Random.Shared.NextDouble() / 2));
#pragma warning restore CA5394
            await Task.Delay(delay, swarm.Time, closed).ConfigureAwait(false);
        }
    }

    private bool IsBest(Libp2pConnection relayed) => connections.TryGetBest(relayed.RemotePeer, out var best) && best == relayed;

    private async Task<bool> TryAsync(Libp2pConnection relayed, bool hasFailed, CancellationToken cancellationToken)
    {
        if (puncher is not null && hasFailed)
            await puncher.FindPublicPortAsync(relayed, cancellationToken).ConfigureAwait(false);
        if (await dialer.TryDialDirectlyAsync(relayed.RemotePeer, [], cancellationToken).ConfigureAwait(false))
            return true;
        return puncher is not null && relayed.Direction == ConnectionDirection.Inbound && IsBest(relayed)
            && await puncher.TryPunchAsync(relayed, cancellationToken).ConfigureAwait(false);
    }
}
