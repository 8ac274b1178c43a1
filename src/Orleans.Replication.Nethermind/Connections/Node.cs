using System.Diagnostics.CodeAnalysis;
using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography;
using Google.Protobuf;
using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Libp2p.Addresses;
using Orleans.Replication.Libp2p.Diagnostics;
using Orleans.Replication.Libp2p.Protocols;
using Orleans.Replication.Libp2p.Records;
using Orleans.Replication.Libp2p.Swarm;
using Orleans.Replication.Libp2p.Transport;
using Orleans.Replication.Nethermind.Library;

namespace Orleans.Replication.Nethermind.Connections;

/// <summary>
/// A peer over the library: it accepts and opens connections, and exchanges addresses on each one (identify). Sockets, names
/// and the limits of handshakes are those of the default transport.
/// </summary>
[SuppressMessage("Usage", "CA2213", Justification = "Calls after the end still read the token.")]
internal sealed partial class Node : IAsyncDisposable
{
    private readonly Stack _stack;
    private readonly ILogger _logger;
    private readonly PendingHandshakes _handshakes;
    private readonly CancellationTokenSource _stopping = new();
    private readonly Lock _lock = new();
    private Multiaddr[] _listened = [];
    private Func<string, bool> _allowPeer = static _ => false;
    private int _hasTriedIPv6;

    public Node(PeerIdentity identity, Libp2pOptions options, ILoggerFactory loggers)
    {
        var key = identity.ToProtobuf();
        (Self, _stack, _logger) = (identity.PeerId, Stack.FromKey(key), loggers.CreateLogger<NethermindTransport>());
        CryptographicOperations.ZeroMemory(key);
        Swarm = new SwarmContext(options, loggers, TimeProvider.System, new Libp2pMetrics(factory: null));
        (Background, _handshakes) = (new TaskTracker(Swarm.ReportFailure), new PendingHandshakes(Swarm));
        Peers = new PeerTable(options.Limits.MaxConnectionsPerPeer);
        Dialer = new PeerDialer(this);
        Protocols = new StreamProtocols(_stack, Self, options.NegotiationTimeout);
        Protocols.Serve(IdentifyService.Protocol.Value, static _ => true, TellAddressesAsync);
        Peers.Changed += (peer, isConnected) =>
        {
            LogChanged(peer, isConnected ? "connected" : "disconnected");
            ForgetIfGone(peer);
        };
    }

    public PeerId Self { get; }

    public SwarmContext Swarm { get; }

    public TaskTracker Background { get; }

    public PeerTable Peers { get; }

    public PeerDialer Dialer { get; }

    public StreamProtocols Protocols { get; }

    public AddressBook Book { get; } = new();

    public CancellationToken Stopping => _stopping.Token;

    /// <summary>The addresses at which others can reach this peer.</summary>
    public IReadOnlyList<Multiaddr> Addresses => InterfaceAddresses.Expand(Volatile.Read(ref _listened));

    /// <exception cref="Libp2pException">An address cannot be used.</exception>
    public void Listen(IEnumerable<Multiaddr> addresses, Func<string, bool> allowPeer)
    {
        _allowPeer = allowPeer;
        foreach (var address in addresses)
        {
            if (!address.TryGetTcpEndPoint(out var endPoint) || endPoint is not IPEndPoint ip)
                throw new Libp2pException($"Cannot listen on {address}: it is not an IP address with a TCP port.");
            try
            {
                Listen(ip);
            }
            catch (SocketException error)
            {
                throw new Libp2pException($"Cannot listen on {address}: {error.Message}.", error);
            }
        }
    }

    /// <summary>Listens on all IPv6 addresses too, if that is possible. Only the first call has an effect.</summary>
    public void ListenOnIPv6(int port)
    {
        try
        {
            if (Interlocked.Exchange(ref _hasTriedIPv6, 1) == 0)
                Listen(new IPEndPoint(IPAddress.IPv6Any, port));
        }
        catch (SocketException error)
        {
            LogNoIPv6(port, error.Message);
        }
    }

    /// <summary>Opens a new connection, and waits until the peer has accepted it.</summary>
    /// <param name="endPoint">The address.</param>
    /// <param name="expected">The peer; null for any.</param>
    /// <param name="cancellationToken">Cancels the call. It has no effect on the connection afterwards.</param>
    /// <exception cref="Libp2pException">The expected peer does not answer there, or refuses this one.</exception>
    public async Task<Connection> ConnectAsync(IPEndPoint endPoint, PeerId? expected, CancellationToken cancellationToken)
    {
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, Stopping);
        Connection? connection = null;
        try
        {
            limit.CancelAfter(Swarm.Options.DialTimeout);
            connection = Create(await TcpDialer.ConnectAsync(endPoint, local: null, limit.Token).ConfigureAwait(false), isDialer: true);
            limit.CancelAfter(Swarm.Options.HandshakeTimeout);
            using var closing = limit.Token.Register(connection.Dispose);
            await connection.HandshakeAsync(Self, expected).ConfigureAwait(false);
            var accepted = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            await Task.WhenAny(accepted.Task, Run(connection, accepted)).ConfigureAwait(false);
            if (accepted.Task.IsCompleted)
                return connection;
            var closed = new HandshakeFailedException("The peer has not confirmed the connection.");
            throw connection.Muxer.GoAwayCode is { } code ? new PeerRefusedException(connection.Peer, code, closed) : closed;
        }
        catch (Exception error) when (error is IOException or SocketException or OperationCanceledException)
        {
            connection?.Dispose();
            cancellationToken.ThrowIfCancellationRequested();
            if (error is Libp2pException)
                throw;
            throw new Libp2pException($"{endPoint}: {(error is SocketException ? error.Message : "No answer in time")}.", error);
        }
    }

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync().ConfigureAwait(false);
        Dialer.ReleaseAll();
        await Background.DrainAsync().ConfigureAwait(false);
        Swarm.Metrics.Dispose();
    }

    private void Listen(IPEndPoint endPoint)
    {
        var acceptor = new TcpAcceptor(endPoint, Swarm.Time, _logger);
        lock (_lock)
            Volatile.Write(ref _listened, [.. _listened, acceptor.Address]);
        LogListening(Self, acceptor.Address, Stack.Version);
        Background.Run(async () =>
        {
            using (acceptor)
                await acceptor.RunAsync(socket => Background.Run(() => AcceptAsync(socket)), Stopping).ConfigureAwait(false);
        });
    }

    private Connection Create(Socket socket, bool isDialer)
    {
        var connection = new Connection(socket, isDialer, _stack, Swarm.Options);
        var stopping = Stopping.Register(connection.Dispose);
        connection.Closed += () => stopping.Unregister();
        return connection;
    }

    private async Task AcceptAsync(Socket socket)
    {
        using var connection = Create(socket, isDialer: false);
        try
        {
            socket.NoDelay = true;
            var remote = ((IPEndPoint)socket.RemoteEndPoint!).Address;
            using var place = _handshakes.TryEnter(remote, Dialer.IsAddressOfKept(remote))
                ?? throw new Libp2pException("Too many handshakes are running.");
            using var limit = CancellationTokenSource.CreateLinkedTokenSource(place.GaveWay);
            limit.CancelAfter(Swarm.Options.HandshakeTimeout);
            using var closing = limit.Token.Register(connection.Dispose);
            await connection.WaitForDataAsync().ConfigureAwait(false);
            place.HasSent = true;
            await connection.HandshakeAsync(Self, expected: null).ConfigureAwait(false);
            if (!_allowPeer(connection.Peer.ToString()))
            {
                await connection.RefuseAsync().ConfigureAwait(false);
                throw new Libp2pException($"Peer {connection.Peer} is not allowed.");
            }
        }
        catch (Exception error) when (error is IOException or SocketException or ObjectDisposedException)
        {
            LogRefused(error.Message);
            return;
        }

        await Run(connection, accepted: null).ConfigureAwait(false);
    }

    /// <param name="connection">A connection after its handshake.</param>
    /// <param name="accepted">For a dialled connection, completed when the peer has accepted it.</param>
    private Task Run(Connection connection, TaskCompletionSource? accepted)
    {
        if (accepted is null)
            Add();
        return Background.Run(() => connection.RunAsync(
            accepted is null ? null : Add, stream => Background.Run(() => Protocols.ServeAsync(connection, stream))));

        void Add()
        {
            Peers.Add(connection);
            accepted?.SetResult();
            Background.Run(() => LearnAddressesAsync(connection));
        }
    }

    private async Task TellAddressesAsync(string peer, ConnectionContext stream)
    {
        var message = new IdentifyMessage { ListenAddrs = { Addresses.Select(address => ByteString.CopyFrom(address.Bytes.Span)) } };
        IdentifyCodec.Write(stream.Transport.Output, message);
        await stream.Transport.Output.FlushAsync(Stopping).ConfigureAwait(false);
    }

    /// <summary>A member may have restarted with other addresses than the log of its group has.</summary>
    private async Task LearnAddressesAsync(Connection connection)
    {
        using var limit = new CancellationTokenSource(Swarm.Options.NegotiationTimeout);
        try
        {
            using var stream = await Protocols.OpenAsync(connection, IdentifyService.Protocol.Value, limit.Token).ConfigureAwait(false);
            var message = await IdentifyCodec.ReadAsync(stream.Input, limit.Token).ConfigureAwait(false);
            Book.Learn(connection.Peer, connection.RemoteAddress, Multiaddr.ReadKnown(message.ListenAddrs));
            ForgetIfGone(connection.Peer);
        }
        catch (IOException)
        {
            // The known addresses stay.
        }
    }

    private void ForgetIfGone(PeerId peer)
    {
        if (!Peers.Contains(peer) && !Dialer.IsKept(peer))
            Book.Unlearn(peer);
    }

    [LoggerMessage(Level = LogLevel.Information, Message = "Peer {Self} listens on {Address} with Nethermind.Libp2p {Version}.")]
    private partial void LogListening(PeerId self, Multiaddr address, string? version);

    [LoggerMessage(Level = LogLevel.Information, Message = "Cannot listen on port {Port} of IPv6: {Reason}.")]
    private partial void LogNoIPv6(int port, string reason);

    [LoggerMessage(Level = LogLevel.Debug, Message = "Peer {Peer} is {State}.")]
    private partial void LogChanged(PeerId peer, string state);

    [LoggerMessage(Level = LogLevel.Debug, Message = "Closed a new connection: {Reason}")]
    private partial void LogRefused(string reason);
}
