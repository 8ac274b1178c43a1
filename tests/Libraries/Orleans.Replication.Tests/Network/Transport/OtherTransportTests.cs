using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Cluster.Joining;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Raft;
using Orleans.Replication.Tests.Grains;
using Orleans.Replication.Tests.Providers.Clustering;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;
using Orleans.Runtime.Placement;

namespace Orleans.Replication.Tests.Network.Transport;

/// <summary>Real silos over another transport than the libp2p host of this package.</summary>
public sealed class OtherTransportTests : IDisposable
{
    private const string Token = "what those share who may join";

    private readonly TestFolder _folder = new();
    private readonly string[] _addresses = [.. FreePorts.Take(4).Select(port => $"/ip4/127.0.0.1/tcp/{port}/p2p/{NewPeerId()}")];
    private readonly StateReference<Basket> _basket = new(GrainId.Create("transport", "1"), "basket");

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    public void Dispose() => _folder.Dispose();

    [Fact]
    [Trait("Takes", "long")]
    public async Task Silos_write_read_restart_join_and_call_grains()
    {
        var silos = Enumerable.Range(0, 3).Select(i => Create(i, options => options.Peers = _addresses[..3])).ToList();
        await Task.WhenAll(silos.Select(silo => silo.StartAsync()));
        Assert.Equal(1, await StateOn(silos[0]).ApplyAsync(new Add(1), Cancelled));
        foreach (var silo in silos)
            Assert.Equal(1, (await StateOn(silo).ReadAsync(cancellationToken: Cancelled)).Total);

        await silos[2].DisposeAsync();
        Assert.Equal(2, await StateOn(silos[1]).ApplyAsync(new Add(1), Cancelled));
        silos[2] = Create(2, options => options.Peers = _addresses[..3]);
        await silos[2].StartAsync();
        Assert.Equal(2, (await StateOn(silos[2]).ReadAsync(cancellationToken: Cancelled)).Total);

        silos.Add(Create(3, options => options.JoinAddresses = _addresses[..1]));
        await silos[3].StartAsync();
        await Wait.UntilAsync("it is a member", () => Task.FromResult(silos[3].Group.GetStatus() is { Role: RaftRole.Learner, Members.Count: 4 }));
        Assert.Equal(3, await StateOn(silos[3]).ApplyAsync(new Add(1), Cancelled));

        await Wait.UntilAsync("the others place grains on it", async () =>
        {
            RequestContext.Set(IPlacementDirector.PlacementHintKey, silos[3].Address);
            return await silos[0].Grains.GetGrain<IPlaceGrain>($"{Guid.NewGuid()}").WhereAsync() == silos[3].Address.ToParsableString();
        });

        Assert.All(silos, silo => Assert.IsType<TcpTransport>(silo.Services.GetRequiredService<ISiloTransport>()));
        Assert.Empty(Directory.EnumerateFiles(_folder.Path, "identity.key", SearchOption.AllDirectories));
        foreach (var silo in silos)
            await silo.DisposeAsync();
    }

    [Fact]
    public async Task Unauthenticated_peers_cannot_use_the_protocols_of_members_and_do_not_stay_connected()
    {
        await using var silo = Create(0, options => options.Peers = _addresses[..1]);
        await silo.StartAsync();
        var (peer, strangers) = (silo.Replication.PeerId, new List<TcpTransport>());
        for (var i = 0; i <= ConnectionPolicy.MaxUnauthenticated; i++)
        {
            strangers.Add(new TcpTransport($"/ip4/127.0.0.1/tcp/0/p2p/{NewPeerId()}"));
            strangers[i].KeepConnected(peer, _addresses[..1]);
            strangers[i].StopKeepingConnected(peer); // It does not connect again.
            await Wait.UntilAsync("it is connected", () => Task.FromResult(strangers[i].IsConnected(peer)));
        }

        await Wait.UntilAsync("the first one is disconnected", () => Task.FromResult(!strangers[0].IsConnected(peer)));
        Assert.True(strangers[^1].IsConnected(peer));
        await using var join = await strangers[^1].ConnectAsync(peer, RpcExchange<JoinReply>.Protocol, Cancelled);
        foreach (var protocol in (string[])[MemberProtocols.Raft, MemberProtocols.Group, RpcExchange<AdminResponse>.Protocol])
            await Assert.ThrowsAsync<IOException>(async () => await strangers[^1].ConnectAsync(peer, protocol, Cancelled));
        foreach (var stranger in strangers)
            await stranger.DisposeAsync();
    }

    [Fact]
    public async Task A_transport_without_discovery_refuses_the_option()
    {
        await using var silo = Create(0, options => (options.Discovery, options.ClusterSecret) = (["localhost:4001"], "what silos share"));

        var error = await Assert.ThrowsAsync<ReplicationConfigurationException>(() => silo.StartAsync());

        Assert.Equal("TcpTransport does not support RaftReplicationOptions.Discovery. Use Peers.", error.Message);
    }

    private TestSilo Create(int silo, Action<RaftReplicationOptions> configure) => TestSilo.Create(builder =>
    {
        builder.Services.AddSingleton<ISiloTransport>(new TcpTransport(_addresses[silo]));
        builder.UseRaftClustering().UseLibp2pTransport().AddRaftReplication(options =>
        {
            (options.DataDirectory, options.JoinToken, options.AutoAdmit) = (_folder.Sub($"silo{silo}"), Token, true);
            configure(options);
        });
    });

    private IReplicatedState<Basket> StateOn(TestSilo silo) => silo.Services.GetRequiredService<IReplicationGroup>().GetState(_basket);

    private static string NewPeerId()
    {
        using var identity = PeerIdentity.Generate();
        return identity.PeerId.ToString();
    }
}
