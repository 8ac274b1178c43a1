using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using Microsoft.Extensions.Time.Testing;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Joining;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Tests.Groups;
using Orleans.Replication.Tests.Network.Transport;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Cluster.Joining;

/// <summary>A join service with too many requests: real libp2p hosts, no silo, and a clock that stands still.</summary>
public sealed class JoinRateTests
{
    private const string Token = "what those share who may join";

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    public async Task Requests_beyond_the_rate_limit_are_refused()
    {
        var time = new FakeTimeProvider();
        await using var notStarted = new TestGroup(1);
        var service = new JoinService(
            Options.Create(new RaftReplicationOptions { JoinToken = Token }), Options.Create(new ClusterOptions { ClusterId = "test" }),
            new ProvenPeers(), NullLoggerFactory.Instance);
        using var folder = new TestFolder();
        await using var silo = Loopback.CreateTransport(folder);
        using var host = new RpcHost([service], notStarted.Members[0], _ => false, silo, time, NullLogger.Instance);
        await silo.StartAsync(host.Connections.AllowPeer, Cancelled);
        await using var stranger = new Libp2pTransport(new Libp2pHost(new Libp2pOptions { IdentifyOnConnect = false }));
        await stranger.PrepareAsync(silo.PeerId, silo.GetAddresses(silo.PeerId), Cancelled);

        for (var second = 0; second < 2; second++)
        {
            // Callers without the token must not use up what the others have.
            for (var i = 0; i <= service.MaxRequestsPerSecond; i++)
                Assert.Equal(FailureKind.NotAllowed, await AskAsync(stranger, silo.PeerId, "what nobody here shares"));
            for (var i = 0; i < service.MaxRequestsPerSecond; i++)
                Assert.Equal(FailureKind.Unavailable, await AskAsync(stranger, silo.PeerId));
            Assert.Equal(FailureKind.Busy, await AskAsync(stranger, silo.PeerId));
            time.Advance(TimeSpan.FromSeconds(1));
        }
    }

    private static async Task<FailureKind?> AskAsync(Libp2pTransport stranger, string silo, string token = Token)
    {
        await using var exchange = await stranger.OpenAsync<JoinReply>(silo, Cancelled);
        var hello = new Hello { Version = Hello.CurrentVersion, Cluster = "test", Group = ReplicationGroups.Default };
        return (await exchange.AskAsync(token, hello, new JoinRequest { Addresses = { $"/ip4/127.0.0.1/tcp/4001/p2p/{stranger.PeerId}" } }, Cancelled)).Failure?.Kind;
    }
}
