using System.Net;
using System.Net.Sockets;
using Orleans.Replication.Libp2p.Diagnostics;
using Orleans.Replication.Libp2p.Swarm;
using Orleans.Replication.Libp2p.Transport;
using Orleans.Replication.Libp2p.Yamux;

namespace Orleans.Replication.Libp2p;

/// <content>Admission of connections: from the accepted socket to the connection table, and the removal from the table.</content>
public sealed partial class Libp2pHost
{
    private void OnAccepted(Socket socket)
    {
        EndPoint? remote;
        try
        {
            socket.NoDelay = true;
            remote = socket.RemoteEndPoint;
        }
        catch (SocketException)
        {
            remote = null; // The socket is already closed.
        }

        if (remote is IPEndPoint known && _holePuncher?.TryTake(socket, known) == true)
            return;
        if (remote is not IPEndPoint address || TryBeginHandshake(address) is not { } place)
        {
            socket.Dispose();
            return;
        }

        _background.Run(() => UpgradeInboundAsync(new SocketConnection(socket, _metrics.Transferred), place));
    }

    private PendingHandshake? TryBeginHandshake(IPEndPoint remote)
    {
        if (_options.Gater?.AllowAccept(remote) == false)
        {
            _swarm.Refusals.Add(_swarm.Logger, RefusalReason.GatedAddress, $"a connection from {remote}");
            return null;
        }

        var place = _pendingHandshakes.TryEnter(remote.Address, IsAddressOfKeptPeer(remote.Address));
        if (place is null)
            _swarm.Refusals.Add(_swarm.Logger, RefusalReason.PendingHandshakeLimit, $"a connection from {remote}");
        return place;
    }

    private bool IsAddressOfKeptPeer(IPAddress remote) => _kept.Keys.Any(peer => AddressBook.Get(peer).Any(
        address => address.TryGetTcpEndPoint(out var endPoint) && endPoint is IPEndPoint known && known.Address.Equals(remote)));

    private async Task UpgradeInboundAsync(ITransportConnection transport, PendingHandshake place)
    {
        var remote = transport.RemoteAddress;
        using (place)
        using (var stop = CancellationTokenSource.CreateLinkedTokenSource(place.GaveWay, _stoppingToken))
        {
            try
            {
                var connection = await _upgrader
                    .UpgradeAsync(transport, expected: null, ConnectionDirection.Inbound, () => place.HasSent = true, stop.Token).ConfigureAwait(false);
                Register(connection);
            }
            catch (IOException error)
            {
                Log.InboundHandshakeFailed(_swarm.Logger, remote, error);
            }
        }
    }

    /// <summary>Checks whether a peer that has just proven its identity may connect. Called before any other protocol is used.</summary>
    private void Admit(PeerId peer, ConnectionDirection direction, ITransportConnection transport)
    {
        if (peer == PeerId)
            throw new HandshakeFailedException("The remote peer is this host itself.") { IsSelf = true };

        if (_options.Gater?.AllowSecured(peer, direction, transport.RemoteAddress) == false)
        {
            _swarm.Refusals.Add(_swarm.Logger, RefusalReason.GatedPeer, $"peer {peer}");
            throw new PeerNotAllowedException(peer);
        }

        if (_connections.FindObstacle(peer, transport.RemoteIPAddress) is { } limit)
        {
            CountRefusal(limit, peer);
            throw limit;
        }
    }

    private void CountRefusal(ResourceLimitExceededException limit, PeerId peer)
    {
        var reason = limit.Limit switch
        {
            nameof(Libp2pLimits.MaxConnectionsPerPeer) => RefusalReason.ConnectionPerPeerLimit,
            nameof(Libp2pLimits.MaxConnectionsPerAddress) => RefusalReason.ConnectionPerAddressLimit,
            _ => RefusalReason.ConnectionLimit,
        };
        _swarm.Refusals.Add(_swarm.Logger, reason, $"peer {peer}");
    }

    /// <summary>Adds a secured connection to the table and starts it.</summary>
    /// <exception cref="Libp2pException">
    /// The gater does not allow the connection, a limit has been reached in the meantime, or the host is stopping.
    /// </exception>
    private void Register(Libp2pConnection connection)
    {
        if (_options.Gater?.AllowUpgraded(connection) == false)
        {
            _swarm.Refusals.Add(_swarm.Logger, RefusalReason.GatedConnection, connection.ToString());
            throw TurnAway(connection, YamuxErrorCode.Gated, new PeerNotAllowedException(connection.RemotePeer));
        }

        Exception? refusal;
        Libp2pConnection? displaced;
        lock (_events)
        {
            refusal = _connections.TryAdd(connection, out var isFirst, out displaced);
            if (isFirst)
                Raise(PeerConnected, connection.RemotePeer);
        }

        if (refusal is ResourceLimitExceededException limit)
        {
            CountRefusal(limit, connection.RemotePeer);
            throw TurnAway(connection, YamuxErrorCode.ResourceLimitExceeded, refusal);
        }

        if (refusal is not null)
            throw TurnAway(connection, YamuxErrorCode.Normal, refusal);

        if (displaced is not null)
        {
            _swarm.Refusals.Add(_swarm.Logger, RefusalReason.ConnectionGaveWay, $"the idle connection of peer {displaced.RemotePeer}, to make room for a new connection");
            displaced.BeginClose(YamuxErrorCode.GarbageCollected);
        }

        WatchAsKept(connection);
        _background.Run(() => connection.RunAsync(Unregister));
        // Check again: the permission may have been withdrawn after the handshake, before the connection was in the table.
        if (_options.Gater?.AllowPeer(connection.RemotePeer, connection.Direction) == false)
            connection.BeginClose(YamuxErrorCode.Gated);

        _simultaneousDials.OnChanged(connection.RemotePeer);
        _metrics.ConnectionChanged(1, connection.Direction, connection.Security);
        Log.PeerConnected(_swarm.Logger, connection.RemotePeer.ToShortString(), connection.Direction, connection.RemoteAddress);
        NotifyKept(connection.RemotePeer);
        if (connection.RelayLimits is { } limits)
        {
            Log.RelayHasLimits(_swarm.Logger, connection.RemotePeer.ToShortString(), limits.Duration, limits.Bytes);
            if (limits.Duration is { TotalMilliseconds: < int.MaxValue } duration)
                connection.Background.Run(() => CloseBeforeLimitAsync(connection, duration));
        }

        if (_options.IdentifyOnConnect)
            connection.Background.Run(() => IdentifyAndImproveAsync(connection));
    }

    /// <summary>Asks the peer of a new connection for its addresses. If the connection is relayed, then looks for a direct one.</summary>
    private async Task IdentifyAndImproveAsync(Libp2pConnection connection)
    {
        await _identify.RequestOnConnectAsync(connection).ConfigureAwait(false);
        if (connection.IsRelayed && _options.HolePunching)
            await _directPaths.RunAsync(connection).ConfigureAwait(false);
    }

    /// <summary>Closes a relayed connection shortly before the relay would reset it, so that the written data of its streams still arrives.</summary>
    private async Task CloseBeforeLimitAsync(Libp2pConnection connection, TimeSpan duration)
    {
        await Task.Delay(duration * 0.9, _swarm.Time, connection.Closed).ConfigureAwait(false);
        connection.BeginClose(YamuxErrorCode.Normal);
    }

    /// <summary>Closes a refused connection and sends the reason to its peer.</summary>
    private Exception TurnAway(Libp2pConnection connection, YamuxErrorCode code, Exception refusal)
    {
        connection.BeginClose(code);
        _background.Run(() => connection.RunAsync(static _ => { }));
        return refusal;
    }

    private void OnIdentified(Libp2pConnection connection, PeerInformation information)
    {
        AddressBook.Learn(connection.RemotePeer, connection.RemoteAddress, information.ListenAddresses);
        Raise(PeerIdentified, connection.RemotePeer);
    }

    private void Unregister(Libp2pConnection connection)
    {
        lock (_events)
        {
            if (_connections.Remove(connection))
            {
                if (!IsKeptConnected(connection.RemotePeer))
                    AddressBook.Unlearn(connection.RemotePeer); // Keep no data about peers that are not kept connected.
                _relayServer?.OnDisconnected(connection.RemotePeer);
                Raise(PeerDisconnected, connection.RemotePeer);
            }
        }

        _simultaneousDials.OnChanged(connection.RemotePeer);
        _metrics.ConnectionChanged(-1, connection.Direction, connection.Security);
        Log.PeerDisconnected(_swarm.Logger, connection.RemotePeer.ToShortString(), connection.Error);
        NotifyKept(connection.RemotePeer);
    }

    /// <summary>
    /// Sets the keep-alive of a connection. Kept peers are checked more often. Called whenever a connection or the set of kept peers has changed.
    /// </summary>
    private void WatchAsKept(Libp2pConnection connection) => connection.Watch(
        IsKeptConnected(connection.RemotePeer) && _options.KeptPeerTimeout is { } timeout
            ? KeepAlive.Within(timeout) with { Interval = _options.KeptPeerPingInterval ?? KeepAlive.Within(timeout).Interval }
            : new KeepAlive(_options.Yamux.KeepAliveInterval, _options.Yamux.KeepAliveTimeout));

    private void NotifyKept(PeerId peer)
    {
        if (_kept.TryGetValue(peer, out var kept))
            kept.Notify();
        _relayClient.OnConnectionChanged(peer);
    }

    private void Raise(Action<PeerId>? handlers, PeerId peer)
    {
        try
        {
            handlers?.Invoke(peer);
        }
#pragma warning disable CA1031 // User code may throw any exception. The connection does not depend on it.
        catch (Exception error)
#pragma warning restore CA1031
        {
            Log.EventSubscriberFailed(_swarm.Logger, error);
        }
    }

    private void OnGaterChanged(object? sender, EventArgs e) => EnforcePermissions();
}
