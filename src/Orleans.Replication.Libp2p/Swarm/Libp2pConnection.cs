using System.Diagnostics.CodeAnalysis;
using System.Net;
using Orleans.Replication.Libp2p.Identity;
using Orleans.Replication.Libp2p.Multistream;
using Orleans.Replication.Libp2p.Records;
using Orleans.Replication.Libp2p.Security;
using Orleans.Replication.Libp2p.Swarm;
using Orleans.Replication.Libp2p.Transport;
using Orleans.Replication.Libp2p.Yamux;

namespace Orleans.Replication.Libp2p;

/// <summary>A secured connection with one peer. It carries many streams. The <see cref="Libp2pHost"/> creates and closes it.</summary>
[SuppressMessage("Design", "CA1001", Justification = "RunAsync disposes the fields that hold resources.")]
public sealed class Libp2pConnection
{
    /// <summary>Time limit for closing a displaced connection, so that a peer that reads nothing cannot keep its memory allocated.</summary>
    private static readonly TimeSpan DisplacedCloseTimeout = TimeSpan.FromMilliseconds(250);

    private readonly ITransportConnection _transport;
    private readonly SecureConnection _secured;
    private readonly YamuxSession _session;
    private readonly SwarmContext _swarm;

    /// <summary>Never disposed: another thread may still be in <see cref="BeginClose"/> when the connection has ended.</summary>
    private readonly CancellationTokenSource _handlersCancelled = new();

    private readonly TaskCompletionSource _ended = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private bool _isRedundant;
    private YamuxErrorCode _closeCode = YamuxErrorCode.Normal;
    private bool _closing;
    private bool _confirmed;
    private PeerInformation? _remoteInformation;

    internal Libp2pConnection(
        ITransportConnection transport,
        SecureConnection secured,
        ProtocolId security,
        YamuxSession session,
        ConnectionDirection direction,
        SwarmContext swarm)
    {
        _transport = transport;
        _secured = secured;
        _session = session;
        _swarm = swarm;
        Direction = direction;
        Security = security;
        OpenedAt = swarm.Time.GetUtcNow();
        OpenedTimestamp = swarm.Time.GetTimestamp();
        IdleSince = OpenedTimestamp;
        RemoteIPAddress = transport.RemoteIPAddress;
        RemoteAddress = transport.RemoteAddress;
        LocalPort = transport.LocalPort;
        Background = new TaskTracker(swarm.ReportFailure);
        InboundStreams = new InboundStreams(this, swarm);
    }

    /// <summary>The remote peer. The handshake has proven its id.</summary>
    public PeerId RemotePeer => RemotePublicKey.PeerId;

    /// <summary>The public key of the remote peer.</summary>
    internal PublicKey RemotePublicKey => _secured.RemotePublicKey;

    /// <summary>The address of the remote socket. For a relayed connection, the address of the relay, followed by <c>/p2p-circuit</c>.</summary>
    public Multiaddr RemoteAddress { get; }

    /// <summary>Whether the connection goes through a relay. It is secured between the two peers, so the relay cannot read or change its data.</summary>
    public bool IsRelayed => _transport is RelayedConnection;

    /// <summary>The limits of the relay for this connection; null without a relay, and when the relay has no limits.</summary>
    public RelayLimits? RelayLimits => _transport.Limits;

    /// <summary>Outbound when this host dialled; inbound when the peer dialled.</summary>
    public ConnectionDirection Direction { get; }

    /// <summary>The security protocol: <c>/noise</c> or <c>/tls/1.0.0</c>.</summary>
    public ProtocolId Security { get; }

    /// <summary>The stream multiplexer: <c>/yamux/1.0.0</c>.</summary>
    public ProtocolId Multiplexer => _secured.EarlyMuxer ?? Upgrader.Yamux;

    /// <summary>
    /// True when the multiplexer was negotiated within the security handshake, which saves a round trip. False when multistream-select negotiated it.
    /// </summary>
    public bool UsedEarlyMuxerNegotiation => _secured.EarlyMuxer is not null;

    /// <summary>When the connection was secured.</summary>
    public DateTimeOffset OpenedAt { get; }

    /// <summary>The number of open streams, in both directions.</summary>
    public int StreamCount => _session.StreamCount;

    /// <summary>Cancelled when the connection is lost or closed. Its streams have ended then.</summary>
    public CancellationToken Closed => _session.Closed;

    /// <summary>The latest information from the peer, by identify or identify push; null before it has arrived.</summary>
    public PeerInformation? RemoteInformation => Volatile.Read(ref _remoteInformation);

    internal IPAddress RemoteIPAddress { get; }

    /// <inheritdoc cref="ITransportConnection.LocalPort"/>
    internal int LocalPort { get; }

    /// <summary>The last time a stream was opened or transferred data; the time of opening when there was none.</summary>
    internal long ActiveAt => _session.ActiveAt;

    /// <inheritdoc cref="YamuxSession.Silence"/>
    internal TimeSpan Silence => _session.Silence;

    /// <summary>True when another connection has displaced this one, which is now closing. Set under the lock of the connection table.</summary>
    internal bool IsDisplaced { get; set; }

    internal TaskTracker Background { get; }

    internal InboundStreams InboundStreams { get; }

    internal long OpenedTimestamp { get; }

    /// <summary>True while another connection with the peer is preferred (<see cref="SimultaneousDials"/>). New streams use that connection.</summary>
    internal bool IsRedundant
    {
        get => Volatile.Read(ref _isRedundant);
        set => Volatile.Write(ref _isRedundant, value);
    }

    /// <summary>For a redundant connection: the last time it had a stream, or was not redundant yet.</summary>
    internal long NeededAt { get; set; }

    /// <summary>The last time the idle watch saw an open stream; initially the time of opening.</summary>
    internal long IdleSince { get; set; }

    /// <summary>Why the connection was lost; null while it is open and after a normal close.</summary>
    internal Exception? Error => _session.Error;

    /// <summary>Opens a stream on this connection. With a single protocol, it does not wait for the peer's answer; the first read does.</summary>
    /// <param name="protocols">The protocols to propose, in order of preference.</param>
    /// <param name="cancellationToken">Cancels the call and resets the stream.</param>
    internal async ValueTask<Libp2pStream> OpenStreamAsync(IReadOnlyList<ProtocolId> protocols, CancellationToken cancellationToken)
    {
        var stream = await OpenRawStreamAsync(cancellationToken).ConfigureAwait(false);
        var timeout = new CancellationTokenSource(_swarm.Options.NegotiationTimeout, _swarm.Time);
        try
        {
            if (protocols is [var only])
            {
                await MultistreamSelect.ProposeOptimisticallyAsync(stream.Output, only, cancellationToken).ConfigureAwait(false);
                return new Libp2pStream(stream, this, only, timeout);
            }

            using var linked = CancellationTokenSource.CreateLinkedTokenSource(timeout.Token, cancellationToken);
            var agreed = await MultistreamSelect.ProposeAsync(stream, protocols, linked.Token).ConfigureAwait(false);
            timeout.Dispose();
            return new Libp2pStream(stream, this, agreed, ConnectionDirection.Outbound);
        }
        catch (Exception error)
        {
            stream.Reset((uint)YamuxErrorCode.NegotiationFailed);
            stream.Dispose();
            var late = error is OperationCanceledException && !cancellationToken.IsCancellationRequested;
            timeout.Dispose();
            if (late)
                throw new NegotiationFailedException("The remote peer did not answer the protocol proposal in time.", error);
            throw;
        }
    }

    /// <summary>Opens a stream without negotiating a protocol.</summary>
    internal ValueTask<YamuxStream> OpenRawStreamAsync(CancellationToken cancellationToken) => _session.OpenStreamAsync(cancellationToken);

    /// <summary>Sends the pending data of all streams and a go-away, then closes the connection. Waits until everything has ended.</summary>
    public Task CloseAsync() => CloseAsync(YamuxErrorCode.Normal);

    /// <summary>The peer, its address and the direction.</summary>
    public override string ToString() => $"{Direction} connection with {RemotePeer} at {RemoteAddress}";

    /// <summary>Updates the information about the peer. A push changes only the fields that it contains; an answer replaces all fields.</summary>
    /// <exception cref="Libp2pException">The message contains the key of another peer.</exception>
    internal PeerInformation UpdateInformation(IdentifyMessage message, bool isPush)
    {
        while (true) // An answer and a push may arrive at the same time.
        {
            var known = RemoteInformation;
            var updated = IdentifyCodec.Apply(message, RemotePublicKey, isPush ? known : OnlyRecord(known));
            if (Interlocked.CompareExchange(ref _remoteInformation, updated, known) == known)
                return updated;
        }
    }

    /// <summary>Keeps only the signed record of the previous information. Its sequence number shows which record is newer.</summary>
    private static PeerInformation? OnlyRecord(PeerInformation? known) =>
        known is null ? null : new PeerInformation(known.PublicKey) { PeerRecord = known.PeerRecord };

    internal async Task CloseAsync(YamuxErrorCode code)
    {
        BeginClose(code);
        await _ended.Task.ConfigureAwait(false);
    }

    /// <summary>Sets how long the peer may leave a keep-alive message unanswered before the connection counts as lost.</summary>
    internal void Watch(KeepAlive keepAlive) => _session.KeepAlive = keepAlive;

    /// <summary>Starts closing: cancels the stream handlers. <see cref="RunAsync"/> then closes the connection.</summary>
    internal void BeginClose(YamuxErrorCode code)
    {
        if (Interlocked.Exchange(ref _closing, true))
            return;

        _closeCode = code;
        try
        {
            _handlersCancelled.Cancel();
        }
        catch (AggregateException error)
        {
            _swarm.ReportFailure(error); // A callback of a handler failed. The connection is closed anyway.
        }
    }

    /// <summary>
    /// Waits until the remote peer answers a ping on the multiplexed connection. With early muxer negotiation, the dialler is ready before the remote
    /// peer has decided whether to accept the connection. Without this check, a refused dial would look successful.
    /// </summary>
    internal async ValueTask ConfirmAsync(CancellationToken cancellationToken)
    {
        if (!UsedEarlyMuxerNegotiation)
            return; // The peer has already answered a proposal on the secured connection.

        try
        {
            _confirmed = true;
            _session.Start();
            await _session.PingAsync(cancellationToken).ConfigureAwait(false);
        }
        catch
        {
            await EndAsync().ConfigureAwait(false);
            throw;
        }
    }

    /// <summary>Closes a connection that was never used, because another connection with the same peer was ready first.</summary>
    internal Task DiscardAsync()
    {
        BeginClose(YamuxErrorCode.Supplanted);
        return EndAsync();
    }

    /// <summary>Serves inbound streams until the connection is lost or closed, then disposes everything that belongs to the connection.</summary>
    internal async Task RunAsync(Action<Libp2pConnection> onClosed)
    {
        try
        {
            if (Volatile.Read(ref _closing))
                _session.BeginClose(_closeCode); // The connection is refused: answer nothing before the go-away.
            if (!_confirmed)
                _session.Start();
            await AcceptStreamsAsync().ConfigureAwait(false);
        }
        finally
        {
            onClosed(this); // First of all, so that no new caller gets this connection.
            await EndAsync().ConfigureAwait(false);
            _ended.SetResult();
        }
    }

    private async Task AcceptStreamsAsync()
    {
        try
        {
            while (await _session.AcceptStreamAsync(_handlersCancelled.Token).ConfigureAwait(false) is { } stream)
                _ = Background.Run(() => InboundStreams.ServeAsync(stream, _handlersCancelled.Token));
        }
        catch (OperationCanceledException) when (_handlersCancelled.IsCancellationRequested)
        {
            // This side closes the connection.
        }
    }

    private async Task EndAsync()
    {
        BeginClose(_closeCode); // When the peer has closed the connection, the handlers are not cancelled yet.
        try
        {
            await _session.CloseAsync(_closeCode, IsDisplaced ? DisplacedCloseTimeout : null).ConfigureAwait(false);
        }
        finally
        {
            await _session.DisposeAsync().ConfigureAwait(false);
            await Background.DrainAsync().ConfigureAwait(false);
            _secured.Dispose();
            if (Error is TimeoutException)
                _transport.Abandon();
            _transport.Dispose();
        }
    }
}
