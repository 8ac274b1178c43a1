using System.Net;
using Orleans.Replication.Libp2p.Swarm;
using Orleans.Replication.Libp2p.Yamux;

namespace Orleans.Replication.Libp2p;

/// <content>Connections with peers: dialling them, keeping them connected, and opening streams.</content>
public sealed partial class Libp2pHost
{
    /// <summary>Whether a peer is connected.</summary>
    /// <param name="peer">The peer.</param>
    public bool IsConnected(PeerId peer) => _connections.TryGetBest(peer, out _);

    /// <summary>Whether the host keeps dialling a peer in the background (<see cref="KeepConnected"/>).</summary>
    /// <param name="peer">The peer.</param>
    public bool IsKeptConnected(PeerId peer) => _kept.ContainsKey(peer);

    /// <summary>The peers whose new streams go through a relay.</summary>
    internal IEnumerable<PeerId> RelayedPeers => _connections.Snapshot()
        .Where(connection => connection.IsRelayed && _connections.TryGetBest(connection.RemotePeer, out var best) && best == connection)
        .Select(connection => connection.RemotePeer);

    /// <summary>How long a peer has not answered on the connection that new streams use; zero without a connection.</summary>
    internal TimeSpan SilenceOf(PeerId peer) => _connections.TryGetBest(peer, out var best) ? best.Silence : TimeSpan.Zero;

    /// <summary>Changes time limits in the options while the host runs. Open connections get the new keep-alive.</summary>
    internal void ChangeTimeouts(Action<Libp2pOptions> change)
    {
        change(_options);
        foreach (var connection in _connections.Snapshot())
            WatchAsKept(connection);
    }

    /// <summary>Whether the connections with a peer stay open without streams.</summary>
    private bool IsNeeded(PeerId peer) => IsKeptConnected(peer) || _relayServer?.HasReservation(peer) == true;

    /// <summary>
    /// Returns a connection with a peer. Dials the peer when it is not connected. Concurrent calls for one peer share one dial.
    /// </summary>
    /// <param name="peer">The peer. Its addresses come from the <see cref="AddressBook"/>.</param>
    /// <param name="cancellationToken">Cancels the waiting. The dial continues until its timeout.</param>
    /// <exception cref="PeerRefusedException">The peer refuses the connection.</exception>
    /// <exception cref="Libp2pException">
    /// The peer could not be reached at any address, or no address is known; another peer answered; the gater does not allow the peer; or a connection
    /// limit is reached.
    /// </exception>
    public ValueTask<Libp2pConnection> ConnectAsync(PeerId peer, CancellationToken cancellationToken = default)
    {
        ObjectDisposedException.ThrowIf(_stoppingToken.IsCancellationRequested, this);
        if (peer == PeerId)
            throw new ArgumentException("A host cannot dial itself.", nameof(peer));
        return _dialer.ConnectAsync(peer, [], _background, cancellationToken);
    }

    /// <summary>Like <see cref="ConnectAsync(PeerId, CancellationToken)"/>, but first adds an address of the peer to the address book.</summary>
    /// <param name="address">An address that ends with the peer id.</param>
    /// <param name="cancellationToken">Cancels the waiting. The dial continues until its timeout.</param>
    /// <exception cref="ArgumentException">The address has no peer id. Without it, the host could not check which peer answers.</exception>
    public ValueTask<Libp2pConnection> ConnectAsync(Multiaddr address, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(address);
        if (address.PeerId is not { } peer)
            throw new ArgumentException($"'{address}' has no peer id. Append /p2p/ and the id of the peer.", nameof(address));
        AddressBook.Add(peer, address);
        return ConnectAsync(peer, cancellationToken);
    }

    /// <summary>
    /// Connects with the peer at an endpoint when its peer id is not known yet. The peer proves its id, but any peer may answer. Check the id before
    /// you trust the peer.
    /// </summary>
    /// <param name="endPoint">The address and the TCP port.</param>
    /// <param name="cancellationToken">Cancels the dial.</param>
    /// <exception cref="HandshakeFailedException">
    /// No libp2p host answers at the endpoint, or this host itself does (<see cref="HandshakeFailedException.IsSelf"/>).
    /// </exception>
    /// <exception cref="IOException">Nothing answers at the endpoint, the gater does not allow the peer, or a connection limit is reached.</exception>
    public async ValueTask<Libp2pConnection> ConnectAsync(IPEndPoint endPoint, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(endPoint);
        ObjectDisposedException.ThrowIf(_stoppingToken.IsCancellationRequested, this);
        return await _dialer.ConnectAsync(endPoint, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>
    /// Keeps a peer connected: dials it in the background, and dials it again whenever the connection is lost, with increasing delays. Another call
    /// for the same peer replaces its addresses.
    /// </summary>
    /// <param name="peer">The peer.</param>
    /// <param name="addresses">The addresses of the peer, with or without its peer id. When empty, the address book is not changed.</param>
    public void KeepConnected(PeerId peer, params IEnumerable<Multiaddr> addresses)
    {
        if (peer == PeerId)
            throw new ArgumentException("A host cannot dial itself.", nameof(peer));
        var known = addresses.ToArray();
        if (known.Length > 0)
            AddressBook.Set(peer, known);

        lock (_lifecycle)
        {
            ObjectDisposedException.ThrowIf(_stopped is not null, this);
            if (_kept.TryGetValue(peer, out var existing))
            {
                existing.DialNow();
                return;
            }

            var kept = new KeptPeer(_swarm, peer, IsConnected, async (id, token) => await ConnectAsync(id, token).ConfigureAwait(false));
            _kept[peer] = kept;
            foreach (var connection in _connections.With(peer))
                WatchAsKept(connection);
            _background.Run(() => Task.Run(kept.RunAsync));
        }
    }

    /// <summary>Ends <see cref="KeepConnected"/> for a peer. An existing connection stays open until it is idle or lost.</summary>
    /// <param name="peer">The peer.</param>
    public bool StopKeepingConnected(PeerId peer)
    {
        if (!_kept.TryRemove(peer, out var kept))
            return false;
        kept.Dispose();
        foreach (var connection in _connections.With(peer))
            WatchAsKept(connection);
        return true;
    }

    /// <summary>Closes all connections with a peer, and waits until they have ended. A kept peer is dialled again.</summary>
    /// <param name="peer">The peer.</param>
    public Task DisconnectAsync(PeerId peer) =>
        Task.WhenAll(_connections.Snapshot().Where(connection => connection.RemotePeer == peer).Select(connection => connection.CloseAsync()));

    /// <summary>
    /// Checks the permissions of the gater and the stream handlers again. Closes connections and streams that are no longer allowed.
    /// </summary>
    public void EnforcePermissions()
    {
        foreach (var connection in _connections.Snapshot())
        {
            if (_options.Gater?.AllowPeer(connection.RemotePeer, connection.Direction) == false)
                connection.BeginClose(YamuxErrorCode.Gated);
            else
                connection.InboundStreams.EnforcePermissions();
        }

        _relayServer?.EnforcePermissions();
        _push.Notify(); // The protocols that each peer may use may have changed too.
    }

    /// <summary>
    /// Opens a stream to a peer, on an existing connection or a new one. On an existing connection this needs no round trip: the protocol proposal
    /// and the first data are sent together. When the peer does not support the protocol, the stream is reset: the first read and
    /// <see cref="Libp2pStream.CloseWriteAsync"/> throw an <see cref="UnsupportedProtocolException"/>, and later writes fail.
    /// </summary>
    /// <param name="peer">The peer.</param>
    /// <param name="protocol">The protocol to propose.</param>
    /// <param name="cancellationToken">Cancels the call.</param>
    /// <exception cref="Libp2pException">As for <see cref="ConnectAsync(PeerId, CancellationToken)"/>.</exception>
    public ValueTask<Libp2pStream> NewStreamAsync(PeerId peer, ProtocolId protocol, CancellationToken cancellationToken = default) =>
        NewStreamAsync(peer, [protocol], cancellationToken);

    /// <summary>Opens a stream with the first of several protocols that the peer supports.</summary>
    /// <param name="peer">The peer.</param>
    /// <param name="protocols">The protocols to propose, in order of preference.</param>
    /// <param name="cancellationToken">Cancels the call.</param>
    /// <exception cref="UnsupportedProtocolException">The peer supports none of them. For a single protocol, see the other overload.</exception>
    public async ValueTask<Libp2pStream> NewStreamAsync(
        PeerId peer, IReadOnlyList<ProtocolId> protocols, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(protocols);
        if (protocols.Count == 0 || protocols.Contains(default))
            throw new ArgumentException("At least one protocol is required, and none may be empty.", nameof(protocols));

        var connection = await ConnectAsync(peer, cancellationToken).ConfigureAwait(false);
        var stream = await connection.OpenStreamAsync(protocols, cancellationToken).ConfigureAwait(false);
        _metrics.StreamOpened(ConnectionDirection.Outbound, stream.Protocol);
        return stream;
    }

    /// <summary>Opens a stream. Throws without waiting when the peer is kept but not connected.</summary>
    /// <exception cref="PeerNotConnectedException">The peer is kept but not connected.</exception>
    internal async ValueTask<Libp2pStream> NewStreamWithoutWaitingAsync(PeerId peer, ProtocolId protocol, CancellationToken cancellationToken)
    {
        if (_kept.TryGetValue(peer, out var kept) && !IsConnected(peer))
            throw new PeerNotConnectedException(peer, kept.LastFailure);

        try
        {
            return await NewStreamAsync(peer, protocol, cancellationToken).ConfigureAwait(false);
        }
        catch (IOException error) when (kept is not null && error is not Libp2pException && !IsConnected(peer))
        {
            throw new PeerNotConnectedException(peer, error); // The connection was lost while the stream was being opened.
        }
    }
}
