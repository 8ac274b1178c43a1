using System.Net;
using Microsoft.Extensions.Time.Testing;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Raft.Tests.Cluster;
using Orleans.Replication.Tests.Network.Transport;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Network.Rpc;

/// <summary>Which peers may connect with a silo: its real transport, and real libp2p hosts.</summary>
public sealed class ConnectionPolicyTests : IDisposable
{
    private readonly TestFolder _folder = new();

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    public void Dispose() => _folder.Dispose();

    [Fact]
    public async Task Too_many_unauthenticated_peers_displace_the_oldest_and_members_can_always_connect()
    {
        using var member = PeerIdentity.Generate();
        await using var silo = Loopback.CreateTransport(_folder);
        await StartAsync(silo, new FakeTimeProvider(), member); // None is disconnected because of its time.
        await using var known = await ConnectAsync(silo, member);
        var strangers = new List<Libp2pHost>();
        for (var i = 0; i <= ConnectionPolicy.MaxUnauthenticated; i++)
            strangers.Add(await ConnectAsync(silo));

        await Eventually.TrueAsync("the first one is disconnected", () => strangers[0].Connections.Count == 0);
        Assert.Single(strangers[^1].Connections);
        Assert.Single(known.Connections);
        foreach (var stranger in strangers)
            await stranger.DisposeAsync();
    }

    [Fact]
    public async Task An_unauthenticated_peer_is_disconnected_after_a_time_limit_but_a_member_is_not()
    {
        using var member = PeerIdentity.Generate();
        var time = new StoppedTime();
        await using var silo = Loopback.CreateTransport(_folder);
        await StartAsync(silo, time, member);
        await using var stranger = await ConnectAsync(silo);
        await using var known = await ConnectAsync(silo, member);
        await Eventually.TrueAsync("both are connected", () => silo.IsConnected(stranger.PeerId.ToString()) && silo.IsConnected(known.PeerId.ToString()) && time.HasTimer);

        time.Elapse();

        await Eventually.TrueAsync(
            "the connection is gone at both ends", () => stranger.Connections.Count == 0 && !silo.IsConnected(stranger.PeerId.ToString()));
        Assert.True(silo.IsConnected(known.PeerId.ToString()));
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_peer_that_authenticates_stays_connected_and_no_longer_counts_as_unauthenticated()
    {
        var time = new FakeTimeProvider();
        await using var silo = Loopback.CreateTransport(_folder);
        var policy = await StartAsync(silo, time);
        var hosts = new List<Libp2pHost>();
        for (var i = 0; i < ConnectionPolicy.MaxUnauthenticated + 2; i++)
        {
            hosts.Add(await ConnectAsync(silo));
            var peer = hosts[i].PeerId.ToString();
            await Eventually.TrueAsync("the silo has it", () => silo.IsConnected(peer));
            if (i >= 2)
                continue;
            Assert.True(policy.TryKeep(peer));
            Assert.True(policy.TryKeep(peer));
            Assert.Equal(i + 1, policy.Authenticated);
        }

        await Eventually.TrueAsync("all are connected", () => hosts.All(host => silo.IsConnected(host.PeerId.ToString())));
        await Eventually.TrueAsync("the others are gone", () =>
        {
            time.Advance(ConnectionPolicy.MaxUnauthenticatedTime);
            return hosts.Skip(2).All(host => !silo.IsConnected(host.PeerId.ToString()));
        });
        Assert.All(hosts.Take(2), host => Assert.True(silo.IsConnected(host.PeerId.ToString())));
        foreach (var host in hosts)
            await host.DisposeAsync();
        await Eventually.TrueAsync("none is counted any more", () => policy.Authenticated == 0);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Unknown_peers_are_dialled_only_to_find_silos(bool searches)
    {
        await using var silo = Loopback.CreateTransport(_folder, options => (options.Discovery, options.ListenAddresses) = (searches ? ["localhost:1"] : [], ["/ip4/127.0.0.1/tcp/0"]));
        await silo.StartAsync(_ => true, Cancelled);
        await using var stranger = new Libp2pHost(new Libp2pOptions { ListenAddresses = { Multiaddr.Parse("/ip4/127.0.0.1/tcp/0") }, IdentifyOnConnect = false });
        await stranger.StartAsync(Cancelled);
        stranger.ListenAddresses[0].TryGetTcpEndPoint(out var endPoint);

        var error = await Record.ExceptionAsync(async () => Assert.Equal(stranger.PeerId.ToString(), await silo.FindPeerAsync((IPEndPoint)endPoint!, Cancelled)));

        if (searches)
            Assert.Null(error);
        else
            Assert.Contains("gater does not allow", Assert.IsAssignableFrom<IOException>(error).Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Only_members_and_administrators_can_connect_when_no_service_is_open_to_others()
    {
        using var member = PeerIdentity.Generate();
        using var administrator = PeerIdentity.Generate();
        await using var silo = Loopback.CreateTransport(_folder);
        var policy = new ConnectionPolicy(silo, peer => peer == member.PeerId.ToString(), new HashSet<string> { administrator.PeerId.ToString() }, isOpen: false, TimeProvider.System);
        await silo.StartAsync(policy.AllowPeer, Cancelled);

        await using var other = new Libp2pHost(new Libp2pOptions { IdentifyOnConnect = false });
        await Assert.ThrowsAnyAsync<Libp2pException>(async () =>
        {
            await other.ConnectAsync(Multiaddr.Parse(silo.GetAddresses(silo.PeerId)[0]), Cancelled);
            await other.PingAsync(PeerId.Parse(silo.PeerId), Cancelled);
        });
        foreach (var identity in (PeerIdentity[])[member, administrator])
        {
            await using var known = await ConnectAsync(silo, identity);
            await known.PingAsync(PeerId.Parse(silo.PeerId), Cancelled);
        }
    }

    private static async Task<ConnectionPolicy> StartAsync(Libp2pTransport silo, TimeProvider time, params PeerIdentity[] members)
    {
        var policy = new ConnectionPolicy(silo, members.Select(member => member.PeerId.ToString()).Contains, new HashSet<string>(), isOpen: true, time);
        await silo.StartAsync(policy.AllowPeer, Cancelled);
        return policy;
    }

    private static async Task<Libp2pHost> ConnectAsync(Libp2pTransport silo, PeerIdentity? identity = null)
    {
        var host = new Libp2pHost(new Libp2pOptions { IdentifyOnConnect = false, Identity = identity });
        await host.StartAsync(Cancelled);
        while (await Record.ExceptionAsync(async () => await host.ConnectAsync(Multiaddr.Parse(silo.GetAddresses(silo.PeerId)[0]), Cancelled)) is { } error)
            Assert.IsAssignableFrom<Libp2pException>(error); // The connection that has to make room is closed a moment later.
        return host;
    }

    /// <summary>Time that passes all at once.</summary>
    private sealed class StoppedTime : TimeProvider
    {
        private TimerCallback? _callback;
        private object? _state;

        internal bool HasTimer => Volatile.Read(ref _callback) is not null;

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            _state = state;
            Volatile.Write(ref _callback, callback);
            return new Timer(_ => { }, null, Timeout.Infinite, Timeout.Infinite);
        }

        internal void Elapse() => _callback!(_state);
    }
}
