using System.IO.Pipelines;
using System.Net.Sockets;
using Microsoft.AspNetCore.Connections;
using Orleans.Replication.Libp2p.Diagnostics;
using Orleans.Replication.Libp2p.Multistream;
using Orleans.Replication.Libp2p.Security;
using Orleans.Replication.Libp2p.Transport;
using Orleans.Replication.Libp2p.Yamux;

namespace Orleans.Replication.Libp2p.Swarm;

/// <summary>
/// Turns a TCP socket, or a stream through a relay, into a <see cref="Libp2pConnection"/>: negotiates the security protocol, secures the connection,
/// checks whether the peer may connect, and negotiates yamux. The connection with a refused peer is closed before any other protocol is used.
/// </summary>
/// <param name="swarm">The shared parts of the host.</param>
/// <param name="security">The security protocols, in order of preference.</param>
/// <param name="admit">Throws when the peer may not connect. Called when the peer has proven its identity.</param>
internal sealed class Upgrader(
    SwarmContext swarm, IReadOnlyList<ISecureTransport> security, Action<PeerId, ConnectionDirection, ITransportConnection> admit)
{
    internal static readonly ProtocolId Yamux = new("/yamux/1.0.0");

    private readonly ProtocolId[] _securityIds = [.. security.Select(transport => transport.Id)];
    private readonly YamuxOptions _yamux = LimitedBy(swarm.Options);

    /// <summary>Secures and multiplexes a connection. Takes ownership of it, also when it throws.</summary>
    /// <param name="transport">The connection to secure.</param>
    /// <param name="expected">The dialled peer; null when it is not known.</param>
    /// <param name="direction">Whether this side or the remote peer dialled.</param>
    /// <param name="onFirstByte">
    /// Called when the remote peer of an inbound connection has sent its first data. Before that, the connection uses no buffer.
    /// </param>
    /// <param name="cancellationToken">Cancels the call.</param>
    /// <exception cref="HandshakeFailedException">The handshake failed, or took longer than <see cref="Libp2pOptions.HandshakeTimeout"/>.</exception>
    internal async Task<Libp2pConnection> UpgradeAsync(
        ITransportConnection transport, PeerId? expected, ConnectionDirection direction, Action? onFirstByte, CancellationToken cancellationToken)
    {
        var started = swarm.Time.GetTimestamp();
        using var activity = Activities.StartUpgrade(direction);
        using var timeout = new CancellationTokenSource(swarm.Options.HandshakeTimeout, swarm.Time);
        using var linked = CancellationTokenSource.CreateLinkedTokenSource(timeout.Token, cancellationToken);
        try
        {
            if (direction == ConnectionDirection.Inbound)
            {
                await transport.WaitForDataAsync(linked.Token).ConfigureAwait(false);
                onFirstByte?.Invoke();
            }

            var connection = await UpgradeAsync(transport, expected, direction, linked.Token).ConfigureAwait(false);
            if (direction == ConnectionDirection.Outbound)
                await connection.ConfirmAsync(linked.Token).ConfigureAwait(false);
            swarm.Metrics.HandshakeEnded(swarm.Time.GetElapsedTime(started), connection.Direction, connection.Security);
            activity?.SetTag("libp2p.peer", connection.RemotePeer.ToString()).SetTag("libp2p.security", connection.Security.Value);
            return connection;
        }
        catch (Exception error)
        {
            if (timeout.IsCancellationRequested)
                transport.Abandon();
            transport.Dispose();
            swarm.Metrics.HandshakeFailed(direction, error);
            activity.Fail(error);
            if (error is OperationCanceledException && !cancellationToken.IsCancellationRequested)
                throw new HandshakeFailedException($"The connection was not secured within {swarm.Options.HandshakeTimeout}.", error);
            if (error is ConnectionResetException { InnerException: YamuxGoAwayException goAway } && expected is { } refusing)
                throw new PeerRefusedException(refusing, (uint)goAway.Code, error);
            if (error is SocketException or UnsupportedProtocolException or NegotiationFailedException or ConnectionResetException)
                throw new HandshakeFailedException($"The connection was not secured: {error.Message}", error);
            throw;
        }
    }

    private async Task<Libp2pConnection> UpgradeAsync(
        ITransportConnection transport, PeerId? expected, ConnectionDirection direction, CancellationToken cancellationToken)
    {
        var dialled = direction == ConnectionDirection.Outbound;
        var agreed = await AgreeAsync(transport, _securityIds, dialled, cancellationToken).ConfigureAwait(false);
        var securing = security[Array.IndexOf(_securityIds, agreed)];
        var secured = dialled
            ? await securing.SecureOutboundAsync(transport, expected, cancellationToken).ConfigureAwait(false)
            : await securing.SecureInboundAsync(transport, cancellationToken).ConfigureAwait(false);
        try
        {
            await AdmitAsync(secured, direction, transport, cancellationToken).ConfigureAwait(false);
            if (secured.EarlyMuxer is null)
                await AgreeAsync(secured, [Yamux], dialled, cancellationToken).ConfigureAwait(false);
            var session = new YamuxSession(secured, dialled, _yamux, swarm.YamuxLogger, swarm.Time, swarm.Metrics.Yamux)
            {
                ReceivedBytes = () => transport.ReceivedBytes,
            };
            return new Libp2pConnection(transport, secured, agreed, session, direction, swarm);
        }
        catch
        {
            secured.Dispose();
            throw;
        }
    }

    /// <summary>
    /// Checks whether the peer may connect. A refused peer gets the reason in a go-away frame, if the handshake has already negotiated the
    /// multiplexer.
    /// </summary>
    private async ValueTask AdmitAsync(
        SecureConnection secured, ConnectionDirection direction, ITransportConnection transport, CancellationToken cancellationToken)
    {
        try
        {
            admit(secured.RemotePublicKey.PeerId, direction, transport);
        }
        catch (Exception refusal) when (secured.EarlyMuxer is not null && refusal is PeerNotAllowedException or ResourceLimitExceededException)
        {
            var code = refusal is PeerNotAllowedException ? YamuxErrorCode.Gated : YamuxErrorCode.ResourceLimitExceeded;
            FrameHeader.Write(secured.Output, new FrameHeader(FrameType.GoAway, FrameFlags.None, StreamId: 0, (uint)code));
            await secured.Output.FlushAsync(cancellationToken).ConfigureAwait(false);
            if (direction == ConnectionDirection.Inbound)
                await LingerAsync(secured, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            throw;
        }
    }

    /// <summary>
    /// Waits a moment for a refused peer to close. Otherwise its next write may fail before it has read the reason.
    /// </summary>
    private async Task LingerAsync(SecureConnection secured, CancellationToken cancellationToken)
    {
        using var limit = new CancellationTokenSource(YamuxSession.RefusalLinger, swarm.Time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(limit.Token, cancellationToken);
        while (!either.IsCancellationRequested
            && await secured.Input.ReadAsync(either.Token).ConfigureAwait(false) is { IsCompleted: false } read)
        {
            secured.Input.AdvanceTo(read.Buffer.End);
        }
    }

    private static ValueTask<ProtocolId> AgreeAsync(IDuplexPipe pipe, ProtocolId[] protocols, bool initiator, CancellationToken cancellationToken) =>
        initiator
            ? MultistreamSelect.ProposeAsync(pipe, protocols, cancellationToken)
            : MultistreamSelect.AnswerAsync(pipe, protocols.Contains, cancellationToken);

    private static YamuxOptions LimitedBy(Libp2pOptions options)
    {
        var (limits, yamux) = (options.Limits, options.Yamux);
        yamux.MaxInboundStreams = limits.MaxInboundStreamsPerConnection;
        yamux.MaxConnectionWindowBytes = limits.MaxBufferedBytesPerConnection - ((long)limits.MaxInboundStreamsPerConnection * yamux.WindowBytes);
        return yamux;
    }
}
