using System.Net.NetworkInformation;
using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Placement;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Providers.Clustering.Connections;
using Orleans.Replication.Providers.Clustering.Gateways;
using Orleans.Replication.Tests.Providers.Storage;
using Orleans.Runtime;
using Orleans.Runtime.Placement;

namespace Orleans.Replication.Tests.Providers.Clustering;

/// <summary>Silos and clients whose Orleans connections use libp2p.</summary>
public sealed class Libp2pTransportTests(Libp2pSilos silos) : IClassFixture<Libp2pSilos>
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(60);

    [Fact]
    public async Task Silos_and_a_client_call_grains_without_the_ports_of_Orleans()
    {
        var cluster = silos.Cluster;
        var client = await cluster.ConnectClientAsync(client => client.UseLibp2pTransport(options => (options.Seeds, options.AccessToken) = ([cluster.Peer(0)], Libp2pSilos.Token)));
        for (var i = 0; i < 3; i++)
            await cluster.WaitUntilAllSeeAsync(cluster.Address(i), SiloStatus.Active);

        foreach (var caller in (IGrainFactory[])[cluster.Grains(0), cluster.Grains(1), cluster.Grains(2), client])
        {
            for (var i = 0; i < 3; i++)
                Assert.Equal(cluster.Address(i).ToParsableString(), await GrainOn(cluster.Address(i), caller).WhereAsync());
        }

        var ports = IPGlobalProperties.GetIPGlobalProperties().GetActiveTcpListeners().Select(listener => listener.Port).ToHashSet();
        Assert.DoesNotContain(Enumerable.Range(0, 3), i => ports.Contains(cluster.GatewayPort(i)) || ports.Contains(cluster.Address(i).Endpoint.Port));
    }

    [Theory]
    [InlineData(typeof(IConnectionFactory), false)]
    [InlineData(typeof(IConnectionListenerFactory), false)]
    [InlineData(typeof(IConnectionFactory), true)]
    public void Without_a_factory_to_replace_the_process_does_not_start_unencrypted(Type factory, bool isClient)
    {
        var services = new ServiceCollection();

        var error = Assert.Throws<ReplicationConfigurationException>(() => isClient
            ? services.AddOrleansClient(client => client.ConfigureServices(Remove).UseLibp2pTransport())
            : services.AddOrleans(silo => silo.ConfigureServices(Remove).UseLibp2pTransport()));

        Assert.Contains(factory.Name, error.Message, StringComparison.Ordinal);

        void Remove(IServiceCollection all) => all.Where(one => one.ServiceType == factory).ToList().ForEach(one => all.Remove(one));
    }

    [Fact]
    public async Task A_message_may_be_larger_than_the_window_of_an_ordinary_stream()
    {
        var protocol = new ProtocolId("/test/message");
        var message = new byte[new YamuxOptions().MaxWindowBytes + 1_000_000];
        var options = HostSettings.Create(new RaftReplicationOptions { OrleansMessageBytes = message.Length });
        options.ListenAddresses.Add(Multiaddr.Parse("/ip4/127.0.0.1/tcp/0"));
        await using var silo = new Libp2pHost(options);
        await using var other = new Libp2pHost(new Libp2pOptions());
        var received = new TaskCompletionSource<long>();
        silo.SetStreamHandler(protocol, async (stream, cancellationToken) =>
        {
            // Orleans does not consume a part of a message.
            var read = await stream.Input.ReadAtLeastAsync(message.Length, cancellationToken);
            received.SetResult(read.Buffer.Length);
        });
        await silo.StartAsync();
        await other.StartAsync();
        var connection = await other.ConnectAsync(silo.ListenAddresses[0].WithPeerId(silo.PeerId));

        await using var stream = await other.NewStreamAsync(connection.RemotePeer, protocol);
        await stream.Output.WriteAsync(message).AsTask().WaitAsync(Deadline);

        Assert.Equal(message.Length, await received.Task.WaitAsync(Deadline));
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_silo_can_restart_and_keeps_its_address()
    {
        var cluster = silos.Cluster;
        var before = cluster.Address(2);
        await cluster.StopAsync(2);
        await cluster.WaitUntilAllSeeAsync(before, SiloStatus.Dead);
        await cluster.Grains(0).GetGrain<IVaultGrain>("1").SetAsync(1);

        await cluster.StartAsync(2);

        var after = cluster.Address(2);
        Assert.Equal(before.Endpoint, after.Endpoint);
        await cluster.WaitUntilAllSeeAsync(after, SiloStatus.Active);
        Assert.Equal(after.ToParsableString(), await GrainOn(after, cluster.Grains(0)).WhereAsync().WaitAsync(Deadline));
        Assert.Equal(1, await cluster.Grains(2).GetGrain<IVaultGrain>("1").GetAsync());
    }

    [Fact]
    public async Task Silos_must_be_members_and_clients_need_the_token()
    {
        var cluster = silos.Cluster;
        await using var stranger = new Libp2pTransport(new Libp2pHost(new Libp2pOptions()));
        var silo = cluster.Services(0).GetRequiredService<IReplicationHost>().PeerId;
        await stranger.PrepareAsync(silo, [cluster.Peer(0)], default);
        var options = new ClusterOptions();

        var asSilo = await Assert.ThrowsAnyAsync<IOException>(() => OrleansStream.OpenAsync<SiloReply>(stranger, silo,
            new("", Libp2pSilos.Token), options, default).AsTask().WaitAsync(Deadline));
        var asClient = await Assert.ThrowsAnyAsync<IOException>(() => OrleansStream.OpenAsync<ClientReply>(stranger, silo,
            new("", "another token"), options, default).AsTask().WaitAsync(Deadline));
        await using var welcome = await OrleansStream.OpenAsync<ClientReply>(stranger, silo, new("", Libp2pSilos.Token), options,
            default).AsTask().WaitAsync(Deadline);

        Assert.Contains("does not accept", asSilo.Message, StringComparison.Ordinal);
        Assert.Contains("AccessToken differs", asClient.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_error_for_a_client_without_libp2p_contains_the_missing_call()
    {
        var gateways = new RaftGatewayListProvider(
            Options.Create(new RaftGatewayListOptions { Seeds = [silos.Cluster.Peer(0)] }),
            Options.Create(new ClusterOptions()),
            Options.Create(new GatewayOptions()),
            TimeProvider.System,
            NullLoggerFactory.Instance);

        var error = await Assert.ThrowsAsync<SiloUnavailableException>(() => gateways.GetGatewaysAsync().WaitAsync(Deadline));

        Assert.Contains("Call UseLibp2pTransport() on the client", error.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    [Trait("Takes", "long")]
    public async Task A_silo_with_another_transport_than_the_others_does_not_start(bool othersUseLibp2p)
    {
        var usesLibp2p = othersUseLibp2p;
        await using var cluster = await SiloCluster.CreateAsync(3, silo =>
        {
            if (usesLibp2p)
                silo.UseLibp2pTransport();
        });
        await cluster.StopAsync(2);
        usesLibp2p = !othersUseLibp2p;

        var error = await Assert.ThrowsAsync<ReplicationConfigurationException>(() => cluster.StartAsync(2));

        Assert.Contains("Call UseLibp2pTransport() on every silo of the cluster, or on none.", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Orleans_can_write_and_read_the_address_of_a_peer()
    {
        using var identity = PeerIdentity.Generate();
        var silo = SiloAddress.New(PeerAddress.Of(identity.PeerId.ToString()), 11111, 7);

        Assert.True(PeerAddress.IsPeer(silo.Endpoint.Address));
        Assert.Equal(silo, SiloAddress.FromParsableString(silo.ToParsableString()));
        Assert.Equal(silo.Endpoint, silo.ToGatewayUri().ToGatewayAddress()!.Endpoint);
        Assert.Equal(PeerAddress.Of(identity.PeerId.ToString()), PeerAddress.Of(identity.PeerId.ToString()));
    }

    /// <summary>A new grain on a silo.</summary>
    private static IPlaceGrain GrainOn(SiloAddress silo, IGrainFactory caller)
    {
        RequestContext.Set(IPlacementDirector.PlacementHintKey, silo);
        return caller.GetGrain<IPlaceGrain>($"{Guid.NewGuid()}");
    }
}

/// <summary>Three silos that use libp2p for Orleans' connections. Tests may restart them.</summary>
public sealed class Libp2pSilos : IAsyncLifetime
{
    /// <summary>The access token.</summary>
    public const string Token = "a token of the clients";

    private SiloCluster? _cluster;

    internal SiloCluster Cluster => _cluster!;

    /// <inheritdoc/>
    public async ValueTask InitializeAsync() => _cluster = await SiloCluster.CreateAsync(3, silo => silo
        .AddRaftReplication(options => options.AccessToken = Token)
        .UseRaftClustering(options => options.ServeGateways = true)
        .UseLibp2pTransport());

    /// <inheritdoc/>
    public ValueTask DisposeAsync() => _cluster!.DisposeAsync();
}

/// <summary>A grain that reports where it is.</summary>
public interface IPlaceGrain : IGrainWithStringKey
{
    /// <summary>Returns the address of the grain's silo.</summary>
    Task<string> WhereAsync();
}

/// <inheritdoc cref="IPlaceGrain"/>
[RandomPlacement]
public sealed class PlaceGrain(ILocalSiloDetails silo) : Grain, IPlaceGrain
{
    /// <inheritdoc/>
    public Task<string> WhereAsync() => Task.FromResult(silo.SiloAddress.ToParsableString());
}
