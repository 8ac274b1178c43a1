using System.Collections.Frozen;
using Google.Protobuf;
using Orleans.Replication.Libp2p.Diagnostics;
using Orleans.Replication.Libp2p.Multiformats;
using Orleans.Replication.Libp2p.Protocols;
using Orleans.Replication.Libp2p.Swarm;
using Orleans.Replication.Libp2p.Transport;

namespace Orleans.Replication.Libp2p.Relay;

/// <summary>
/// Uses relays (libp2p specs, relay/circuit-v2.md). For each relay in the listen addresses, it keeps a reservation, so that other peers can connect
/// with this host through the relay. It also dials other peers through relays.
/// </summary>
internal sealed class RelayClient
{
    internal static readonly ProtocolId HopProtocol = new("/libp2p/circuit/relay/0.2.0/hop");
    internal static readonly ProtocolId StopProtocol = new("/libp2p/circuit/relay/0.2.0/stop");

    /// <summary>Maximum size of a message. go-libp2p has the same limit.</summary>
    internal const int MaxMessageBytes = 4 * 1024;

    private static readonly MessageParser<StopMessage> StopParser = StopMessage.Parser.WithDiscardUnknownFields(true);
    private static readonly MessageParser<HopMessage> HopParser = HopMessage.Parser.WithDiscardUnknownFields(true);

    private readonly SwarmContext _swarm;
    private readonly PendingHandshakes _pendingHandshakes;
    private readonly Func<ITransportConnection, PendingHandshake, Task> _upgrade;
    private readonly FrozenDictionary<PeerId, RelayReservation> _reservations;

    /// <param name="swarm">The shared parts of the host.</param>
    /// <param name="self">The peer id of this host. Listen addresses through this host itself are ignored.</param>
    /// <param name="connections">The connections of the host.</param>
    /// <param name="onChanged">Called when <see cref="ListenAddresses"/> has changed.</param>
    /// <param name="pendingHandshakes">Limits the inbound connections that are not secured yet.</param>
    /// <param name="upgrade">Secures an inbound connection, and adds it to the host.</param>
    internal RelayClient(
        SwarmContext swarm,
        PeerId self,
        ConnectionTable connections,
        Action onChanged,
        PendingHandshakes pendingHandshakes,
        Func<ITransportConnection, PendingHandshake, Task> upgrade)
    {
        (_swarm, _pendingHandshakes, _upgrade) = (swarm, pendingHandshakes, upgrade);
        _reservations = swarm.Options.ListenAddresses
            .Select(address => address.Relay)
            .OfType<Multiaddr>()
            .GroupBy(relay => relay.PeerId!.Value)
            .Where(relay => relay.Key != self)
            .ToFrozenDictionary(relay => relay.Key, relay => new RelayReservation(swarm, connections, relay.Key, [.. relay], onChanged));
    }

    /// <summary>The relays of the listen addresses.</summary>
    internal IEnumerable<RelayReservation> Reservations => _reservations.Values;

    /// <summary>The addresses at which other peers can connect with this host now, through relays.</summary>
    internal IEnumerable<Multiaddr> ListenAddresses => _reservations.Values.SelectMany(reservation => reservation.Addresses);

    internal void Register(IProtocolHost host)
    {
        if (_reservations.Count > 0)
            host.SetStreamHandler(StopProtocol, AcceptAsync, new StreamHandlerOptions { AllowPeer = _reservations.ContainsKey });
    }

    /// <summary>Called when a peer was connected or disconnected.</summary>
    internal void OnConnectionChanged(PeerId peer) => _reservations.GetValueOrDefault(peer)?.OnConnectionChanged();

    /// <summary>Connects with a peer through a relay.</summary>
    /// <param name="relay">The connection with the relay.</param>
    /// <param name="peer">The peer to connect with. It must have a reservation at the relay.</param>
    /// <param name="cancellationToken">Cancels the call.</param>
    /// <exception cref="Libp2pException">The relay refused, or does not support this protocol for this host.</exception>
    internal static async Task<RelayedConnection> ConnectAsync(Libp2pConnection relay, PeerId peer, CancellationToken cancellationToken)
    {
        var request = new HopMessage { Type = HopMessage.Types.Type.Connect, Peer = new() { Id = ByteString.CopyFrom(peer.Multihash.Span) } };
        var (stream, answer) = await RequestAsync(relay, request, cancellationToken).ConfigureAwait(false);
        return new RelayedConnection(stream, RelayLimits.From(answer.Limit?.Duration ?? 0, answer.Limit?.Data ?? 0));
    }

    /// <summary>Sends a request to a relay.</summary>
    /// <returns>The stream and the answer, whose status is <see cref="RelayStatus.Ok"/>.</returns>
    /// <exception cref="Libp2pException">The relay refused, or does not support this protocol for this host.</exception>
    internal static async Task<(Libp2pStream Stream, HopMessage Answer)> RequestAsync(
        Libp2pConnection relay, HopMessage request, CancellationToken cancellationToken)
    {
        if (relay.IsRelayed)
            throw new Libp2pException($"Peer {relay.RemotePeer} cannot be used as a relay, because it is itself connected through a relay.");

        var stream = await relay.OpenStreamAsync([HopProtocol], cancellationToken).ConfigureAwait(false);
        try
        {
            DelimitedMessage.Write(stream.Output, request);
            await stream.Output.FlushAsync(cancellationToken).ConfigureAwait(false);
            var answer = await DelimitedMessage.ReadAsync(stream.Input, HopParser, MaxMessageBytes, cancellationToken).ConfigureAwait(false);
            return answer is { Type: HopMessage.Types.Type.Status, Status: RelayStatus.Ok }
                ? (stream, answer)
                : throw new Libp2pException($"Relay {relay.RemotePeer} refused to {request.Type}: {answer.Status}.");
        }
        catch
        {
            stream.Reset();
            stream.Dispose();
            throw;
        }
    }

    /// <summary>Accepts a connection that a relay offers, and keeps its stream until the connection has ended.</summary>
    private async Task AcceptAsync(Libp2pStream stream, CancellationToken cancellationToken)
    {
        using var timeout = new CancellationTokenSource(_swarm.Options.NegotiationTimeout, _swarm.Time);
        using var linked = CancellationTokenSource.CreateLinkedTokenSource(timeout.Token, cancellationToken);
        var (status, limit) = await ReadRequestAsync(stream, linked.Token).ConfigureAwait(false);
        var place = status == RelayStatus.Ok ? _pendingHandshakes.TryEnter(stream.Connection.RemoteIPAddress, isKept: false) : null;
        if (status == RelayStatus.Ok && place is null)
        {
            _swarm.Refusals.Add(_swarm.Logger, RefusalReason.PendingHandshakeLimit, $"a connection through relay {stream.RemotePeer}");
            status = RelayStatus.ResourceLimitExceeded;
        }

        using (place)
        {
            DelimitedMessage.Write(stream.Output, new StopMessage { Type = StopMessage.Types.Type.Status, Status = status });
            await stream.Output.FlushAsync(linked.Token).ConfigureAwait(false);
            if (place is null)
                return;

            var connection = new RelayedConnection(stream, RelayLimits.From(limit?.Duration ?? 0, limit?.Data ?? 0));
            await _upgrade(connection, place).ConfigureAwait(false);
            await connection.Ended.ConfigureAwait(false);
        }
    }

    private static async Task<(RelayStatus Status, RelayLimitMessage? Limit)> ReadRequestAsync(Libp2pStream stream, CancellationToken cancellationToken)
    {
        try
        {
            var request = await DelimitedMessage.ReadAsync(stream.Input, StopParser, MaxMessageBytes, cancellationToken).ConfigureAwait(false);
            if (request.Type != StopMessage.Types.Type.Connect)
                return (RelayStatus.UnexpectedMessage, null);
            var isValid = request.HasType && request.Peer is not null && PeerId.TryFromMultihash(request.Peer.Id.Span, out _);
            return (isValid ? RelayStatus.Ok : RelayStatus.MalformedMessage, request.Limit);
        }
        catch (Libp2pException)
        {
            return (RelayStatus.MalformedMessage, null);
        }
    }
}
