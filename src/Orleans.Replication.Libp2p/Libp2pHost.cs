using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using System.Net;
using System.Net.Sockets;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using Orleans.Replication.Libp2p.Addresses;
using Orleans.Replication.Libp2p.Diagnostics;
using Orleans.Replication.Libp2p.Identity;
using Orleans.Replication.Libp2p.Protocols;
using Orleans.Replication.Libp2p.Records;
using Orleans.Replication.Libp2p.Relay;
using Orleans.Replication.Libp2p.Security;
using Orleans.Replication.Libp2p.Swarm;
using Orleans.Replication.Libp2p.Transport;
using Orleans.Replication.Libp2p.Yamux;

namespace Orleans.Replication.Libp2p;

/// <summary>
/// A libp2p host. It listens for peers, dials peers by their ids, and opens and accepts streams of named protocols over secured connections (TCP,
/// Noise XX or TLS 1.3, yamux), directly or through relays. It supports identify and ping. Thread-safe.
/// </summary>
/// <remarks>
/// The remote peer proves its identity before any other protocol is used. When this host dials, the peer must be the dialled one.
/// </remarks>
public sealed partial class Libp2pHost : IProtocolHost, IAsyncDisposable
{
    private readonly Libp2pOptions _options;
    private readonly SwarmContext _swarm;
    private readonly PeerIdentity? _ownIdentity;
    private readonly Libp2pMetrics _metrics;
    private readonly ISecureTransport[] _security;
    private readonly Upgrader _upgrader;
    private readonly Dialer _dialer;
    private readonly ConnectionTable _connections;
    private readonly PendingHandshakes _pendingHandshakes;
    private readonly SimultaneousDials _simultaneousDials;
    private readonly RelayClient _relayClient;
    private readonly RelayServer? _relayServer;
    private readonly HolePuncher? _holePuncher;
    private readonly DirectPathFinder _directPaths;
    private readonly ConcurrentDictionary<PeerId, KeptPeer> _kept = new();
    private readonly TaskTracker _background;
    private readonly CancellationTokenSource _stopping = new();
    private readonly CancellationToken _stoppingToken;
    private readonly List<TcpAcceptor> _acceptors = [];
    private Multiaddr[] _boundAddresses = [];
    private readonly IdentifyService _identify;
    private readonly OwnDescription _description;
    private readonly IdentifyPush _push;
    private readonly Lock _lifecycle = new();

    /// <summary>Peer events are raised one at a time under this lock, so that they have the same order as the changes of the connections.</summary>
    private readonly Lock _events = new();
    private bool _started;
    private Task? _stopped;

    /// <summary>Creates a host. It does nothing before <see cref="StartAsync"/>.</summary>
    /// <param name="options">The options.</param>
    /// <param name="loggers">Creates the loggers. Default: no logging.</param>
    /// <param name="time">The clock for all timeouts and delays. Default: the system clock.</param>
    /// <param name="meters">Creates the host's meter. Default: a meter without a factory.</param>
    /// <exception cref="ArgumentException">An option is out of its range.</exception>
    /// <exception cref="Libp2pException">The identity file cannot be used.</exception>
    public Libp2pHost(Libp2pOptions options, ILoggerFactory? loggers = null, TimeProvider? time = null, IMeterFactory? meters = null)
    {
        ArgumentNullException.ThrowIfNull(options);
        options.Validate();
        _options = options;
        _stoppingToken = _stopping.Token;
        if (options.Identity is null)
            _ownIdentity = options.KeyFile is null ? PeerIdentity.Generate() : PeerIdentity.LoadOrCreate(options.KeyFile);
        Identity = options.Identity ?? _ownIdentity!;
        _metrics = new Libp2pMetrics(meters);
        _swarm = new SwarmContext(options, loggers ?? NullLoggerFactory.Instance, time ?? TimeProvider.System, _metrics);
        _connections = new ConnectionTable(_swarm, IsKeptConnected);
        _pendingHandshakes = new PendingHandshakes(_swarm);
        _background = new TaskTracker(_swarm.ReportFailure);
        _security = [.. options.Security.Select(NewSecurity)];
        _upgrader = new Upgrader(_swarm, _security, Admit);
        var resolver = new AddressResolver(new NameService([.. options.NameServers]));
        _dialer = new Dialer(
            _swarm, PeerId, _connections, AddressBook, resolver, _upgrader, RelayClient.ConnectAsync, Register, _stoppingToken);
        _simultaneousDials = new SimultaneousDials(_swarm, _connections, PeerId);
        _description = new OwnDescription(this, _swarm);
        _push = new IdentifyPush(_swarm, _connections, _description);
        _identify = new IdentifyService(_swarm, _description, OnIdentified);
        _identify.Register(this);
        PingService.Register(this);
        _relayClient = new RelayClient(
            _swarm, PeerId, _connections, _push.Notify, _pendingHandshakes, (transport, place) => UpgradeInboundAsync(transport, place));
        _relayClient.Register(this);
        _relayServer = options.RelayServer is null ? null : new RelayServer(this, _connections, options.RelayServer);
        _relayServer?.Register();
        if (options.HolePunching && _relayClient.Reservations.Any())
            _holePuncher = new HolePuncher(_swarm, PeerId, _connections, _dialer, _upgrader, Register);
        _holePuncher?.Register(this);
        _directPaths = new DirectPathFinder(_swarm, _connections, _dialer, _holePuncher, IsKeptConnected);
        _metrics.ObserveRelayedPeers(() => RelayedPeers);
        if (options.Gater is not null)
            options.Gater.Changed += OnGaterChanged;
    }

    /// <summary>Raised when the first connection with a peer is ready. Handlers must not block.</summary>
    public event Action<PeerId>? PeerConnected;

    /// <summary>Raised when the last connection with a peer is lost or closed. Handlers must not block.</summary>
    public event Action<PeerId>? PeerDisconnected;

    /// <summary>
    /// Raised when a peer has sent information about itself by identify or identify push; see <see cref="Libp2pConnection.RemoteInformation"/>.
    /// Handlers must not block.
    /// </summary>
    public event Action<PeerId>? PeerIdentified;

    /// <summary>The peer id of this host.</summary>
    public PeerId PeerId => Identity.PeerId;

    /// <summary>The public key of this host.</summary>
    internal PublicKey PublicKey => Identity.PublicKey;

    /// <summary>The known addresses of other peers.</summary>
    public AddressBook AddressBook { get; } = new();

    /// <summary>
    /// The addresses on which this host listens, with the actual ports and without the peer id. Empty before the start. Contains addresses through
    /// relays while the relays have a reservation for this host.
    /// </summary>
    public IReadOnlyList<Multiaddr> ListenAddresses => [.. _boundAddresses, .. _relayClient.ListenAddresses];

    /// <summary>
    /// The addresses that identify sends to other peers: <see cref="Libp2pOptions.AnnounceAddresses"/>, or the listen addresses. In listen addresses,
    /// <c>0.0.0.0</c> and <c>::</c> are replaced with the addresses of this machine.
    /// </summary>
    public IReadOnlyList<Multiaddr> AnnouncedAddresses =>
        _options.AnnounceAddresses.Count > 0 ? [.. _options.AnnounceAddresses] : InterfaceAddresses.Expand(ListenAddresses);

    /// <summary>
    /// The addresses of this host as connected peers see them, the most often reported first. The peers can report false addresses. When this host
    /// has dialled a peer, the reported port is not a listen port.
    /// </summary>
    public IReadOnlyList<Multiaddr> ObservedAddresses =>
    [
        .. _connections.Snapshot()
            .Where(connection => !connection.IsRelayed)
            .Select(connection => connection.RemoteInformation?.ObservedAddress)
            .OfType<Multiaddr>()
            .GroupBy(address => address)
            .OrderByDescending(reports => reports.Count())
            .Select(reports => reports.Key),
    ];

    /// <summary>The latest signed record of <see cref="AnnouncedAddresses"/>, which identify sends.</summary>
    internal SignedPeerRecord PeerRecord => _description.Record;

    /// <summary>All open connections.</summary>
    public IReadOnlyList<Libp2pConnection> Connections => _connections.Snapshot();

    internal PeerIdentity Identity { get; }

    internal Libp2pOptions Options => _options;

    internal SwarmContext Swarm => _swarm;

    PeerIdentity IProtocolHost.Identity => Identity;

    SwarmContext IProtocolHost.Swarm => _swarm;

    /// <summary>Cancelled when the host starts to stop.</summary>
    internal CancellationToken Stopping => _stoppingToken;

    /// <summary>The number of running background tasks. A test checks that none is left after a stop.</summary>
    internal int BackgroundTaskCount => _background.Count;

    /// <summary>Binds the listen addresses and starts accepting connections.</summary>
    /// <param name="cancellationToken">Not used: this method does not wait.</param>
    /// <exception cref="Libp2pException">An address cannot be bound. The host then listens on no address.</exception>
    public Task StartAsync(CancellationToken cancellationToken = default)
    {
        lock (_lifecycle)
        {
            ObjectDisposedException.ThrowIf(_stopped is not null, this);
            if (_started)
                return Task.CompletedTask;

            Bind();
            _started = true;
            foreach (var acceptor in _acceptors)
                _background.Run(() => acceptor.RunAsync(OnAccepted, _stoppingToken));
            _background.Run(() => _push.RunAsync(_stoppingToken));
            if (_options.IdleTimeout != Timeout.InfiniteTimeSpan)
                _background.Run(() => new IdleWatch(_swarm, _connections, IsNeeded).RunAsync(_stoppingToken));
            foreach (var reservation in _relayClient.Reservations)
            {
                AddressBook.Add(reservation.Relay, reservation.RelayAddresses);
                KeepConnected(reservation.Relay);
                _background.Run(() => reservation.RunAsync(_stoppingToken));
            }
        }

        if (ListenAddresses.Count > 0)
            Log.Listening(_swarm.Logger, PeerId, string.Join(", ", ListenAddresses));
        return Task.CompletedTask;
    }

    /// <summary>
    /// Stops the host; it cannot be started again. Stops listening and dialling, cancels the stream handlers, and closes all connections. Waits until
    /// all background tasks have ended.
    /// </summary>
    /// <param name="cancellationToken">Cancels the waiting, not the stop.</param>
    public Task StopAsync(CancellationToken cancellationToken = default)
    {
        lock (_lifecycle)
            _stopped ??= StopOnceAsync();
        return _stopped.WaitAsync(cancellationToken);
    }

    /// <inheritdoc/>
    public async ValueTask DisposeAsync() => await StopAsync().ConfigureAwait(false);

    /// <summary>
    /// Supports a protocol. A new handler replaces the existing one for new streams. Connected peers are informed by identify push.
    /// </summary>
    /// <param name="protocol">The protocol's exact id.</param>
    /// <param name="handler">
    /// Serves one inbound stream, whose protocol is already negotiated. The stream is disposed when the returned task completes, and reset when the task
    /// fails. The token is cancelled when the connection is lost or the host stops. The handler must then return.
    /// </param>
    /// <param name="options">Permissions and limits of the protocol. Default: all peers, within the host's limits.</param>
    public void SetStreamHandler(ProtocolId protocol, Func<Libp2pStream, CancellationToken, Task> handler, StreamHandlerOptions? options = null)
    {
        ArgumentNullException.ThrowIfNull(handler);
        if (protocol == default)
            throw new ArgumentException("The protocol id is empty.", nameof(protocol));
        _swarm.Handlers.Set(protocol, handler, options ?? new StreamHandlerOptions());
        _push.Notify();
    }

    /// <summary>Stops supporting a protocol. Open streams continue. Connected peers are informed by identify push.</summary>
    /// <param name="protocol">The protocol's exact id.</param>
    public bool RemoveStreamHandler(ProtocolId protocol)
    {
        var removed = _swarm.Handlers.Remove(protocol);
        if (removed)
            _push.Notify();
        return removed;
    }

    /// <summary>Requests a peer's information about itself, by <c>/ipfs/id/1.0.0</c>.</summary>
    /// <param name="peer">The peer.</param>
    /// <param name="cancellationToken">Cancels the call.</param>
    /// <returns>The information from the peer. Only its public key is proven.</returns>
    /// <exception cref="Libp2pException">The peer cannot be reached, or its answer is invalid.</exception>
    public async ValueTask<PeerInformation> IdentifyAsync(PeerId peer, CancellationToken cancellationToken = default)
    {
        var connection = await ConnectAsync(peer, cancellationToken).ConfigureAwait(false);
        return await _identify.RequestAsync(connection, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Measures the round-trip time to a peer, by <c>/ipfs/ping/1.0.0</c>.</summary>
    /// <param name="peer">The peer.</param>
    /// <param name="cancellationToken">Cancels the call.</param>
    /// <exception cref="IOException">The peer cannot be reached, or its answer is invalid.</exception>
    public ValueTask<TimeSpan> PingAsync(PeerId peer, CancellationToken cancellationToken = default) =>
        PingService.PingAsync(this, peer, cancellationToken);

    /// <summary>Listens on one more endpoint, after the start. Logs a failure, and returns false.</summary>
    internal bool TryListen(IPEndPoint endPoint)
    {
        try
        {
            lock (_lifecycle)
            {
                ObjectDisposedException.ThrowIf(_stopped is not null, this);
                var acceptor = new TcpAcceptor(endPoint, _swarm.Time, _swarm.Logger);
                _acceptors.Add(acceptor);
                PublishListenAddresses();
                _background.Run(() => acceptor.RunAsync(OnAccepted, _stoppingToken));
            }
        }
        catch (SocketException error)
        {
            Log.CannotListen(_swarm.Logger, endPoint, error);
            return false;
        }

        Log.Listening(_swarm.Logger, PeerId, string.Join(", ", ListenAddresses));
        _push.Notify();
        return true;
    }

    private ISecureTransport NewSecurity(SecurityProtocol protocol)
    {
        ProtocolId[] muxers = _options.EarlyMuxerNegotiation ? [Upgrader.Yamux] : [];
        return protocol == SecurityProtocol.Noise ? new NoiseTransport(Identity, muxers) : new TlsTransport(Identity, muxers, _swarm.Time);
    }

    private void Bind()
    {
        try
        {
            foreach (var address in _options.ListenAddresses.Where(address => address.Relay is null))
            {
                address.TryGetTcpEndPoint(out var endPoint);
                _acceptors.Add(Listen(address, (IPEndPoint)endPoint!));
            }
        }
        catch
        {
            _acceptors.ForEach(acceptor => acceptor.Dispose());
            _acceptors.Clear();
            throw;
        }

        PublishListenAddresses();
    }

    private void PublishListenAddresses()
    {
        _boundAddresses = [.. _acceptors.Select(acceptor => acceptor.Address)];
        _swarm.ListenEndPoints = [.. _acceptors.Select(acceptor => acceptor.EndPoint)];
    }

    private TcpAcceptor Listen(Multiaddr address, IPEndPoint endPoint)
    {
        try
        {
            if (endPoint.Port == 0 && _options.PreferredPort is { } port)
                return new TcpAcceptor(new IPEndPoint(endPoint.Address, port), _swarm.Time, _swarm.Logger);
        }
        catch (SocketException)
        {
            // The port is taken, so the system chooses one.
        }

        try
        {
            return new TcpAcceptor(endPoint, _swarm.Time, _swarm.Logger);
        }
        catch (SocketException error)
        {
            throw new Libp2pException($"Cannot listen on {address}: {error.Message}. Free the port or choose another address.", error);
        }
    }

    private async Task StopOnceAsync()
    {
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding); // Run the rest outside the lock of the caller, and not on its scheduler.
        if (_options.Gater is not null)
            _options.Gater.Changed -= OnGaterChanged;
        await _stopping.CancelAsync().ConfigureAwait(false);
        _acceptors.ForEach(acceptor => acceptor.Dispose());
        foreach (var kept in _kept.Values)
            kept.Dispose();

        _connections.Close();
        foreach (var connection in _connections.Snapshot())
            connection.BeginClose(YamuxErrorCode.Normal);
        await _background.DrainAsync().ConfigureAwait(false);
        foreach (var transport in _security)
            transport.Dispose();
        _metrics.Dispose();
        _ownIdentity?.Dispose();
        _stopping.Dispose();
    }
}
