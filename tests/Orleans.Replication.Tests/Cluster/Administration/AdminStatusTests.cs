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
        using var administrator = PeerIdentity.Generate();
        var service = new AdminService(
            new Host(silo.PeerId), new StatusManager(() => [status]),
            Options.Create(new RaftReplicationOptions { Administrators = { administrator.PeerId.ToString() } }), NullLoggerFactory.Instance);
        using var server = new RpcHost([service], new Host(silo.PeerId), _ => false, silo, TimeProvider.System, NullLogger.Instance);
        await silo.StartAsync(server.Connections.AllowPeer, Cancelled);
        await using var caller = new Libp2pTransport(new Libp2pHost(new Libp2pOptions { Identity = administrator, Gater = new PeerAllowList(PeerId.Parse(silo.PeerId)) }));
        await caller.PrepareAsync(silo.PeerId, silo.GetAddresses(silo.PeerId), Cancelled);
        await using var exchange = await caller.OpenAsync<AdminResponse>(silo.PeerId, Cancelled);
        var answer = await exchange.AskAsync(null, new Hello { Version = Hello.CurrentVersion }, new AdminRequest { Status = new StatusRequest() }, Cancelled);
        Assert.Equal(told, Assert.Single(answer.Status.Groups).Divergence);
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
