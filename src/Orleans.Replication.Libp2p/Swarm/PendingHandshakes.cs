using System.Net;
using Orleans.Replication.Libp2p.Diagnostics;

namespace Orleans.Replication.Libp2p.Swarm;

/// <summary>
/// The inbound connections whose peers have not proven their identity yet. Their number is limited, in total and for each remote address. When a
/// limit is reached, a new connection displaces the oldest one that has sent nothing, so that idle sockets cannot keep other peers out. Connections
/// from the addresses of kept peers are counted separately.
/// </summary>
internal sealed class PendingHandshakes(SwarmContext swarm)
{
    /// <summary>A handshake that has sent data is not displaced before this age. A normal handshake takes milliseconds.</summary>
    internal static readonly TimeSpan SlowAfter = TimeSpan.FromSeconds(1);

    private readonly Lock _lock = new();

    /// <summary>Oldest first.</summary>
    private readonly List<PendingHandshake> _pending = [];

    /// <summary>Adds a new connection.</summary>
    /// <param name="remote">The remote address.</param>
    /// <param name="isKept">Whether a kept peer has this address.</param>
    /// <returns>
    /// The pending handshake; dispose it when the handshake has ended. Null when a limit is reached and no connection can be displaced.
    /// </returns>
    internal PendingHandshake? TryEnter(IPAddress remote, bool isKept)
    {
        var limits = swarm.Options.Limits;
        PendingHandshake entered;
        PendingHandshake? displaced = null;
        lock (_lock)
        {
            var network = isKept ? null : RemoteNetwork.Of(remote);
            var rivals = _pending.FindAll(other => other.IsKept == isKept);
            var neighbours = network is null ? [] : rivals.FindAll(other => network.Equals(other.Network));
            var crowd = neighbours.Count >= limits.MaxPendingHandshakesPerAddress ? neighbours : rivals.Count >= limits.MaxPendingHandshakes ? rivals : null;
            if (crowd is not null)
            {
                displaced = crowd.Find(other => !other.HasSent) ?? crowd.Find(other => swarm.Time.GetElapsedTime(other.BeganAt) >= SlowAfter);
                if (displaced is null)
                    return null;
                _pending.Remove(displaced);
            }

            entered = new PendingHandshake(this, network, isKept, swarm.Time.GetTimestamp());
            _pending.Add(entered);
        }

        if (displaced is not null)
        {
            swarm.Refusals.Add(swarm.Logger, RefusalReason.HandshakeGaveWay, "an unauthenticated connection, to make room for a new one");
            displaced.GiveWay();
        }

        return entered;
    }

    internal void Leave(PendingHandshake handshake)
    {
        lock (_lock)
            _pending.Remove(handshake);
    }
}

/// <summary>An inbound connection whose peer has not proven its identity yet.</summary>
internal sealed class PendingHandshake(PendingHandshakes all, IPAddress? network, bool isKept, long beganAt) : IDisposable
{
    private readonly CancellationTokenSource _gaveWay = new();
    private volatile bool _hasSent;

    internal IPAddress? Network => network;

    internal bool IsKept => isKept;

    internal long BeganAt => beganAt;

    /// <summary>Whether the peer has sent anything.</summary>
    internal bool HasSent
    {
        get => _hasSent;
        set => _hasSent = value;
    }

    /// <summary>Cancelled when a new connection displaces this one.</summary>
    internal CancellationToken GaveWay => _gaveWay.Token;

    /// <summary>Cancels on another thread, so that the accept loop does not wait.</summary>
    internal void GiveWay() => _ = _gaveWay.CancelAsync();

    /// <summary>
    /// Removes the handshake, because it has ended. Does not dispose the token source, because another thread may be cancelling it.
    /// </summary>
    public void Dispose() => all.Leave(this);
}
