using CsCheck;
using Google.Protobuf;
using Orleans.Replication.Libp2p.Multiformats;
using Orleans.Replication.Libp2p.Relay;
using Orleans.Replication.Libp2p.Tests.Support;

namespace Orleans.Replication.Libp2p.Tests.Relay;

/// <summary>What a relay refuses, with the status codes of the specification. The tests write the messages themselves.</summary>
[CollectionDefinition(nameof(RelayRefusalTests), DisableParallelization = true)] // Looks at the memory of the whole process.
[Collection(nameof(RelayRefusalTests))]
public sealed class RelayRefusalTests : IAsyncLifetime
{
    private readonly RelayServerOptions _limits = new() { MaxReservations = 2, MaxCircuits = 3, MaxCircuitsPerPeer = 2 };
    private readonly List<Libp2pHost> _hosts = [];
    private Libp2pHost _relay = null!;
    private Libp2pHost _client = null!;

    public async ValueTask InitializeAsync()
    {
        _relay = await StartAsync(options => options.RelayServer = _limits);
        _client = await StartAsync();
        _client.Knows(_relay);
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var host in _hosts)
            await host.DisposeAsync().InTimeAsync("a host stops");
    }

    [Fact]
    public async Task A_reservation_for_another_peer_is_denied() =>
        Assert.Equal(RelayStatus.PermissionDenied, await AskAsync(new HopMessage { Type = HopMessage.Types.Type.Reserve, Peer = Id(_relay.PeerId) }));

    [Fact]
    public async Task A_connection_to_oneself_is_denied()
    {
        Assert.Equal(RelayStatus.Ok, await ReserveAsync(_client));
        Assert.Equal(RelayStatus.PermissionDenied, await AskAsync(Connect(_client.PeerId)));
    }

    [Fact]
    public async Task A_connection_to_a_peer_without_a_reservation_or_to_the_relay_is_refused()
    {
        var other = await StartAsync();
        other.Knows(_relay);
        await other.ConnectAsync(_relay.PeerId).InTimeAsync("the relay is connected");

        Assert.Equal(RelayStatus.NoReservation, await AskAsync(Connect(other.PeerId)));
        Assert.Equal(RelayStatus.NoReservation, await AskAsync(Connect(_relay.PeerId)));
    }

    [Fact]
    public async Task A_message_that_is_not_a_request_is_refused()
    {
        Assert.Equal(RelayStatus.UnexpectedMessage, await AskAsync(new HopMessage { Type = HopMessage.Types.Type.Status, Status = RelayStatus.Ok }));
        Assert.Equal(RelayStatus.MalformedMessage, await AskAsync(new HopMessage { Type = HopMessage.Types.Type.Connect }));
        Assert.Equal(RelayStatus.MalformedMessage, await AskAsync(new HopMessage { Type = HopMessage.Types.Type.Connect, Peer = new() { Id = ByteString.CopyFrom(1, 2, 3) } }));
        Assert.Equal(RelayStatus.MalformedMessage, await AskAsync(0xff, 0xff, 0xff, 0x7f)); // 256 MiB.
        Assert.Equal(RelayStatus.MalformedMessage, await AskAsync(3, 0xff, 0xff, 0xff));
        Assert.Equal(RelayStatus.MalformedMessage, await AskAsync(0)); // The type is missing.
    }

    [Fact]
    public async Task The_number_of_reservations_is_limited_and_a_disconnected_peer_does_not_count()
    {
        Libp2pHost[] others = [await StartAsync(), await StartAsync(), await StartAsync()];
        Assert.Equal(RelayStatus.Ok, await ReserveAsync(others[0]));
        Assert.Equal(RelayStatus.Ok, await ReserveAsync(others[1]));
        Assert.Equal(RelayStatus.Ok, await ReserveAsync(others[1]));
        Assert.Equal(RelayStatus.ReservationRefused, await ReserveAsync(others[2]));

        var isGone = new TaskCompletionSource();
        _relay.PeerDisconnected += _ => isGone.TrySetResult();
        await others[0].DisconnectAsync(_relay.PeerId).InTimeAsync("a peer disconnects");
        await Eventually.HoldsAsync(() => isGone.Task.IsCompleted, "the relay has removed the connection");

        Assert.Equal(RelayStatus.Ok, await ReserveAsync(others[2]));
    }

    [Fact]
    public async Task The_number_of_relayed_connections_of_a_peer_is_limited()
    {
        var target = await StartBehindRelayAsync();
        Libp2pStream[] open = [await OpenAsync(Connect(target.PeerId)), await OpenAsync(Connect(target.PeerId))];

        Assert.Equal(RelayStatus.ResourceLimitExceeded, await AskAsync(Connect(target.PeerId)));
        open[0].Reset();

        await Eventually.HoldsAsync(() => AskAsync(Connect(target.PeerId)).GetAwaiter().GetResult() == RelayStatus.Ok, "the ended connection no longer counts");
        open[1].Reset();
    }

    [Fact]
    public async Task A_relay_is_not_used_through_another_relay()
    {
        var inner = await StartBehindRelayAsync(options => options.RelayServer = new());
        var address = _relay.AddressOf().Encapsulate(Multiaddr.Parse($"/p2p-circuit/p2p/{inner.PeerId}"));
        await _client.ConnectAsync(address).InTimeAsync("the inner relay is dialled through the outer one");
        await using var stream = await _client.NewStreamAsync(inner.PeerId, RelayClient.HopProtocol);

        Assert.Equal(RelayStatus.PermissionDenied, await AskAsync(stream, Frame(new() { Type = HopMessage.Types.Type.Reserve })));
        using var target = PeerIdentity.Generate();
        _client.AddressBook.Set(target.PeerId, Multiaddr.Parse($"/p2p/{inner.PeerId}/p2p-circuit"));
        var error = await Assert.ThrowsAsync<DialFailedException>(() => _client.ConnectAsync(target.PeerId).InTimeAsync("the dial fails"));
        Assert.Contains("itself connected through a relay", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Two_hosts_that_are_each_others_relay_fail_to_dial_instead_of_waiting_forever()
    {
        using var other = PeerIdentity.Generate();
        using var third = PeerIdentity.Generate();
        var client = await StartAsync(options => (options.DialTimeout, options.HandshakeTimeout) = (TimeSpan.FromMilliseconds(200), TimeSpan.FromMilliseconds(200)));
        client.AddressBook.Set(other.PeerId, Multiaddr.Parse($"/p2p/{third.PeerId}/p2p-circuit"));
        client.AddressBook.Set(third.PeerId, Multiaddr.Parse($"/p2p/{other.PeerId}/p2p-circuit"));

        await Assert.ThrowsAsync<DialFailedException>(() => client.ConnectAsync(other.PeerId).InTimeAsync("the dial fails"));
    }

    [Fact]
    public async Task Any_bytes_are_answered_or_end_the_stream_and_use_little_memory()
    {
        const int Streams = 300;
        var target = await StartBehindRelayAsync();
        using var memory = new MemoryWatch();

        await Gen.OneOf(Gen.Byte.Array[0, 6_000], Gen.Byte.Array[0, 60].Select(bytes => Plausible(bytes, target.PeerId))).SampleAsync(
            async bytes =>
            {
                await using var stream = await _client.NewStreamAsync(_relay.PeerId, RelayClient.HopProtocol);
                await Record.ExceptionAsync(() => stream.Output.WriteAsync(bytes).AsTask()); // The relay may end the stream in the middle.
                stream.Reset();
            },
            iter: Streams,
            threads: 1);

        memory.Report(Streams, "requests of random bytes");
        Assert.InRange(memory.PeakGrowthBytes, 0, 64 * 1024 * 1024);
        await Eventually.HoldsAsync(() => AskAsync(Connect(target.PeerId)).GetAwaiter().GetResult() == RelayStatus.Ok, "the relay still works");
    }

    [Fact]
    public void Options_out_of_range_are_refused()
    {
        Refused(new() { MaxReservations = 0 }, "MaxReservations is 0, but must be 1 or more.");
        Refused(new() { MaxCircuits = 0 }, "MaxCircuits is 0, but must be 1 or more.");
        Refused(new() { MaxCircuitsPerPeer = 0 }, "MaxCircuitsPerPeer is 0, but must be 1 or more.");
        Refused(new() { ReservationDuration = TimeSpan.FromSeconds(1) }, "ReservationDuration is 00:00:01, but must be from 2 seconds to 1 day.");

        static void Refused(RelayServerOptions options, string message) =>
            Assert.Equal($"RelayServerOptions.{message}", Assert.Throws<ArgumentException>(new Libp2pOptions { RelayServer = options }.Validate).Message);
    }

    /// <summary>A request with random bytes behind it.</summary>
    private static byte[] Plausible(byte[] bytes, PeerId target) =>
        [.. Frame(bytes.Length % 2 == 0 ? Connect(target) : new() { Type = HopMessage.Types.Type.Reserve }), .. bytes];

    private static HopMessage Connect(PeerId peer) => new() { Type = HopMessage.Types.Type.Connect, Peer = Id(peer) };

    private static RelayPeerMessage Id(PeerId peer) => new() { Id = ByteString.CopyFrom(peer.Multihash.Span) };

    private static byte[] Frame(HopMessage message)
    {
        var writer = new System.Buffers.ArrayBufferWriter<byte>();
        DelimitedMessage.Write(writer, message);
        return writer.WrittenSpan.ToArray();
    }

    private async Task<RelayStatus> ReserveAsync(Libp2pHost host)
    {
        host.Knows(_relay);
        await using var stream = await host.NewStreamAsync(_relay.PeerId, RelayClient.HopProtocol);
        return await AskAsync(stream, Frame(new() { Type = HopMessage.Types.Type.Reserve }));
    }

    private Task<RelayStatus> AskAsync(HopMessage request) => AskAsync(Frame(request));

    private async Task<RelayStatus> AskAsync(params byte[] request)
    {
        await using var stream = await _client.NewStreamAsync(_relay.PeerId, RelayClient.HopProtocol);
        var status = await AskAsync(stream, request);
        stream.Reset();
        return status;
    }

    private async Task<Libp2pStream> OpenAsync(HopMessage request)
    {
        var stream = await _client.NewStreamAsync(_relay.PeerId, RelayClient.HopProtocol);
        Assert.Equal(RelayStatus.Ok, await AskAsync(stream, Frame(request)));
        return stream;
    }

    private static async Task<RelayStatus> AskAsync(Libp2pStream stream, byte[] request)
    {
        await stream.Output.WriteAsync(request);
        var answer = await DelimitedMessage.ReadAsync(stream.Input, HopMessage.Parser, RelayClient.MaxMessageBytes, default).InTimeAsync("the relay answers");
        Assert.Equal(HopMessage.Types.Type.Status, answer.Type);
        return answer.Status;
    }

    private async Task<Libp2pHost> StartBehindRelayAsync(Action<Libp2pOptions>? configure = null)
    {
        var host = await StartAsync(options =>
        {
            configure?.Invoke(options);
            options.ListenAddresses.Add(_relay.AddressOf().Encapsulate(Multiaddr.Parse("/p2p-circuit")));
        });
        await Eventually.HoldsAsync(() => host.ListenAddresses.Count > 0, "the relay has a reservation");
        return host;
    }

    private async Task<Libp2pHost> StartAsync(Action<Libp2pOptions>? configure = null)
    {
        var host = await TestHost.StartEchoAsync(configure);
        _hosts.Add(host);
        return host;
    }
}
