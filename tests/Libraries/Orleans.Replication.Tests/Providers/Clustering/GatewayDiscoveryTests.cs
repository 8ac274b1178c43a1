using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Messaging;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Providers.Clustering.Gateways;
using Orleans.Replication.Raft.Tests.Cluster;
using Orleans.Replication.Tests.Architecture;
using Orleans.Replication.Tests.Providers.Storage;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Providers.Clustering;

/// <summary>Clients that know nothing of a cluster but one silo's libp2p address.</summary>
[Trait("Takes", "medium")]
public sealed class GatewayDiscoveryTests
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(60);

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_client_finds_three_silos_through_one_seed_and_continues_while_they_stop_one_by_one()
    {
        await using var cluster = await SiloCluster.CreateAsync(3, Serving);
        var client = await cluster.ConnectClientAsync(builder => builder
            .UseRaftClustering(cluster.Peer(0))
            .Configure<GatewayOptions>(options => options.GatewayListRefreshPeriod = TimeSpan.FromSeconds(1)));
        var provider = client.ServiceProvider.GetRequiredService<IGatewayListProvider>();
        await WaitForGatewaysAsync(provider, cluster, 0, 1, 2);

        // Its only seed is the first to go.
        for (var stopped = 0; stopped < 2; stopped++)
        {
            await CallAsync(client);
            await cluster.StopAsync(stopped);
            await WaitForGatewaysAsync(provider, cluster, [.. Enumerable.Range(0, 3).Where(silo => silo != stopped)]);
            await CallAsync(client);
            await cluster.StartAsync(stopped);
            await WaitForGatewaysAsync(provider, cluster, 0, 1, 2);
        }

        await CallAsync(client);
    }

    [Fact]
    public async Task A_client_without_an_internal_part_of_Orleans_warns_and_keeps_the_period_of_Orleans()
    {
        await using var cluster = await SiloCluster.CreateAsync(1, Serving);
        var missing = new MissingPart("ConnectionManager.GetConnection");

        var client = await cluster.ConnectClientAsync(builder => missing.AddTo(builder.UseRaftClustering(cluster.Peer(0)).Services));

        missing.AssertWarned();
        var provider = client.ServiceProvider.GetRequiredService<IGatewayListProvider>();
        Assert.Equal(new GatewayOptions().GatewayListRefreshPeriod, provider.MaxStaleness);
        await WaitForGatewaysAsync(provider, cluster, 0);
        await CallAsync(client);
    }

    [Fact]
    public async Task An_unauthenticated_peer_gets_the_gateways_but_no_data_of_the_members()
    {
        await using var cluster = await SiloCluster.CreateAsync(1, Serving);
        await using var stranger = new Libp2pHost(new Libp2pOptions());
        await stranger.StartAsync();
        var connection = await stranger.ConnectAsync(Multiaddr.Parse(cluster.Peer(0)));

        foreach (var protocol in (string[])["/orleans-replication/raft/1.0.0", "/orleans-replication/group/1.0.0", "/orleans-replication/admin/1.0.0"])
        {
            await using var refused = await stranger.NewStreamAsync(connection.RemotePeer, new ProtocolId(protocol));
            await Assert.ThrowsAsync<UnsupportedProtocolException>(() => refused.WaitForNegotiationAsync().WaitAsync(Deadline));
        }

        await using var served = await stranger.NewStreamAsync(connection.RemotePeer, new ProtocolId(RpcExchange<GatewayReply>.Protocol));
        await served.WaitForNegotiationAsync().WaitAsync(Deadline);
    }

    [Fact]
    public async Task A_malformed_request_is_refused_and_the_silo_continues_to_serve()
    {
        await using var cluster = await SiloCluster.CreateAsync(1, Serving);
        await using var stranger = new Libp2pHost(new Libp2pOptions());
        await stranger.StartAsync();
        var peer = (await stranger.ConnectAsync(Multiaddr.Parse(cluster.Peer(0)))).RemotePeer;

        foreach (var garbage in (byte[][])[[0xff], [0xff, 0xff, 0xff, 0x7f], [2, 0xff, 0xff]])
        {
            await using var stream = await stranger.NewStreamAsync(peer, new ProtocolId(RpcExchange<GatewayReply>.Protocol));
            await stream.Output.WriteAsync(garbage);
            await stream.CloseWriteAsync();
            var reply = await new RpcStream(stream).ReadAsync<GatewayReply>(GatewayReply.MaxBytes, TestContext.Current.CancellationToken)
                .AsTask().WaitAsync(Deadline);
            Assert.Equal(FailureKind.Malformed, reply?.Failure?.Kind);
        }

        await WaitForGatewaysAsync(Provider(cluster, cluster.Peer(0)), cluster, 0);
    }

    [Fact]
    public async Task A_seed_with_another_peers_id_is_refused()
    {
        await using var cluster = await SiloCluster.CreateAsync(1, Serving);
        using var other = PeerIdentity.Generate();
        var wrong = Multiaddr.Parse(cluster.Peer(0)).WithoutPeerId()!.WithPeerId(other.PeerId).ToString();

        var error = await Assert.ThrowsAsync<SiloUnavailableException>(() => Provider(cluster, wrong).GetGatewaysAsync().WaitAsync(Deadline));

        Assert.Contains(wrong, error.Message, StringComparison.Ordinal);
        Assert.Contains(Multiaddr.Parse(cluster.Peer(0)).PeerId!.Value.ToString(), error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_seed_that_is_down_does_not_delay_the_answer_of_another()
    {
        await using var cluster = await SiloCluster.CreateAsync(1, Serving);
        using var nobody = PeerIdentity.Generate();

        var gateways = await Provider(cluster, $"/ip4/127.0.0.1/tcp/1/p2p/{nobody.PeerId}", cluster.Peer(0)).GetGatewaysAsync().WaitAsync(Deadline);

        Assert.Single(gateways);
    }

    [Fact]
    public async Task The_client_reports_a_silo_that_does_not_serve_gateways_and_the_option_to_set()
    {
        await using var cluster = await SiloCluster.CreateAsync(1);

        var error = await Assert.ThrowsAsync<SiloUnavailableException>(() => Provider(cluster, cluster.Peer(0)).GetGatewaysAsync().WaitAsync(Deadline));

        Assert.Contains("Set RaftClusteringOptions.ServeGateways on the silos", error.Message, StringComparison.Ordinal);
        Assert.Contains("the same GatewayToken", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_client_of_another_cluster_only_learns_that_the_cluster_is_another()
    {
        await using var cluster = await SiloCluster.CreateAsync(1, Serving);

        var error = await Assert.ThrowsAsync<SiloUnavailableException>(() => Provider("another", cluster.Peer(0)).GetGatewaysAsync().WaitAsync(Deadline));

        Assert.Contains("The silo belongs to another cluster. Give the caller the silos' ClusterId.", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_last_list_is_kept_when_no_silo_answers()
    {
        await using var cluster = await SiloCluster.CreateAsync(1, Serving);
        var provider = Provider(cluster, cluster.Peer(0));
        await WaitForGatewaysAsync(provider, cluster, 0);
        var last = await provider.GetGatewaysAsync();

        await cluster.StopAsync(0);

        Assert.Equal(last, await provider.GetGatewaysAsync().WaitAsync(Deadline));
    }

    private static void Serving(ISiloBuilder silo) => silo.UseRaftClustering(options => options.ServeGateways = true);

    private static RaftGatewayListProvider Provider(SiloCluster cluster, params string[] seeds) =>
        Provider(cluster.Services(0).GetRequiredService<IOptions<ClusterOptions>>().Value.ClusterId, seeds);

    private static RaftGatewayListProvider Provider(string clusterId, params string[] seeds) => new(
        Options.Create(new RaftGatewayListOptions { Seeds = seeds }),
        Options.Create(new ClusterOptions { ClusterId = clusterId }),
        Options.Create(new GatewayOptions()),
        TimeProvider.System,
        NullLoggerFactory.Instance);

    private static async Task WaitForGatewaysAsync(IGatewayListProvider provider, SiloCluster cluster, params int[] silos)
    {
        var expected = silos.Select(cluster.GatewayPort).Order().ToArray();
        int[] ports = [];
        for (var start = TimeProvider.System.GetTimestamp(); !ports.SequenceEqual(expected);)
        {
            Assert.True(TimeProvider.System.GetElapsedTime(start) < Deadline, $"Gateways {string.Join(", ", expected)} were expected, {string.Join(", ", ports)} found.");
            ports = [.. (await provider.GetGatewaysAsync()).Select(uri => uri.Port).Order()];
            await Task.Delay(10);
        }
    }

    // A silo that goes takes its activations with it: the runtime tries such a call elsewhere, or says so, and the caller tries again.
    private static async Task CallAsync(IClusterClient client)
    {
        for (var i = 0; i < 5; i++)
        {
            var grain = client.GetGrain<IVaultGrain>($"vault-{i}");
            for (var start = TimeProvider.System.GetTimestamp(); ;)
            {
                var error = await Record.ExceptionAsync(() => grain.GetAsync());
                if (error is null)
                    break;
                Assert.True(TimeProvider.System.GetElapsedTime(start) < Deadline, $"A call failed for {Deadline}: {error}");
            }
        }
    }
}
