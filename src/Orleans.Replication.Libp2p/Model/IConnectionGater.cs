using System.Collections.Immutable;
using System.Net;

namespace Orleans.Replication.Libp2p;

/// <summary>
/// Decides which peers may be connected. The host asks at the same five points as other libp2p implementations: before dialling a peer, before
/// dialling one of its addresses, after accepting a socket, after the peer has proven its identity, and when the connection is ready. The methods are
/// called often and concurrently, so they must not block.
/// </summary>
/// <remarks>
/// Usually it is enough to implement <see cref="AllowPeer"/>: the other methods call it or allow everything by default. Refusals are counted, and
/// logged at most once a minute.
/// </remarks>
public interface IConnectionGater
{
    /// <summary>
    /// Raise it when earlier answers may have changed. The host then calls <see cref="AllowPeer"/> again for every connection, and closes those that
    /// are no longer allowed.
    /// </summary>
    event EventHandler? Changed;

    /// <summary>Whether a connection with this peer is allowed. Called again for existing connections when <see cref="Changed"/> is raised.</summary>
    /// <param name="peer">The peer.</param>
    /// <param name="direction">Outbound when this host dials the peer; inbound when the peer has dialled.</param>
    bool AllowPeer(PeerId peer, ConnectionDirection direction);

    /// <summary>Whether this peer may be dialled. Called before its names are resolved. libp2p: <c>InterceptPeerDial</c>.</summary>
    /// <param name="peer">The peer.</param>
    bool AllowPeerDial(PeerId peer) => AllowPeer(peer, ConnectionDirection.Outbound);

    /// <summary>Whether this address of a peer may be dialled. Called before a socket is opened. libp2p: <c>InterceptAddrDial</c>.</summary>
    /// <param name="peer">The peer.</param>
    /// <param name="address">One of its addresses, with names already resolved.</param>
    bool AllowAddressDial(PeerId peer, Multiaddr address) => true;

    /// <summary>Whether an accepted socket may start a handshake. Called before any byte is read. libp2p: <c>InterceptAccept</c>.</summary>
    /// <param name="remote">The remote address. It does not prove the peer's identity.</param>
    bool AllowAccept(EndPoint remote) => true;

    /// <summary>
    /// Whether a peer that has just proven its identity may continue. Called before any other protocol is used. libp2p: <c>InterceptSecured</c>.
    /// </summary>
    /// <param name="peer">The peer.</param>
    /// <param name="direction">Outbound when this host dialled the peer; inbound when the peer dialled.</param>
    /// <param name="remote">The remote address.</param>
    bool AllowSecured(PeerId peer, ConnectionDirection direction, Multiaddr remote) => AllowPeer(peer, direction);

    /// <summary>
    /// Whether a connection that is ready may be used. Called before the host uses the connection. libp2p: <c>InterceptUpgraded</c>.
    /// </summary>
    /// <param name="connection">The connection.</param>
    bool AllowUpgraded(Libp2pConnection connection) => true;
}

/// <summary>The connection gater does not allow this peer.</summary>
internal sealed class PeerNotAllowedException : Libp2pException
{
    internal PeerNotAllowedException(PeerId peer)
        : base($"The connection gater does not allow peer {peer}.") => Peer = peer;

    internal PeerNotAllowedException(PeerId peer, Multiaddr address)
        : base($"The connection gater does not allow dialling peer {peer} at {address}.") => Peer = peer;

    /// <summary>The peer that was refused.</summary>
    public PeerId Peer { get; }
}

/// <summary>
/// A set of allowed peers, which can be changed at any time. When used as the <see cref="Libp2pOptions.Gater"/> of a host, the host connects only
/// with these peers, and closes the connections of a peer that is removed. <see cref="Contains"/> can also be used as
/// <see cref="StreamHandlerOptions.AllowPeer"/>.
/// </summary>
public sealed class PeerAllowList : IConnectionGater
{
    private ImmutableHashSet<PeerId> _peers;

    /// <summary>Creates the list.</summary>
    /// <param name="peers">The initial peers.</param>
    public PeerAllowList(params IEnumerable<PeerId> peers) => _peers = [.. peers];

    /// <inheritdoc/>
    public event EventHandler? Changed;

    /// <summary>The peers on the list.</summary>
    public IReadOnlyCollection<PeerId> Peers => Volatile.Read(ref _peers);

    /// <summary>Adds a peer. Returns false when it was already on the list.</summary>
    /// <param name="peer">The peer.</param>
    public bool Add(PeerId peer) => Update(peers => peers.Add(peer));

    /// <summary>Removes a peer. Returns false when it was not on the list.</summary>
    /// <param name="peer">The peer.</param>
    public bool Remove(PeerId peer) => Update(peers => peers.Remove(peer));

    /// <summary>Replaces the whole list.</summary>
    /// <param name="peers">The new peers.</param>
    public void Replace(IEnumerable<PeerId> peers)
    {
        ImmutableHashSet<PeerId> replacement = [.. peers];
        Update(_ => replacement);
    }

    /// <summary>Whether a peer is on the list.</summary>
    /// <param name="peer">The peer.</param>
    public bool Contains(PeerId peer) => Volatile.Read(ref _peers).Contains(peer);

    /// <inheritdoc/>
    bool IConnectionGater.AllowPeer(PeerId peer, ConnectionDirection direction) => Contains(peer);

    private bool Update(Func<ImmutableHashSet<PeerId>, ImmutableHashSet<PeerId>> change)
    {
        if (!ImmutableInterlocked.Update(ref _peers, change))
            return false;

        Changed?.Invoke(this, EventArgs.Empty);
        return true;
    }
}
