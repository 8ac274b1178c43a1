using System.Net;
using System.Net.Sockets;
using Orleans.Replication.Libp2p.Relay;
using Orleans.Replication.Libp2p.Tests.Support;

namespace Orleans.Replication.Libp2p.Tests.Relay;

/// <summary>
/// Relayed connections are replaced with direct ones. There is no NAT here: the peers just do not know each other's addresses, or announce wrong ones.
/// </summary>
public sealed class HolePunchingTests : IAsyncLifetime
{
    private static readonly Multiaddr Circuit = Multiaddr.Parse("/p2p-circuit");
    private readonly List<Libp2pHost> _hosts = [];
    private Libp2pHost _relay = null!;

    public async ValueTask InitializeAsync() => _relay = await StartAsync(options => options.RelayServer = new());

    public async ValueTask DisposeAsync()
    {
        foreach (var host in _hosts)
            await host.DisposeAsync().InTimeAsync("a host stops");
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_peer_that_announces_a_direct_address_is_dialled_there()
    {
        var client = await StartAsync();
        var target = await StartBehindRelayAsync(AnnounceOnlyTheRelay);

        await client.ConnectAsync(RelayedAddressOf(target)).InTimeAsync("the peer is dialled through the relay");

        await AssertReplacedAsync(client, target);
        Assert.Equal(ConnectionDirection.Outbound, target.Connections.Single(c => c.RemotePeer == client.PeerId).Direction);
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task Peers_that_announce_no_direct_address_dial_each_other_at_the_same_time()
    {
        var pairs = new List<(Libp2pHost Client, Libp2pHost Target)>();
        for (var round = 0; round < 5; round++) // Sometimes one packet is first, sometimes the other.
        {
            var client = await StartBehindRelayAsync(AnnounceOnlyTheRelay);
            var target = await StartBehindRelayAsync(AnnounceOnlyTheRelay);

            await client.ConnectAsync(RelayedAddressOf(target)).InTimeAsync("the peer is dialled through the relay");
            await Eventually.HoldsAsync(
                () => client.Connections.Any(c => c.RemotePeer == target.PeerId && !c.IsRelayed), "a hole is punched");
            pairs.Add((client, target));
        }

        foreach (var (client, target) in pairs)
            await AssertReplacedAsync(client, target);
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task Two_peers_that_keep_each_other_connected_through_the_relay_get_a_direct_connection()
    {
        var first = await StartBehindRelayAsync(AnnounceOnlyTheRelay);
        var second = await StartBehindRelayAsync(AnnounceOnlyTheRelay);

        first.KeepConnected(second.PeerId, RelayedAddressOf(second));
        second.KeepConnected(first.PeerId, RelayedAddressOf(first));

        await AssertReplacedAsync(first, second);
        await AssertReplacedAsync(second, first);
    }

    [Fact]
    public async Task The_relayed_connection_stays_when_a_peer_does_not_take_part()
    {
        var client = await StartBehindRelayAsync(options =>
        {
            AnnounceOnlyTheRelay(options);
            options.HolePunching = false;
        });
        var target = await StartBehindRelayAsync(AnnounceOnlyTheRelay);

        var connection = await client.ConnectAsync(RelayedAddressOf(target)).InTimeAsync("the peer is dialled through the relay");
        await Eventually.HoldsAsync(() => connection.RemoteInformation is not null, "the peer has described itself");
        await client.PingAsync(target.PeerId).InTimeAsync("the connection works");

        Assert.True(client.Connections.Single(c => c.RemotePeer == target.PeerId).IsRelayed);
    }

    [Fact]
    public async Task Peers_continue_to_try_after_a_failure_and_after_the_loss_of_the_direct_connection()
    {
        var gater = new DirectDials(_relay.PeerId);
        var client = await StartBehindRelayAsync(Configure);
        var target = await StartBehindRelayAsync(Configure);
        await client.ConnectAsync(RelayedAddressOf(target)).InTimeAsync("the peer is dialled through the relay");
        await using var stream = await client.NewStreamAsync(target.PeerId, TestHost.Echo).InTimeAsync("a stream opens");
        await Eventually.HoldsAsync(() => gater.Refused >= 2, "an attempt has failed");
        Assert.Equal([target.PeerId], client.RelayedPeers);

        gater.AreAllowed = true;
        await Eventually.HoldsAsync(() => !client.RelayedPeers.Any() && !target.RelayedPeers.Any(), "a later attempt succeeds");

        // Both sides dial, so there may be two.
        foreach (var direct in client.Connections.Where(c => c.RemotePeer == target.PeerId && !c.IsRelayed).ToList())
            await direct.CloseAsync().InTimeAsync("it closes");

        await Eventually.HoldsAsync(() => !client.RelayedPeers.Any() && !target.RelayedPeers.Any(), "there is a direct connection again");
        await stream.Output.WriteAsync("hello"u8.ToArray());
        Assert.Equal("hello"u8.ToArray(), await stream.Input.ReadExactlyAsync(5));

        void Configure(Libp2pOptions options)
        {
            AnnounceOnlyTheRelay(options);
            options.Gater = gater;
        }
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task The_dialler_also_tries_when_only_it_can_reach_the_other_peer()
    {
        var client = await StartAsync(AnnounceOnlyTheRelay);
        var target = await StartBehindRelayAsync(_ => { });

        client.KeepConnected(target.PeerId, RelayedAddressOf(target));

        await AssertReplacedAsync(client, target);
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_hole_is_punched_although_the_relay_was_dialled_from_another_port()
    {
        using var first = await OccupyPortsAsync();
        using var second = await OccupyPortsAsync();
        var client = await StartBehindRelayAsync(AnnounceOnlyTheRelay, PortOf(first));
        var target = await StartBehindRelayAsync(AnnounceOnlyTheRelay, PortOf(second));
        Assert.NotEqual(PortOf(first), client.Connections.Single().LocalPort);

        await client.ConnectAsync(RelayedAddressOf(target)).InTimeAsync("the peer is dialled through the relay");

        await AssertReplacedAsync(client, target);
    }

    /// <summary>A NAT may have another public port for the listen port. Only a connection from that port shows it.</summary>
    [Fact]
    public async Task After_a_failure_the_relay_is_dialled_from_the_listen_port_again()
    {
        using var earlier = await OccupyPortsAsync();
        var port = PortOf(earlier);
        var target = await StartBehindRelayAsync(AnnounceOnlyTheRelay, port);
        var client = await StartAsync(AnnounceOnlyTheRelay);
        client.AddressBook.Set(target.PeerId, RelayedAddressOf(target));
        await using var stream = await client.NewStreamAsync(target.PeerId, TestHost.Echo).InTimeAsync("a stream opens");
        Assert.DoesNotContain(target.ListenAddresses[0], target.ObservedAddresses);

        earlier.Close(timeout: 0);

        await Eventually.HoldsAsync(() => target.ObservedAddresses.Contains(target.ListenAddresses[0]), "the relay reports the listen port");
    }

    [Theory]
    [InlineData(0, 1)]
    [InlineData(80, 10)]
    [InlineData(86_400, 60)]
    public void The_delay_grows_with_the_time_on_the_relay(int relayedSeconds, int delaySeconds) =>
        Assert.Equal(TimeSpan.FromSeconds(delaySeconds), DirectPathFinder.DelayAfter(TimeSpan.FromSeconds(relayedSeconds)));

    private static int PortOf(Socket socket) => ((IPEndPoint)socket.LocalEndPoint!).Port;

    /// <summary>Connects with the relay, like an earlier connection of a host that the kernel has not ended yet.</summary>
    private async Task<Socket> OccupyPortsAsync()
    {
        Assert.SkipUnless(OperatingSystem.IsLinux(), "Other systems have other rules for shared ports.");
        var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        socket.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        socket.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.ReuseAddress, true);
        Assert.True(_relay.ListenAddresses[0].TryGetTcpEndPoint(out var relay));
        await socket.ConnectAsync(relay);
        return socket;
    }

    private static async Task AssertReplacedAsync(Libp2pHost client, Libp2pHost target)
    {
        // The two peers do not see the end of the relayed connection at the same moment. After a hole was punched,
        // there may be a second direct connection. A stream must not open on it while the other peer closes it.
        await Eventually.HoldsAsync(() => IsOnlyDirect(client, target) && IsOnlyDirect(target, client), "only a direct connection remains on both peers");
        await using var stream = await client.NewStreamAsync(target.PeerId, TestHost.Echo).InTimeAsync("a stream opens");
        await stream.Output.WriteAsync("hello"u8.ToArray());
        Assert.Equal("hello"u8.ToArray(), await stream.Input.ReadExactlyAsync(5));
    }

    private static bool IsOnlyDirect(Libp2pHost host, Libp2pHost peer) =>
        host.Connections.Where(c => c.RemotePeer == peer.PeerId).ToList() is { Count: > 0 } connections
        && connections.TrueForAll(c => !c.IsRelayed && !c.IsRedundant);

    private void AnnounceOnlyTheRelay(Libp2pOptions options) => options.AnnounceAddresses.Add(_relay.AddressOf().Encapsulate(Circuit));

    private Multiaddr RelayedAddressOf(Libp2pHost host) => _relay.AddressOf().Encapsulate(Circuit).WithPeerId(host.PeerId);

    private async Task<Libp2pHost> StartBehindRelayAsync(Action<Libp2pOptions> configure, int port = 0)
    {
        var host = await StartAsync(options =>
        {
            configure(options);
            options.ListenAddresses.Add(Multiaddr.Parse($"/ip4/127.0.0.1/tcp/{port}"));
            options.ListenAddresses.Add(_relay.AddressOf().Encapsulate(Circuit));
        });
        await Eventually.HoldsAsync(() => host.ListenAddresses.Count > 1, "the relay has a reservation");
        await Eventually.HoldsAsync(() => host.ObservedAddresses.Count > 0, "the relay has reported the address of the host");
        return host;
    }

    private async Task<Libp2pHost> StartAsync(Action<Libp2pOptions>? configure = null)
    {
        var host = await TestHost.StartEchoAsync(options =>
        {
            options.IdentifyOnConnect = true;
            configure?.Invoke(options);
        });
        _hosts.Add(host);
        return host;
    }

    /// <summary>Refuses to dial the direct addresses of other peers than the relay, until they are allowed.</summary>
    private sealed class DirectDials(PeerId relay) : IConnectionGater
    {
        private int _refused;

        public event EventHandler? Changed
        {
            add { }
            remove { }
        }

        public bool AreAllowed { get; set; }

        public int Refused => Volatile.Read(ref _refused);

        public bool AllowPeer(PeerId peer, ConnectionDirection direction) => true;

        public bool AllowAddressDial(PeerId peer, Multiaddr address)
        {
            if (AreAllowed || peer == relay || address.Relay is not null)
                return true;
            Interlocked.Increment(ref _refused);
            return false;
        }
    }
}
