using System.Net;
using Orleans.Replication.Libp2p.Multiformats;
using Orleans.Replication.Libp2p.Relay;
using Orleans.Replication.Libp2p.Tests.Support;
using Orleans.Replication.Libp2p.Transport;

namespace Orleans.Replication.Libp2p.Tests.Relay;

/// <summary>Hosts that cannot be dialled are reached through a relay (circuit relay v2).</summary>
public sealed class RelayTests : IAsyncLifetime
{
    private readonly RelayServerOptions _server = new();
    private readonly List<Libp2pHost> _hosts = [];
    private Libp2pHost _relay = null!;

    public async ValueTask InitializeAsync() => _relay = await StartAsync(options => options.RelayServer = _server);

    public async ValueTask DisposeAsync()
    {
        foreach (var host in _hosts)
            await host.DisposeAsync().InTimeAsync("a host stops");
    }

    [Theory]
    [InlineData(SecurityProtocol.Noise, true)]
    [InlineData(SecurityProtocol.Noise, false)]
    [InlineData(SecurityProtocol.Tls, true)]
    public async Task A_peer_without_a_reachable_address_is_connected_through_its_relay(SecurityProtocol security, bool earlyMuxer)
    {
        var target = await StartBehindRelayAsync(Configure);
        var client = await StartAsync(Configure);

        var connection = await client.ConnectAsync(target.AddressOf()).InTimeAsync("the peer is dialled through the relay");
        await AssertEchoAsync(client, target.PeerId, 3_000_000);

        Assert.True(connection.IsRelayed);
        Assert.Equal(target.PeerId, connection.RemotePeer);
        Assert.Equal(RelayAddress, connection.RemoteAddress);
        Assert.Null(connection.RelayLimits);
        Assert.True(target.Connections.Single(c => c.RemotePeer == client.PeerId).IsRelayed);

        void Configure(Libp2pOptions options) => (options.Security, options.EarlyMuxerNegotiation) = ([security], earlyMuxer);
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task Two_peers_behind_the_same_relay_connect_in_both_directions_at_the_same_time()
    {
        var first = await StartBehindRelayAsync();
        var second = await StartBehindRelayAsync();
        first.KeepConnected(second.PeerId, second.ListenAddresses);
        second.KeepConnected(first.PeerId, first.ListenAddresses);

        await Eventually.HoldsAsync(() => first.IsConnected(second.PeerId) && second.IsConnected(first.PeerId), "both are connected");
        await AssertEchoAsync(first, second.PeerId, 1_000);
        await AssertEchoAsync(second, first.PeerId, 1_000);
        await Eventually.HoldsAsync(() => first.Connections.Count(c => c.RemotePeer == second.PeerId) == 1, "one connection remains");
    }

    [Fact]
    public async Task The_reservation_is_made_again_when_the_relay_returns()
    {
        using var identity = PeerIdentity.Generate();
        var first = await StartAsync(options => (options.Identity, options.RelayServer) = (identity, new()));
        var address = first.ListenAddresses[0];
        var target = await StartBehindRelayAsync(relay: first);
        Assert.Contains(target.ListenAddresses[0], target.AnnouncedAddresses);

        await first.StopAsync().InTimeAsync("the relay stops");
        await Eventually.HoldsAsync(() => target.ListenAddresses.Count == 0, "the address through the relay is withdrawn");
        await StartAsync(options =>
        {
            (options.Identity, options.RelayServer) = (identity, new());
            options.ListenAddresses.Add(address);
        });

        await Eventually.HoldsAsync(() => target.ListenAddresses.Count > 0, "there is a new reservation");
        var client = await StartAsync();
        await client.ConnectAsync(target.AddressOf()).InTimeAsync("the peer is dialled through the relay");
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_reservation_is_renewed_before_it_expires()
    {
        _server.ReservationDuration = TimeSpan.FromSeconds(2);
        var target = await StartBehindRelayAsync();
        var client = await StartAsync();

        await Task.Delay(2 * _server.ReservationDuration); // The relay counts in real time, and so does the peer.

        await client.ConnectAsync(target.AddressOf()).InTimeAsync("the peer is dialled through the relay");
    }

    [Fact]
    public async Task A_direct_address_is_preferred()
    {
        var target = await StartBehindRelayAsync(options => options.ListenAddresses.Add(Multiaddr.Parse("/ip4/127.0.0.1/tcp/0")));
        var client = await StartAsync();
        client.AddressBook.Set(target.PeerId, target.ListenAddresses.Reverse());

        var connection = await client.ConnectAsync(target.PeerId).InTimeAsync("the peer is dialled");

        Assert.False(connection.IsRelayed);
    }

    [Fact]
    public async Task A_direct_connection_replaces_the_relayed_one_without_losing_a_stream()
    {
        var target = await StartBehindRelayAsync();
        var client = await StartAsync(options => options.RedundantConnectionGrace = TimeSpan.FromMilliseconds(50));
        await client.ConnectAsync(target.AddressOf()).InTimeAsync("the peer is dialled through the relay");
        await using var old = await client.NewStreamAsync(target.PeerId, TestHost.Echo);
        await old.Output.WriteAsync("before"u8.ToArray());

        var direct = await DialDirectlyAsync(target, client);
        await AssertEchoAsync(client, target.PeerId, 1_000);

        await using var next = await client.NewStreamAsync(target.PeerId, TestHost.Echo);
        Assert.False(next.Connection.IsRelayed);
        await old.Output.WriteAsync(" and after"u8.ToArray());
        Assert.Equal("before and after"u8.ToArray(), await old.Input.ReadExactlyAsync("before and after".Length));
        await old.CloseWriteAsync();
        Assert.Empty(await old.Input.ReadToEndAsync());
        await Eventually.HoldsAsync(() => client.Connections.Count(c => c.RemotePeer == target.PeerId) == 1, "the relayed connection is closed");
        Assert.False(direct.Closed.IsCancellationRequested);
    }

    [Fact]
    public async Task A_relayed_connection_is_closed_when_one_of_two_direct_connections_remains()
    {
        var target = await StartBehindRelayAsync();
        var client = await StartAsync(options => options.RedundantConnectionGrace = TimeSpan.FromMilliseconds(50));
        var relayed = await client.ConnectAsync(target.AddressOf()).InTimeAsync("the peer is dialled through the relay");
        await using var stream = await client.NewStreamAsync(target.PeerId, TestHost.Echo);
        var first = await DialDirectlyAsync(target, client);
        var second = await DialDirectlyAsync(target, client);

        await first.CloseAsync().InTimeAsync("the first direct connection is closed");
        await stream.DisposeAsync();

        await Eventually.CancelledAsync("the relayed connection is closed", relayed.Closed);
        Assert.False(second.Closed.IsCancellationRequested);
    }

    [Fact]
    public async Task A_relayed_connection_is_needed_again_on_both_peers_when_the_direct_one_is_lost()
    {
        var target = await StartBehindRelayAsync();
        var client = await StartAsync(options => options.RedundantConnectionGrace = TimeSpan.FromMilliseconds(50));
        var outbound = await client.ConnectAsync(target.AddressOf()).InTimeAsync("the peer is dialled through the relay");
        await using var stream = await client.NewStreamAsync(target.PeerId, TestHost.Echo);
        var inbound = target.Connections.Single(c => c.IsRelayed);
        var direct = await DialDirectlyAsync(target, client);
        await Eventually.HoldsAsync(() => outbound.IsRedundant && inbound.IsRedundant, "both peers prefer the direct connection");

        await direct.CloseAsync().InTimeAsync("the direct connection is closed");

        await Eventually.HoldsAsync(() => !outbound.IsRedundant && !inbound.IsRedundant, "both peers need the relayed connection");
    }

    [Fact]
    public async Task Only_allowed_peers_may_reserve_and_connect()
    {
        HashSet<PeerId> members = [];
        _server.AllowPeer = peer => members.Contains(peer);
        var stranger = await StartAsync(options => options.ListenAddresses.Add(RelayAddress));
        await Eventually.HoldsAsync(() => stranger.IsConnected(_relay.PeerId), "the relay is connected");
        using var identity = PeerIdentity.Generate();
        members.Add(identity.PeerId);
        var member = await StartBehindRelayAsync(options => options.Identity = identity);

        await Assert.ThrowsAsync<DialFailedException>(() => stranger.ConnectAsync(member.AddressOf()).InTimeAsync("the relay refuses"));

        Assert.Empty(stranger.ListenAddresses);
    }

    [Fact]
    public async Task A_relayed_connection_ends_when_its_target_is_no_longer_allowed()
    {
        var isAllowed = true;
        PeerId target = default;
        _server.AllowPeer = peer => isAllowed || peer != target;
        var host = await StartBehindRelayAsync();
        target = host.PeerId;
        var client = await StartAsync();
        var connection = await client.ConnectAsync(host.AddressOf()).InTimeAsync("the peer is dialled through the relay");

        isAllowed = false;
        _relay.EnforcePermissions();

        await Eventually.CancelledAsync("the relayed connection ends", connection.Closed);
        await Assert.ThrowsAsync<DialFailedException>(() => client.ConnectAsync(host.PeerId).InTimeAsync("the relay refuses"));
    }

    [Fact]
    public async Task A_connection_is_closed_in_order_before_the_time_limit_of_its_relay()
    {
        var target = await StartAsync();
        target.ListenAddresses[0].TryGetTcpEndPoint(out var endPoint);
        var relay = await StartAsync();
        relay.SetStreamHandler(RelayClient.HopProtocol, async (stream, stop) =>
        {
            await DelimitedMessage.ReadAsync(stream.Input, HopMessage.Parser, RelayClient.MaxMessageBytes, stop);
            var answer = new HopMessage { Type = HopMessage.Types.Type.Status, Status = RelayStatus.Ok, Limit = new() { Duration = 2 } };
            DelimitedMessage.Write(stream.Output, answer);
            await stream.Output.FlushAsync(stop);
            using var socket = new SocketConnection(await TcpDialer.ConnectAsync((IPEndPoint)endPoint!, local: null, stop));
            await Task.WhenAll(stream.Input.CopyToAsync(socket.Output, stop), socket.Input.CopyToAsync(stream.Output, stop));
        });
        var client = await StartAsync();

        var address = relay.AddressOf().Encapsulate(Multiaddr.Parse($"/p2p-circuit/p2p/{target.PeerId}"));
        var connection = await client.ConnectAsync(address).InTimeAsync("the peer is dialled through the relay");

        Assert.Equal(TimeSpan.FromSeconds(2), connection.RelayLimits?.Duration);
        await Eventually.CancelledAsync("the client closes the connection", connection.Closed);
        Assert.Null(connection.Error);
    }

    private Multiaddr RelayAddress => _relay.AddressOf().Encapsulate(Multiaddr.Parse("/p2p-circuit"));

    /// <summary>Opens one more connection, and returns it as the dialled peer sees it.</summary>
    private static async Task<Libp2pConnection> DialDirectlyAsync(Libp2pHost from, Libp2pHost to)
    {
        var before = to.Connections;
        to.ListenAddresses[0].TryGetTcpEndPoint(out var endPoint);
        await from.ConnectAsync((IPEndPoint)endPoint!).InTimeAsync("the peer dials directly");
        return to.Connections.Except(before).Single();
    }

    private static async Task AssertEchoAsync(Libp2pHost from, PeerId to, int bytes)
    {
        var sent = new byte[bytes];
        Random.Shared.NextBytes(sent);
        await using var stream = await from.NewStreamAsync(to, TestHost.Echo).InTimeAsync("a stream opens");
        var sending = Task.Run(async () =>
        {
            await stream.Output.WriteAsync(sent);
            await stream.CloseWriteAsync();
        });
        Assert.Equal(sent, await stream.Input.ReadToEndAsync());
        await sending.InTimeAsync("all is sent");
    }

    /// <summary>Starts a host that is reachable only through a relay, unless it gets further listen addresses.</summary>
    private async Task<Libp2pHost> StartBehindRelayAsync(Action<Libp2pOptions>? configure = null, Libp2pHost? relay = null)
    {
        var address = (relay ?? _relay).AddressOf().Encapsulate(Multiaddr.Parse("/p2p-circuit"));
        var host = await StartAsync(options =>
        {
            configure?.Invoke(options);
            options.ListenAddresses.Add(address);
        });
        await Eventually.HoldsAsync(() => host.ListenAddresses.Contains(address), "the relay has a reservation");
        return host;
    }

    private async Task<Libp2pHost> StartAsync(Action<Libp2pOptions>? configure = null)
    {
        var host = await TestHost.StartEchoAsync(configure);
        _hosts.Add(host);
        return host;
    }
}
