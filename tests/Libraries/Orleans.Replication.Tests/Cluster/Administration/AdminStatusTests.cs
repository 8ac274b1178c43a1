using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Administration;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Raft;
using Orleans.Replication.Tests.Network.Transport;
using Orleans.Replication.Tests.Silos;
using Hello = Orleans.Replication.Network.Rpc.Hello;

namespace Orleans.Replication.Tests.Cluster.Administration;

/// <summary>What a silo's operator is told about a group.</summary>
public sealed class AdminStatusTests
{
    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Theory]
    [InlineData(null, "")]
    [InlineData("The states differ at log index 9.", "The states differ at log index 9.")]
    public async Task The_status_reports_that_the_states_of_the_members_differ(string? divergence, string told)
    {
        var status = new RaftGroupStatus
        {
            Name = "default",
            Role = RaftRole.Follower,
            Term = 1,
            Leader = "leader",
            CommitIndex = 10,
            AppliedIndex = 10,
            Members = [],
            Divergence = divergence,
        };
        using var folder = new TestFolder();
        await using var silo = Loopback.CreateTransport(folder);

        Assert.Equal(told, Assert.Single((await AskAsync(silo, [status], silo)).Groups).Divergence);
    }

    [Fact]
    public async Task The_status_names_the_peers_that_are_reached_through_a_relay()
    {
        await using var relay = new Libp2pHost(new() { RelayServer = new(), ListenAddresses = { Multiaddr.Parse("/ip4/127.0.0.1/tcp/0") } });
        await relay.StartAsync(Cancelled);
        var circuit = Multiaddr.Parse($"{relay.ListenAddresses[0]}/p2p/{relay.PeerId}/p2p-circuit");
        await using var home = new Libp2pHost(new() { ListenAddresses = { circuit } });
        await home.StartAsync(Cancelled);
        await Wait.UntilAsync("the relay has a reservation", () => Task.FromResult(home.ListenAddresses.Count > 0));
        var host = new Libp2pHost(new());
        await using var transport = new Libp2pTransport(host);
        await host.StartAsync(Cancelled);
        await host.ConnectAsync(circuit.WithPeerId(home.PeerId), Cancelled);
        using var folder = new TestFolder();
        await using var silo = Loopback.CreateTransport(folder);

        Assert.Equal([$"{home.PeerId}"], (await AskAsync(silo, [], transport)).RelayedPeers);
    }

    /// <summary>Asks a silo that reports these groups, and the peers of this transport.</summary>
    private static async Task<StatusReply> AskAsync(Libp2pTransport silo, RaftGroupStatus[] groups, ISiloTransport reported)
    {
        using var administrator = PeerIdentity.Generate();
        var service = new AdminService(
            new Host(silo.PeerId), new StatusManager(() => groups),
            Options.Create(new RaftReplicationOptions { Administrators = { administrator.PeerId.ToString() } }),
            new(Options.Create(new RaftReplicationOptions())), NullLoggerFactory.Instance, transport: reported);
        using var server = new RpcHost([service], new Host(silo.PeerId), _ => false, silo, TimeProvider.System, NullLogger.Instance);
        await silo.StartAsync(server.Connections.AllowPeer, Cancelled);
        await using var caller = new Libp2pTransport(new Libp2pHost(new Libp2pOptions { Identity = administrator, Gater = new PeerAllowList(PeerId.Parse(silo.PeerId)) }));
        await caller.PrepareAsync(silo.PeerId, silo.GetAddresses(silo.PeerId), Cancelled);
        await using var exchange = await caller.OpenAsync<AdminResponse>(silo.PeerId, Cancelled);
        var answer = await exchange.AskAsync(null, new Hello { Version = Hello.CurrentVersion }, new AdminRequest { Status = new StatusRequest() }, Cancelled);
        return answer.Status;
    }

    private sealed class Host(string peerId) : IReplicationHost
    {
        public string PeerId => peerId;

        public IReadOnlyList<RaftGroup> Groups => [];

        public RaftGroup GetGroup(string name) => throw new NotSupportedException();

        public IReadOnlyList<string> GetAddresses(string peerId) => [];

        public RaftPeer? ReadPeer(string? address) => null;
    }
}
