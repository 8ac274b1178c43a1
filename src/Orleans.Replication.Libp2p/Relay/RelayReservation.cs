using System.Threading.Channels;
using Google.Protobuf;
using Orleans.Replication.Libp2p.Addresses;
using Orleans.Replication.Libp2p.Diagnostics;
using Orleans.Replication.Libp2p.Swarm;

namespace Orleans.Replication.Libp2p.Relay;

/// <summary>
/// Keeps a reservation at one relay: makes it whenever the relay is connected, and renews it before it expires. The relay drops the reservation when
/// the connection is lost. The host keeps the relay connected.
/// </summary>
/// <param name="swarm">The shared parts of the host.</param>
/// <param name="connections">The connections of the host.</param>
/// <param name="relay">The relay.</param>
/// <param name="configured">The addresses of the relay in the listen addresses, with its peer id.</param>
/// <param name="onChanged">Called when <see cref="Addresses"/> has changed.</param>
internal sealed class RelayReservation(
    SwarmContext swarm, ConnectionTable connections, PeerId relay, IReadOnlyList<Multiaddr> configured, Action onChanged)
{
    /// <summary>A reservation is renewed after half of its remaining time, within these limits. The relay's clock may differ from this one.</summary>
    private static readonly TimeSpan MinRenewalDelay = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan MaxRenewalDelay = TimeSpan.FromMinutes(10);

    private readonly Channel<bool> _connectionChanged =
        Channel.CreateBounded<bool>(new BoundedChannelOptions(1) { FullMode = BoundedChannelFullMode.DropWrite, SingleReader = true });
    private bool _failed;

    /// <summary>The relay.</summary>
    internal PeerId Relay { get; } = relay;

    /// <summary>The addresses of the relay in the listen addresses, without its peer id.</summary>
    internal IEnumerable<Multiaddr> RelayAddresses => configured.Select(address => address.WithoutPeerId()).OfType<Multiaddr>();

    /// <summary>The addresses at which other peers can connect with this host through the relay; empty without a reservation.</summary>
    internal IReadOnlyList<Multiaddr> Addresses { get; private set; } = [];

    internal void OnConnectionChanged() => _connectionChanged.Writer.TryWrite(true);

    internal async Task RunAsync(CancellationToken stopping)
    {
        while (true)
        {
            if (!connections.TryGetBest(Relay, out var connection) || connection.IsRelayed)
            {
                Change([]);
                await _connectionChanged.Reader.ReadAsync(stopping).ConfigureAwait(false);
                continue;
            }

            var delay = await RenewAsync(connection, stopping).ConfigureAwait(false);
            using var either = CancellationTokenSource.CreateLinkedTokenSource(connection.Closed, stopping);
            await Task.Delay(delay, swarm.Time, either.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            stopping.ThrowIfCancellationRequested();
        }
    }

    /// <summary>Makes or renews the reservation. Returns the delay before the next attempt.</summary>
    private async Task<TimeSpan> RenewAsync(Libp2pConnection connection, CancellationToken stopping)
    {
        using var timeout = new CancellationTokenSource(swarm.Options.NegotiationTimeout, swarm.Time);
        using var linked = CancellationTokenSource.CreateLinkedTokenSource(timeout.Token, stopping);
        try
        {
            var request = new HopMessage { Type = HopMessage.Types.Type.Reserve };
            var (stream, answer) = await RelayClient.RequestAsync(connection, request, linked.Token).ConfigureAwait(false);
            stream.Dispose();
            var expires = DateTimeOffset.FromUnixTimeSeconds((long)Math.Min(answer.Reservation?.Expire ?? 0, uint.MaxValue));
            Change([.. configured.Concat(ReadAddresses(answer.Reservation?.Addrs ?? [], connection)).Distinct().Take(AddressBook.MaxAddressesPerPeer)]);
            _failed = false;
            Log.RelayReserved(swarm.Logger, Relay.ToShortString(), expires);
            var delay = (expires - swarm.Time.GetUtcNow()) / 2;
            return delay < MinRenewalDelay ? MinRenewalDelay : delay > MaxRenewalDelay ? MaxRenewalDelay : delay;
        }
        catch (Exception error) when (error is IOException or OperationCanceledException or FormatException)
        {
            stopping.ThrowIfCancellationRequested();
            Change([]);
            if (!_failed)
                Log.RelayReservationFailed(swarm.Logger, Relay.ToShortString(), swarm.Options.MaxReconnectDelay, error);
            _failed = true;
            return swarm.Options.MaxReconnectDelay;
        }
    }

    /// <summary>The addresses that the relay has for itself, with its peer id. js-libp2p and older versions of go-libp2p may leave the id out.</summary>
    private IEnumerable<Multiaddr> ReadAddresses(IEnumerable<ByteString> addresses, Libp2pConnection connection) => Multiaddr.ReadKnown(addresses)
        .Where(address => address.TryGetTcpEndPoint(out _) && InterfaceAddresses.IsReachable(address, connection.RemoteAddress))
        .Select(address => address.WithPeerId(Relay));

    private void Change(IReadOnlyList<Multiaddr> relayAddresses)
    {
        var addresses = relayAddresses.Select(address => address.Encapsulate(RelayedConnection.Circuit)).ToArray();
        if (addresses.SequenceEqual(Addresses))
            return;

        if (Addresses.Count == 0)
            Log.ListeningThroughRelay(swarm.Logger, Relay.ToShortString(), string.Join(", ", addresses.AsEnumerable()));
        else if (addresses.Length == 0)
            Log.NotListeningThroughRelay(swarm.Logger, Relay.ToShortString());
        Addresses = addresses;
        onChanged();
    }
}
