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
    public async Task A_peer_that_announces_a_direct_address_is_dialled_there()
    {
        var client = await StartAsync();
        var target = await StartBehindRelayAsync(AnnounceOnlyTheRelay);

        await client.ConnectAsync(RelayedAddressOf(target)).InTimeAsync("the peer is dialled through the relay");

        await AssertReplacedAsync(client, target);
        Assert.Equal(ConnectionDirection.Outbound, target.Connections.Single(c => c.RemotePeer == client.PeerId).Direction);
    }

    [Fact]
    public async Task Peers_that_announce_no_direct_address_dial_each_other_at_the_same_time()
    {
        for (var round = 0; round < 5; round++) // Sometimes one packet is first, sometimes the other.
        {
            var client = await StartBehindRelayAsync(AnnounceOnlyTheRelay);
            var target = await StartBehindRelayAsync(AnnounceOnlyTheRelay);

            await client.ConnectAsync(RelayedAddressOf(target)).InTimeAsync("the peer is dialled through the relay");

            await AssertReplacedAsync(client, target);
        }
    }

    [Fact]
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
        await Eventually.TrueAsync(() => connection.RemoteInformation is not null, "the peer has described itself");
        await client.PingAsync(target.PeerId).InTimeAsync("the connection works");

        Assert.True(client.Connections.Single(c => c.RemotePeer == target.PeerId).IsRelayed);
    }

    private static async Task AssertReplacedAsync(Libp2pHost client, Libp2pHost target)
    {
        // The two peers do not see the end of the relayed connection at the same moment.
        await Eventually.TrueAsync(() => IsOnlyDirect(client, target) && IsOnlyDirect(target, client), "only a direct connection remains on both peers");
        await using var stream = await client.NewStreamAsync(target.PeerId, TestHost.Echo).InTimeAsync("a stream opens");
        await stream.Output.WriteAsync("hello"u8.ToArray());
        Assert.Equal("hello"u8.ToArray(), await stream.Input.ReadExactlyAsync(5));
    }

    private static bool IsOnlyDirect(Libp2pHost host, Libp2pHost peer) =>
        host.Connections.Where(c => c.RemotePeer == peer.PeerId).ToList() is { Count: > 0 } connections && connections.TrueForAll(c => !c.IsRelayed);

    private void AnnounceOnlyTheRelay(Libp2pOptions options) => options.AnnounceAddresses.Add(_relay.AddressOf().Encapsulate(Circuit));

    private Multiaddr RelayedAddressOf(Libp2pHost host) => _relay.AddressOf().Encapsulate(Circuit).WithPeerId(host.PeerId);

    private async Task<Libp2pHost> StartBehindRelayAsync(Action<Libp2pOptions> configure)
    {
        var host = await StartAsync(options =>
        {
            configure(options);
            options.ListenAddresses.Add(Multiaddr.Parse("/ip4/127.0.0.1/tcp/0"));
            options.ListenAddresses.Add(_relay.AddressOf().Encapsulate(Circuit));
        });
        await Eventually.TrueAsync(() => host.ListenAddresses.Count > 1, "the relay has a reservation");
        await Eventually.TrueAsync(() => host.ObservedAddresses.Count > 0, "the relay has reported the address of the host");
        return host;
    }

    private async Task<Libp2pHost> StartAsync(Action<Libp2pOptions>? configure = null)
    {
        var host = await TestHost.StartEchoAsync(options =>
        {
            options.IdentifyOnConnect = true;
            options.RedundantConnectionGrace = TimeSpan.FromMilliseconds(50);
            configure?.Invoke(options);
        });
        _hosts.Add(host);
        return host;
    }
}
