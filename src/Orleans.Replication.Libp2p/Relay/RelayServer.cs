using Google.Protobuf;
using Orleans.Replication.Libp2p.Diagnostics;
using Orleans.Replication.Libp2p.Multiformats;
using Orleans.Replication.Libp2p.Protocols;
using Orleans.Replication.Libp2p.Records;
using Orleans.Replication.Libp2p.Swarm;
using Orleans.Replication.Libp2p.Yamux;

namespace Orleans.Replication.Libp2p.Relay;

/// <summary>
/// Relays connections between peers that cannot reach each other directly (libp2p specs, relay/circuit-v2.md). A peer with a reservation can be
/// reached through this host, as long as it is connected. Both peers must be allowed by <see cref="RelayServerOptions.AllowPeer"/>.
/// </summary>
/// <param name="host">The host that relays.</param>
/// <param name="connections">The connections of the host.</param>
/// <param name="options">Permissions and limits.</param>
internal sealed class RelayServer(IProtocolHost host, ConnectionTable connections, RelayServerOptions options)
{
    /// <summary>Number of streams that a peer may have open beyond its relayed connections, so that it receives the reason of a refusal.</summary>
    private const int SpareStreamsPerPeer = 4;

    private static readonly byte[] VoucherType = [0x03, 0x02];
    private static readonly MessageParser<HopMessage> HopParser = HopMessage.Parser.WithDiscardUnknownFields(true);
    private static readonly MessageParser<StopMessage> StopParser = StopMessage.Parser.WithDiscardUnknownFields(true);

    private readonly SwarmContext _swarm = host.Swarm;
    private readonly Lock _lock = new();

    /// <summary>When each reservation expires. Contains only connected peers.</summary>
    private readonly Dictionary<PeerId, DateTimeOffset> _reservations = [];
    private readonly HashSet<Circuit> _circuits = [];

    internal void Register() => host.SetStreamHandler(
        RelayClient.HopProtocol,
        ServeAsync,
        new StreamHandlerOptions
        {
            AllowPeer = IsAllowed,
            MaxStreams = options.MaxCircuits + (SpareStreamsPerPeer * options.MaxReservations),
            MaxStreamsPerConnection = options.MaxCircuitsPerPeer + SpareStreamsPerPeer,
        });

    /// <summary>Whether a peer has a reservation. Its connection must then stay open without streams.</summary>
    internal bool HasReservation(PeerId peer)
    {
        lock (_lock)
            return _reservations.TryGetValue(peer, out var expires) && expires > _swarm.Time.GetUtcNow();
    }

    /// <summary>Drops the reservation of a peer whose last connection is lost.</summary>
    internal void OnDisconnected(PeerId peer)
    {
        lock (_lock)
            _reservations.Remove(peer);
    }

    /// <summary>
    /// Ends the relayed connections to peers that are no longer allowed. Relayed connections from such peers also end, because the host resets the streams of these peers.
    /// </summary>
    internal void EnforcePermissions()
    {
        List<Circuit> refused;
        lock (_lock)
        {
            foreach (var peer in _reservations.Keys.Where(peer => !IsAllowed(peer)).ToList())
                _reservations.Remove(peer);
            refused = [.. _circuits.Where(circuit => !IsAllowed(circuit.Target))];
        }

        foreach (var circuit in refused)
            circuit.Initiator.Reset((uint)YamuxErrorCode.Gated);
    }

    private bool IsAllowed(PeerId peer) => options.AllowPeer?.Invoke(peer) ?? true;

    private async Task ServeAsync(Libp2pStream stream, CancellationToken cancellationToken)
    {
        HopMessage request;
        try
        {
            request = await ReadAsync(stream, HopParser, cancellationToken).ConfigureAwait(false);
        }
        catch (Libp2pException)
        {
            await AnswerAsync(stream, RelayStatus.MalformedMessage, cancellationToken).ConfigureAwait(false);
            return;
        }

        await (request.Type switch
        {
            _ when !request.HasType => AnswerAsync(stream, RelayStatus.MalformedMessage, cancellationToken),
            HopMessage.Types.Type.Reserve => ReserveAsync(stream, request, cancellationToken),
            HopMessage.Types.Type.Connect => ConnectAsync(stream, request, cancellationToken),
            _ => AnswerAsync(stream, RelayStatus.UnexpectedMessage, cancellationToken),
        }).ConfigureAwait(false);
    }

    private async Task ReserveAsync(Libp2pStream stream, HopMessage request, CancellationToken cancellationToken)
    {
        var peer = stream.RemotePeer;
        var expires = _swarm.Time.GetUtcNow() + options.ReservationDuration;
        var status = request.Peer is { } other && !other.Id.Span.SequenceEqual(peer.Multihash.Span) ? RelayStatus.PermissionDenied
            : stream.Connection.IsRelayed ? RelayStatus.PermissionDenied
            : TryReserve(peer, expires) ? RelayStatus.Ok
            : RelayStatus.ReservationRefused;
        if (status != RelayStatus.Ok)
        {
            await RefuseAsync(stream, status, "a reservation", cancellationToken).ConfigureAwait(false);
            return;
        }

        var seconds = (ulong)expires.ToUnixTimeSeconds();
        var reservation = new ReservationMessage { Expire = seconds, Voucher = ByteString.CopyFrom(NewVoucher(peer, seconds)) };
        reservation.Addrs.AddRange(host.AnnouncedAddresses
            .Where(address => address.Relay is null)
            .Select(address => ByteString.CopyFrom(address.WithPeerId(host.Identity.PeerId).Bytes.Span)));
        var answer = new HopMessage { Type = HopMessage.Types.Type.Status, Status = RelayStatus.Ok, Reservation = reservation };
        await AnswerAsync(stream, answer, cancellationToken).ConfigureAwait(false);
    }

    private bool TryReserve(PeerId peer, DateTimeOffset expires)
    {
        lock (_lock)
        {
            if (!_reservations.ContainsKey(peer))
            {
                var now = _swarm.Time.GetUtcNow();
                foreach (var (expired, _) in _reservations.Where(reservation => reservation.Value <= now).ToList())
                    _reservations.Remove(expired);
                if (_reservations.Count >= options.MaxReservations)
                    return false;
                Log.RelayReservationMade(_swarm.Logger, peer.ToShortString());
            }

            _reservations[peer] = expires;
        }

        if (host.IsConnected(peer))
            return true;
        OnDisconnected(peer); // It was disconnected before the reservation was in the table.
        return false;
    }

    private byte[] NewVoucher(PeerId peer, ulong expires)
    {
        var voucher = new ReservationVoucherMessage
        {
            Relay = ByteString.CopyFrom(host.Identity.PeerId.Multihash.Span),
            Peer = ByteString.CopyFrom(peer.Multihash.Span),
            Expiration = expires,
        };
        return SignedEnvelope.Seal(host.Identity, "libp2p-relay-rsvp"u8, VoucherType, voucher.ToByteArray());
    }

    private async Task ConnectAsync(Libp2pStream stream, HopMessage request, CancellationToken cancellationToken)
    {
        if (request.Peer is null || !PeerId.TryFromMultihash(request.Peer.Id.Span, out var target))
        {
            await AnswerAsync(stream, RelayStatus.MalformedMessage, cancellationToken).ConfigureAwait(false);
            return;
        }

        var circuit = new Circuit(stream, target);
        var status = TryAdd(circuit, out var connection);
        if (connection is null)
        {
            await RefuseAsync(stream, status, $"a connection to {target}", cancellationToken).ConfigureAwait(false);
            return;
        }

        try
        {
            using var onward = await TryConnectAsync(circuit, connection, cancellationToken).ConfigureAwait(false);
            await AnswerAsync(stream, onward is null ? RelayStatus.ConnectionFailed : RelayStatus.Ok, cancellationToken).ConfigureAwait(false);
            if (onward is not null)
                await Task.WhenAll(CopyAsync(stream, onward, cancellationToken), CopyAsync(onward, stream, cancellationToken)).ConfigureAwait(false);
        }
        finally
        {
            lock (_lock)
                _circuits.Remove(circuit);
            _swarm.Metrics.RelayedConnectionChanged(-1);
        }
    }

    /// <summary>Checks permissions, the reservation and the limits, and adds a relayed connection.</summary>
    /// <param name="circuit">The relayed connection.</param>
    /// <param name="connection">The connection with the target; null when the relayed connection is refused.</param>
    /// <returns>The reason of the refusal.</returns>
    private RelayStatus TryAdd(Circuit circuit, out Libp2pConnection? connection)
    {
        connection = null;
        if (circuit.Initiator.Connection.IsRelayed || circuit.Source == circuit.Target || !IsAllowed(circuit.Target))
            return RelayStatus.PermissionDenied;
        if (!HasReservation(circuit.Target) || !connections.TryGetBest(circuit.Target, out var found) || found.IsRelayed)
            return RelayStatus.NoReservation;

        lock (_lock)
        {
            if (_circuits.Count >= options.MaxCircuits || IsFull(circuit.Source) || IsFull(circuit.Target))
                return RelayStatus.ResourceLimitExceeded;
            _circuits.Add(circuit);
        }

        _swarm.Metrics.RelayedConnectionChanged(1);
        connection = found;
        return RelayStatus.Ok;
    }

    private bool IsFull(PeerId peer) => _circuits.Count(circuit => circuit.Source == peer || circuit.Target == peer) >= options.MaxCircuitsPerPeer;

    /// <summary>Offers the connection to the target. Returns the stream to the target; null when it did not accept.</summary>
    private async Task<Libp2pStream?> TryConnectAsync(Circuit circuit, Libp2pConnection connection, CancellationToken cancellationToken)
    {
        Libp2pStream? stream = null;
        try
        {
            stream = await connection.OpenStreamAsync([RelayClient.StopProtocol], cancellationToken).ConfigureAwait(false);
            var request = new StopMessage { Type = StopMessage.Types.Type.Connect, Peer = new() { Id = ByteString.CopyFrom(circuit.Source.Multihash.Span) } };
            DelimitedMessage.Write(stream.Output, request);
            await stream.Output.FlushAsync(cancellationToken).ConfigureAwait(false);
            var answer = await ReadAsync(stream, StopParser, cancellationToken).ConfigureAwait(false);
            if (answer is not { Type: StopMessage.Types.Type.Status, Status: RelayStatus.Ok })
                throw new Libp2pException($"Peer {circuit.Target} refused the relayed connection: {answer.Status}.");

            Log.ConnectionRelayed(_swarm.Logger, circuit.Source.ToShortString(), circuit.Target.ToShortString());
            return stream;
        }
        catch (Exception error) when (error is IOException or OperationCanceledException)
        {
            Log.ConnectionNotRelayed(_swarm.Logger, circuit.Source.ToShortString(), circuit.Target.ToShortString(), error);
            stream?.Reset();
            stream?.Dispose();
            return null;
        }
    }

    /// <summary>Reads one message, within the time limit for negotiations.</summary>
    private async Task<T> ReadAsync<T>(Libp2pStream stream, MessageParser<T> parser, CancellationToken cancellationToken)
        where T : class, IMessage<T>
    {
        using var timeout = new CancellationTokenSource(_swarm.Options.NegotiationTimeout, _swarm.Time);
        using var linked = CancellationTokenSource.CreateLinkedTokenSource(timeout.Token, cancellationToken);
        return await DelimitedMessage.ReadAsync(stream.Input, parser, RelayClient.MaxMessageBytes, linked.Token).ConfigureAwait(false);
    }

    /// <summary>Copies one direction to its end. When it fails, both streams are reset.</summary>
    private static async Task CopyAsync(Libp2pStream from, Libp2pStream to, CancellationToken cancellationToken)
    {
        try
        {
            await from.Input.CopyToAsync(to.Output, cancellationToken).ConfigureAwait(false);
            await to.CloseWriteAsync(cancellationToken).ConfigureAwait(false);
        }
        catch
        {
            from.Reset();
            to.Reset();
            throw;
        }
    }

    private Task RefuseAsync(Libp2pStream stream, RelayStatus status, string what, CancellationToken cancellationToken)
    {
        _swarm.Refusals.Add(_swarm.Logger, RefusalReason.Relay, $"{what} for peer {stream.RemotePeer}: {status}");
        return AnswerAsync(stream, status, cancellationToken);
    }

    private static Task AnswerAsync(Libp2pStream stream, RelayStatus status, CancellationToken cancellationToken) =>
        AnswerAsync(stream, new HopMessage { Type = HopMessage.Types.Type.Status, Status = status }, cancellationToken);

    private static async Task AnswerAsync(Libp2pStream stream, HopMessage answer, CancellationToken cancellationToken)
    {
        DelimitedMessage.Write(stream.Output, answer);
        await stream.Output.FlushAsync(cancellationToken).ConfigureAwait(false);
    }

    /// <summary>A relayed connection.</summary>
    private sealed class Circuit(Libp2pStream initiator, PeerId target)
    {
        internal Libp2pStream Initiator => initiator;

        internal PeerId Source => initiator.RemotePeer;

        internal PeerId Target => target;
    }
}
