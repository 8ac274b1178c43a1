using Microsoft.Extensions.Logging;

namespace Orleans.Replication.Libp2p.Diagnostics;

/// <summary>The log messages of the host. They contain shortened peer ids, and no payload.</summary>
internal static partial class Log
{
    [LoggerMessage(1, LogLevel.Information, "Peer {PeerId} listens on {Addresses}.")]
    internal static partial void Listening(ILogger logger, PeerId peerId, string addresses);

    [LoggerMessage(2, LogLevel.Information, "Peer {Peer} is connected ({Direction}, {Address}).")]
    internal static partial void PeerConnected(ILogger logger, string peer, ConnectionDirection direction, Multiaddr address);

    [LoggerMessage(3, LogLevel.Information, "Peer {Peer} is disconnected.")]
    internal static partial void PeerDisconnected(ILogger logger, string peer, Exception? error);

    [LoggerMessage(4, LogLevel.Warning, "Peer {Peer} cannot be reached. The host continues to dial it in the background.")]
    internal static partial void KeptPeerUnreachable(ILogger logger, string peer, Exception error);

    [LoggerMessage(30, LogLevel.Information, "Peer {Peer} is not connected, and is dialled again: {Reason}")]
    internal static partial void KeptPeerAway(ILogger logger, string peer, string reason);

    [LoggerMessage(5, LogLevel.Debug, "Peer {Peer} still cannot be reached. Next attempt in {Delay}.")]
    internal static partial void KeptPeerStillUnreachable(ILogger logger, string peer, TimeSpan delay, Exception error);

    [LoggerMessage(6, LogLevel.Debug, "The handshake of an inbound connection from {Remote} failed.")]
    internal static partial void InboundHandshakeFailed(ILogger logger, Multiaddr remote, Exception error);

    [LoggerMessage(7, LogLevel.Warning, "Refused ({Reason}): {What}. Since the last such message, {Unlogged} more were refused for this reason.")]
    internal static partial void Refused(ILogger logger, RefusalReason reason, string what, int unlogged);

    [LoggerMessage(8, LogLevel.Debug, "A stream from {Peer} ended before both sides agreed on its protocol.")]
    internal static partial void InboundStreamNotNegotiated(ILogger logger, string peer, Exception error);

    [LoggerMessage(9, LogLevel.Debug, "The stream {Protocol} from {Peer} was reset or lost its connection.")]
    internal static partial void StreamEnded(ILogger logger, ProtocolId protocol, string peer, Exception error);

    [LoggerMessage(10, LogLevel.Warning, "The handler of {Protocol} failed. Its stream from {Peer} was reset.")]
    internal static partial void StreamHandlerFailed(ILogger logger, ProtocolId protocol, string peer, Exception error);

    [LoggerMessage(11, LogLevel.Error, "A background task failed unexpectedly.")]
    internal static partial void BackgroundTaskFailed(ILogger logger, Exception error);

    [LoggerMessage(12, LogLevel.Warning, "Accepting connections on {Address} failed. The host tries again.")]
    internal static partial void AcceptFailed(ILogger logger, Multiaddr address, Exception error);

    [LoggerMessage(13, LogLevel.Error, "A subscriber of a peer event threw an exception.")]
    internal static partial void EventSubscriberFailed(ILogger logger, Exception error);

    [LoggerMessage(15, LogLevel.Debug, "Could not send changed identify information to peer {Peer}.")]
    internal static partial void PushFailed(ILogger logger, string peer, Exception error);

    [LoggerMessage(16, LogLevel.Debug, "Peer {Peer} did not answer the identify request.")]
    internal static partial void IdentifyFailed(ILogger logger, string peer, Exception error);

    [LoggerMessage(17, LogLevel.Debug, "Closing the unused one of two connections with {Peer}. Both peers had dialled each other at the same time.")]
    internal static partial void RedundantConnectionClosed(ILogger logger, string peer);

    [LoggerMessage(18, LogLevel.Information, "Other peers can now connect with this host through relay {Relay}, at {Addresses}.")]
    internal static partial void ListeningThroughRelay(ILogger logger, string relay, string addresses);

    [LoggerMessage(19, LogLevel.Warning, "Other peers can no longer connect with this host through relay {Relay}. The host tries to make a new reservation.")]
    internal static partial void NotListeningThroughRelay(ILogger logger, string relay);

    [LoggerMessage(20, LogLevel.Debug, "Relay {Relay} has a reservation for this host until {Expires}.")]
    internal static partial void RelayReserved(ILogger logger, string relay, DateTimeOffset expires);

    [LoggerMessage(21, LogLevel.Warning, "Relay {Relay} is connected, but did not accept a reservation. The host tries again every {Delay}.")]
    internal static partial void RelayReservationFailed(ILogger logger, string relay, TimeSpan delay, Exception error);

    [LoggerMessage(22, LogLevel.Information, "Peer {Peer} has made a reservation. Other peers can connect with it through this host.")]
    internal static partial void RelayReservationMade(ILogger logger, string peer);

    [LoggerMessage(23, LogLevel.Debug, "This host relays a connection from {Source} to {Target}.")]
    internal static partial void ConnectionRelayed(ILogger logger, string source, string target);

    [LoggerMessage(24, LogLevel.Debug, "This host could not relay a connection from {Source} to {Target}.")]
    internal static partial void ConnectionNotRelayed(ILogger logger, string source, string target, Exception error);

    [LoggerMessage(25, LogLevel.Warning, "The relay limits the connection with {Peer}: duration {Duration}, bytes {Bytes}. Use a relay without limits for permanent connections.")]
    internal static partial void RelayHasLimits(ILogger logger, string peer, TimeSpan? duration, long? bytes);

    [LoggerMessage(26, LogLevel.Information, "Peer {Peer} is now connected directly. New streams no longer go through the relay.")]
    internal static partial void RelayedConnectionReplaced(ILogger logger, string peer);

    [LoggerMessage(27, LogLevel.Information, "No direct connection with peer {Peer} could be made. The host uses the relay, and continues to try.")]
    internal static partial void RelayedConnectionStays(ILogger logger, string peer);

    [LoggerMessage(28, LogLevel.Debug, "An attempt to replace the relayed connection with peer {Peer} failed.")]
    internal static partial void HolePunchFailed(ILogger logger, string peer, Exception error);

    [LoggerMessage(29, LogLevel.Warning, "Cannot listen on {EndPoint}. Peers cannot connect with this host there.")]
    internal static partial void CannotListen(ILogger logger, System.Net.IPEndPoint endPoint, Exception error);

    [LoggerMessage(14, LogLevel.Debug, "Closing the connection with {Peer}: it had no stream for {IdleTimeout}.")]
    internal static partial void IdleConnectionClosed(ILogger logger, string peer, TimeSpan idleTimeout);
}
