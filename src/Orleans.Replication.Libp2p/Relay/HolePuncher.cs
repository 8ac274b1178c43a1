using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using Google.Protobuf;
using Orleans.Replication.Libp2p.Addresses;
using Orleans.Replication.Libp2p.Diagnostics;
using Orleans.Replication.Libp2p.Multiformats;
using Orleans.Replication.Libp2p.Protocols;
using Orleans.Replication.Libp2p.Swarm;
using Orleans.Replication.Libp2p.Transport;

namespace Orleans.Replication.Libp2p.Relay;

/// <summary>
/// Punches holes (libp2p specs, relay/DCUtR.md): two peers with a relayed connection dial each other at the same time. Each NAT
/// then sees an outgoing connection, and lets the packets of the other peer in. <see cref="DirectPathFinder"/> decides when.
/// </summary>
/// <remarks>
/// The NAT must use the same public port for the dial as for the connection with the relay. Therefore both use the listen port as their local port.
/// </remarks>
/// <param name="swarm">The shared parts of the host.</param>
/// <param name="self">The peer id of this host.</param>
/// <param name="connections">The connections of the host.</param>
/// <param name="dialer">Dials the known direct addresses.</param>
/// <param name="upgrader">Secures the new connection.</param>
/// <param name="register">Adds the new connection to the host. Throws when it is refused.</param>
internal sealed class HolePuncher(
    SwarmContext swarm, PeerId self, ConnectionTable connections, Dialer dialer, Upgrader upgrader, Action<Libp2pConnection> register)
{
    internal static readonly ProtocolId Protocol = new("/libp2p/dcutr");

    /// <summary>Maximum number of attempts, from the specs.</summary>
    private const int MaxAttempts = 3;

    /// <summary>Maximum size of a message, from the specs.</summary>
    private const int MaxMessageBytes = 4 * 1024;

    /// <summary>Maximum number of addresses that are dialled for one peer at the same time.</summary>
    private const int MaxAddresses = 4;

    /// <summary>Time limit for one attempt. The first packets may be lost in the NATs; the operating system repeats them after 1 and 3 seconds.</summary>
    private static readonly TimeSpan AttemptTimeout = TimeSpan.FromSeconds(5);

    /// <summary>Time limit for the first data of the other side, when it begins the handshake. It does that as soon as it is connected.</summary>
    private static readonly TimeSpan FirstDataTimeout = TimeSpan.FromSeconds(1);

    /// <summary>Delay before an address is dialled again after an error, for example when the NAT of the other peer rejects the first packet.</summary>
    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(100);

    private static readonly MessageParser<HolePunchMessage> Parser = HolePunchMessage.Parser.WithDiscardUnknownFields(true);

    /// <summary>The remote endpoints of all attempts. When the packet of the other peer is first, its connection arrives at the listener.</summary>
    private readonly ConcurrentDictionary<IPEndPoint, Attempt> _expected = new();

    /// <summary>
    /// The peers whose connections are being replaced. Two peers may have dialled each other through the relay, and each could replace one of the
    /// connections. Their dials would get in each other's way, so only the attempt of the peer with the smaller id continues: it has accepted the
    /// connection that stays open (<see cref="SimultaneousDials"/>).
    /// </summary>
    private readonly ConcurrentDictionary<PeerId, bool> _replacing = new();

    internal void Register(IProtocolHost host) =>
        host.SetStreamHandler(Protocol, AnswerAsync, new StreamHandlerOptions { MaxStreamsPerConnection = MaxAttempts });

    /// <summary>Takes an accepted socket if it is the other peer's connection for a running attempt.</summary>
    internal bool TryTake(Socket socket, IPEndPoint remote) => _expected.TryGetValue(remote, out var attempt) && attempt.TryEnd(socket);

    /// <summary>
    /// Makes sure that the relay sees the public port for the listen port of this host. Its connection may come from another port,
    /// because the listen port was not usable at that time. A second connection from the listen port then shows it.
    /// </summary>
    internal async Task FindPublicPortAsync(Libp2pConnection relayed, CancellationToken cancellationToken)
    {
        var known = ConnectionsWithRelay(relayed);
        if (known is not [var relay, ..] || known.Any(IsFromListenPort)
            || EndPointOf(relay.RemoteAddress) is not { } remote || swarm.ListenEndPointFor(remote) is not { } local)
        {
            return;
        }

        try
        {
            await dialer.DialFromAsync(local, remote, relay.RemotePeer, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception error) when (error is IOException or SocketException)
        {
            Log.HolePunchFailed(swarm.Logger, relayed.RemotePeer.ToShortString(), error);
        }
    }

    /// <summary>Called on the side that has accepted the relayed connection. Returns true when there is a direct connection now.</summary>
    internal async Task<bool> TryPunchAsync(Libp2pConnection relayed, CancellationToken cancellationToken)
    {
        if (!_replacing.TryAdd(relayed.RemotePeer, true))
            return false;
        try
        {
            return await PunchAsync(relayed, cancellationToken).ConfigureAwait(false);
        }
        catch (IOException error)
        {
            // The peer does not take part, or replaces another connection at this time.
            Log.HolePunchFailed(swarm.Logger, relayed.RemotePeer.ToShortString(), error);
            return false;
        }
        finally
        {
            _replacing.TryRemove(relayed.RemotePeer, out _);
        }
    }

    /// <summary>Runs on the side that has accepted the relayed connection. Measures the round trip, and dials when the other side should start to dial.</summary>
    private async Task<bool> PunchAsync(Libp2pConnection relayed, CancellationToken cancellationToken)
    {
        var own = OwnAddresses(relayed);
        if (own.Addresses.Count == 0 || swarm.ListenEndPoints.Count == 0)
            return false;

        IPEndPoint[] remotes = [];
        for (var attempt = 1; attempt <= MaxAttempts; attempt++)
        {
            // A new stream for each attempt: go-libp2p answers only once on a stream.
            using var stream = await relayed.OpenStreamAsync([Protocol], cancellationToken).ConfigureAwait(false);
            await stream.WaitForNegotiationAsync(cancellationToken).ConfigureAwait(false); // Do not include the negotiation in the measured time.
            var began = swarm.Time.GetTimestamp();
            await WriteAsync(stream, own, cancellationToken).ConfigureAwait(false);
            remotes = ReadAddresses(relayed, await ReadAsync(stream, HolePunchMessage.Types.Type.Connect, cancellationToken).ConfigureAwait(false));
            if (remotes.Length == 0)
                return false;
            var roundTrip = swarm.Time.GetElapsedTime(began);
            using var dials = new Attempt(swarm, _expected, remotes);
            await WriteAsync(stream, new() { Type = HolePunchMessage.Types.Type.Sync }, cancellationToken).ConfigureAwait(false);
            await Task.Delay(roundTrip / 2, swarm.Time, cancellationToken).ConfigureAwait(false);
            if (await DialAsync(relayed, dials, cancellationToken).ConfigureAwait(false)
                || connections.With(relayed.RemotePeer).Any(connection => !connection.IsRelayed)) // The other side's dial came from another port than expected.
                return true;
            if (dials.IsConnected)
                break;
        }

        // The NAT of this side may use another port for each connection. The other side then takes this side's dials for those of another peer, and
        // answers only a normal dial. Not before the other attempts: a NAT that drops this dial may also drop the next one to the same address.
        return await dialer.TryDialDirectlyAsync(relayed.RemotePeer, [.. remotes.Select(Multiaddr.FromTcp)], cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Runs on the side that has opened the relayed connection. Dials when the SYNC message arrives.</summary>
    private async Task AnswerAsync(Libp2pStream stream, CancellationToken cancellationToken)
    {
        var relayed = stream.Connection;
        if (!relayed.IsRelayed)
            throw new Libp2pException("A direct connection cannot be replaced with another one.");
        var isOnly = _replacing.TryAdd(relayed.RemotePeer, true);
        if (!isOnly && self < relayed.RemotePeer)
            throw new Libp2pException("This side is already replacing another connection with the peer.");

        try
        {
            await AnswerAsync(relayed, stream, cancellationToken).ConfigureAwait(false);
        }
        finally
        {
            if (isOnly)
                _replacing.TryRemove(relayed.RemotePeer, out _);
        }
    }

    private async Task AnswerAsync(Libp2pConnection relayed, Libp2pStream stream, CancellationToken cancellationToken)
    {
        var remotes = ReadAddresses(relayed, await ReadAsync(stream, HolePunchMessage.Types.Type.Connect, cancellationToken).ConfigureAwait(false));
        using var dials = new Attempt(swarm, _expected, remotes);
        await WriteAsync(stream, OwnAddresses(relayed), cancellationToken).ConfigureAwait(false);
        await ReadAsync(stream, HolePunchMessage.Types.Type.Sync, cancellationToken).ConfigureAwait(false);
        await DialAsync(relayed, dials, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>
    /// Dials a peer that dials this host at the same time. Because both sides dial, the side that has opened the relayed connection begins the
    /// handshake, as in go-libp2p 0.41 and later.
    /// </summary>
    private async Task<bool> DialAsync(Libp2pConnection relayed, Attempt dials, CancellationToken cancellationToken)
    {
        var peer = relayed.RemotePeer;
        if (await dials.RunAsync(cancellationToken).ConfigureAwait(false) is not { } socket)
            return false;

        try
        {
            socket.NoDelay = true;
            var transport = new SocketConnection(socket, swarm.Metrics.Transferred);
            if (relayed.Direction == ConnectionDirection.Inbound && !await HasDataAsync(transport, cancellationToken).ConfigureAwait(false))
                return false;
            var connection = await upgrader.UpgradeAsync(transport, peer, relayed.Direction, onFirstByte: null, cancellationToken).ConfigureAwait(false);
            if (connection.RemotePeer != peer)
            {
                await connection.DiscardAsync().ConfigureAwait(false);
                return false;
            }

            register(connection);
            return true;
        }
        catch (Exception error) when (error is IOException or SocketException)
        {
            Log.HolePunchFailed(swarm.Logger, peer.ToShortString(), error);
            return false;
        }
    }

    /// <summary>Waits until the other side begins the handshake. Disposes of the connection when it does not.</summary>
    private async Task<bool> HasDataAsync(SocketConnection transport, CancellationToken cancellationToken)
    {
        using var timeout = new CancellationTokenSource(FirstDataTimeout, swarm.Time);
        using var linked = CancellationTokenSource.CreateLinkedTokenSource(timeout.Token, cancellationToken);
        try
        {
            await transport.WaitForDataAsync(linked.Token).ConfigureAwait(false);
            return true;
        }
        catch (Exception error)
        {
            transport.Abandon();
            transport.Dispose();
            if (error is OperationCanceledException && !cancellationToken.IsCancellationRequested)
                return false;
            throw;
        }
    }

    /// <summary>The direct connections with the relay of a connection, the newest first.</summary>
    private Libp2pConnection[] ConnectionsWithRelay(Libp2pConnection relayed) =>
        [.. connections.With(relayed.RemoteAddress.Relay!.PeerId!.Value).Where(connection => !connection.IsRelayed).Reverse()];

    private bool IsFromListenPort(Libp2pConnection connection) => swarm.ListenEndPoints.Any(own => own.Port == connection.LocalPort);

    private static IPEndPoint? EndPointOf(Multiaddr? address) =>
        address is not null && address.TryGetTcpEndPoint(out var endPoint) ? endPoint as IPEndPoint : null;

    /// <summary>The public address of the listen port. A connection from another port shows only the IP address; most NATs keep the port.</summary>
    private Multiaddr? PublicAddressOf(Libp2pConnection connection)
    {
        var observed = connection.RemoteInformation?.ObservedAddress;
        return !IsFromListenPort(connection) && EndPointOf(observed) is { } seen && swarm.ListenEndPointFor(seen) is { } own
            ? Multiaddr.FromTcp(new IPEndPoint(seen.Address, own.Port))
            : observed;
    }

    /// <summary>The addresses of this host, as the relay of a connection sees them.</summary>
    private HolePunchMessage OwnAddresses(Libp2pConnection relayed)
    {
        var observed = ConnectionsWithRelay(relayed).Select(PublicAddressOf).OfType<Multiaddr>().Distinct();
        return new() { Type = HolePunchMessage.Types.Type.Connect, Addresses = { observed.Select(address => ByteString.CopyFrom(address.Bytes.Span)) } };
    }

    private IPEndPoint[] ReadAddresses(Libp2pConnection relayed, HolePunchMessage message) =>
    [
        .. Multiaddr.ReadKnown(message.Addresses)
            .Where(address => InterfaceAddresses.IsReachable(address, relayed.RemoteAddress))
            .Where(address => swarm.Options.Gater?.AllowAddressDial(relayed.RemotePeer, address) != false)
            .Select(EndPointOf)
            .OfType<IPEndPoint>()
            .Distinct()
            .Take(MaxAddresses),
    ];

    private static async ValueTask WriteAsync(Libp2pStream stream, HolePunchMessage message, CancellationToken cancellationToken)
    {
        DelimitedMessage.Write(stream.Output, message);
        await stream.Output.FlushAsync(cancellationToken).ConfigureAwait(false);
    }

    private async Task<HolePunchMessage> ReadAsync(Libp2pStream stream, HolePunchMessage.Types.Type expected, CancellationToken cancellationToken)
    {
        using var timeout = new CancellationTokenSource(swarm.Options.NegotiationTimeout, swarm.Time);
        using var linked = CancellationTokenSource.CreateLinkedTokenSource(timeout.Token, cancellationToken);
        try
        {
            var message = await DelimitedMessage.ReadAsync(stream.Input, Parser, MaxMessageBytes, linked.Token).ConfigureAwait(false);
            return message.Type == expected ? message : throw new Libp2pException($"Peer {stream.RemotePeer} sent {message.Type} instead of {expected}.");
        }
        catch (OperationCanceledException error) when (!cancellationToken.IsCancellationRequested)
        {
            throw new Libp2pException($"Peer {stream.RemotePeer} did not answer in time.", error);
        }
    }

    /// <summary>Dials the addresses of one peer at the same time. Also accepts its connection from the listener, from the creation until dispose.</summary>
    private sealed class Attempt : IDisposable
    {
        private readonly SwarmContext _swarm;
        private readonly ConcurrentDictionary<IPEndPoint, Attempt> _expected;
        private readonly IPEndPoint[] _remotes;
        private readonly TaskCompletionSource<Socket> _first = new(TaskCreationOptions.RunContinuationsAsynchronously);

        internal Attempt(SwarmContext swarm, ConcurrentDictionary<IPEndPoint, Attempt> expected, IPEndPoint[] remotes)
        {
            (_swarm, _expected, _remotes) = (swarm, expected, remotes);
            foreach (var remote in remotes)
                expected[remote] = this;
        }

        /// <summary>True when a socket was connected and returned.</summary>
        internal bool IsConnected { get; private set; }

        /// <summary>Ends the attempt with a connected socket. Returns false when it has already ended.</summary>
        internal bool TryEnd(Socket socket) => _first.TrySetResult(socket);

        /// <summary>Returns the first socket that is connected, by this side or by the other one; null when there is none within the time limit.</summary>
        internal async Task<Socket?> RunAsync(CancellationToken cancellationToken)
        {
            using var over = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
            var dials = _remotes.Select(remote => DialAsync(remote, over.Token)).ToArray();
            try
            {
                var socket = await _first.Task.WaitAsync(AttemptTimeout, _swarm.Time, cancellationToken).ConfigureAwait(false);
                IsConnected = true;
                return socket;
            }
            catch (TimeoutException)
            {
                return null;
            }
            finally
            {
                await over.CancelAsync().ConfigureAwait(false);
                await Task.WhenAll(dials).ConfigureAwait(false);
            }
        }

        public void Dispose()
        {
            foreach (var remote in _remotes)
                _expected.TryRemove(new(remote, this));
            if (!_first.TrySetCanceled(CancellationToken.None) && !IsConnected)
                _first.Task.Result.Dispose();
        }

        private async Task DialAsync(IPEndPoint remote, CancellationToken over)
        {
            while (!over.IsCancellationRequested)
            {
                try
                {
                    var socket = await TcpDialer.ConnectAsync(remote, _swarm.ListenEndPointFor(remote), over).ConfigureAwait(false);
                    if (!TryEnd(socket))
                        socket.Dispose();
                    return;
                }
                catch (SocketException)
                {
                    // The NAT has rejected the packet, or the connection of the other peer has arrived at the listener.
                    await Task.Delay(RetryDelay, _swarm.Time, over).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                }
                catch (OperationCanceledException)
                {
                    return;
                }
            }
        }
    }
}
