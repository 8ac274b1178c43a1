using System.Collections.Concurrent;
using System.Net;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Network.Transport;

/// <summary>
/// Keeps a connection with each current member of the groups. When a process ends, its connections close at once, so a lost connection is the earliest sign of a lost silo. A former member may still
/// connect, to learn that it was removed. It has no other rights: each protocol checks the membership itself.
/// </summary>
internal sealed class KnownSilos
{
    /// <summary>The connections of a removed member close after this time, so that it still receives pending answers and the log entry of its removal.</summary>
    private static readonly TimeSpan RemovalDelay = TimeSpan.FromSeconds(1);

    private readonly ISiloTransport _transport;
    private readonly ProvenPeers _proven;

    /// <summary>The members in the options, which may be invalid before the silo starts.</summary>
    private readonly Lazy<ClusterPeers> _named;

    /// <summary>
    /// Only for <see cref="Follow"/>, which calls the transport while it holds this lock. Handlers of the transport's events must not take it: the transport may hold its own lock while it raises them.
    /// </summary>
    private readonly Lock _following = new();
    private readonly ConcurrentDictionary<string, SiloEndPoint> _kept = [];
    private readonly ConcurrentDictionary<string, bool> _admitted = new();

    /// <summary>The members that were connected at some time.</summary>
    private readonly ConcurrentDictionary<string, bool> _seen = new();

    public KnownSilos(ISiloTransport transport, IOptions<RaftReplicationOptions> options, ProvenPeers proven)
    {
        _proven = proven;
        (_transport, _named) = (transport, new(() => ClusterPeers.Of(options.Value)));
        transport.PeerConnected += OnConnected;
        transport.PeerDisconnected += OnDisconnected;
    }

    /// <summary>Raised when the last connection with a member is lost. Handlers must not block.</summary>
    public event Action? Lost;

    /// <summary>The number of other members that are not connected; 0 before the silo has started.</summary>
    public int Missing => _kept.Keys.Count(peer => !_transport.IsConnected(peer));

    /// <summary>True when the peer is another current member.</summary>
    public bool Contains(string peerId) => _kept.ContainsKey(peerId);

    /// <summary>True when the peer is a current or a former member. Both may connect.</summary>
    public bool MayConnect(string peerId) => _admitted.ContainsKey(peerId) || IsTrusted(peerId);

    /// <summary>True when the peer is a member of any group here, is in the options, or has proven the token. It may ask for votes.</summary>
    public bool IsTrusted(string peerId) => Contains(peerId) || _named.Value.Addresses.ContainsKey(peerId) || _proven.Contains(peerId);

    /// <summary>True when the peer is another member, and was never connected since this silo started.</summary>
    public bool IsUnseen(string peerId) => Contains(peerId) && !_transport.IsConnected(peerId) && !_seen.ContainsKey(peerId);

    /// <summary>Finds the member whose <see cref="PeerAddress"/> is this address.</summary>
    /// <returns>The peer id of the member; null for an unknown address.</returns>
    public string? Find(IPAddress address) => _kept.Keys.FirstOrDefault(member => PeerAddress.Of(member).Equals(address));

    /// <summary>The endpoints at which the process of a silo listens: Orleans' own one, or those of the transport. Empty when none is known.</summary>
    public IReadOnlyList<EndPoint> EndPointsOf(IPEndPoint silo)
    {
        if (!PeerAddress.IsPeer(silo.Address))
            return [silo];
        if (Find(silo.Address) is not { } peer)
            return [];

        // Silos can have the same private addresses. Here, these lead to this silo.
        return [.. EndPointsOf(peer).Except(EndPointsOf(_transport.PeerId))];
    }

    /// <summary>
    /// The addresses of a peer; empty for an unknown peer. They include those that it has reported itself: it may have restarted with others than the group's log has.
    /// </summary>
    public IReadOnlyList<string> AddressesOf(string peerId)
    {
        var addresses = _kept.TryGetValue(peerId, out var kept) && kept.Addresses.Count > 0 ? kept.Addresses : _named.Value.Addresses.GetValueOrDefault(peerId) ?? [];
        return [.. addresses.Union(peerId == _transport.PeerId ? SiloEndPoint.Announce(_transport) : _transport.GetAddresses(peerId))];
    }

    /// <summary>Sets the current members.</summary>
    public void Follow(IEnumerable<RaftPeer> peers)
    {
        lock (_following)
        {
            var wanted = new Dictionary<string, SiloEndPoint>();
            foreach (var endPoint in peers.Select(peer => peer.EndPoint).OfType<SiloEndPoint>().Where(endPoint => endPoint.Peer != _transport.PeerId))
            {
                if (!wanted.TryGetValue(endPoint.Peer, out var known) || known.Addresses.Count == 0)
                    wanted[endPoint.Peer] = endPoint;
            }

            foreach (var gone in _kept.Keys.Where(peer => !wanted.ContainsKey(peer)).ToList())
            {
                _kept.TryRemove(gone, out _);
                _transport.StopKeepingConnected(gone);
            }

            foreach (var (peer, endPoint) in wanted.Where(peer => !peer.Value.Equals(_kept.GetValueOrDefault(peer.Key))))
            {
                _kept[peer] = endPoint;
                _admitted[peer] = true;
                _transport.KeepConnected(peer, endPoint.Addresses);
                if (_transport.IsConnected(peer))
                    _seen[peer] = true;
            }
        }
    }

    /// <summary>
    /// Closes the connections of a peer that was removed from a group, after <see cref="RemovalDelay"/>. The peer may connect again, and then has only the rights that remain. New requests are
    /// already checked against the committed membership.
    /// </summary>
    public void Disconnect(string removed)
    {
        if (removed != _transport.PeerId)
            _ = CloseAsync(removed); // The transport waits for its connections when it stops.
    }

    private async Task CloseAsync(string peer)
    {
        await Task.Delay(RemovalDelay).ConfigureAwait(false);
        await _transport.DisconnectAsync(peer).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private void OnConnected(string peerId)
    {
        if (Contains(peerId))
            _seen[peerId] = true;
    }

    private void OnDisconnected(string peerId)
    {
        if (Contains(peerId))
            Lost?.Invoke();
    }

    private IEnumerable<EndPoint> EndPointsOf(string peerId) => _transport.GetAddresses(peerId).Select(ClusterPeers.TcpEndPointOf).OfType<EndPoint>();
}
