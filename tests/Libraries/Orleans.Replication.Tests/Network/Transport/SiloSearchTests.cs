using System.Net;
using System.Net.Sockets;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging.Abstractions;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Messaging;
using Orleans.Replication.Groups.Access;
using Orleans.Replication.Groups.Messages;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Tests.Groups;
using Orleans.Replication.Tests.Providers.Storage;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Network.Transport;

/// <summary>Callers that have only a name and a token.</summary>
public sealed class SiloSearchTests(SiloSearchTests.OneSilo fixture) : IClassFixture<SiloSearchTests.OneSilo>
{
    private const string Admin = "the admin token of a test";
    private const string Access = "the access token of a test";
    private const string Previous = "the previous token of a test";

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Theory]
    [InlineData("localhost:4001", "localhost:4001")]
    [InlineData("10.0.0.1:4001", "10.0.0.1:4001")]
    [InlineData("[::1]:4001", "[::1]:4001")]
    [InlineData("/ip6/::1/tcp/4001", "[::1]:4001")]
    [InlineData("/dns4/silo1/tcp/4001", "silo1:4001")]
    public void A_seed_without_a_peer_id_is_a_name(string seed, string name) =>
        Assert.Equal(name, SiloSeeds.Show(Assert.Single(SiloSeeds.Parse([seed]).Names)));

    [Theory]
    [InlineData("")]
    [InlineData("localhost")]
    [InlineData("localhost:0")]
    [InlineData("localhost:70000")]
    [InlineData("http://localhost:4001")]
    [InlineData("/ip4/10.0.0.1")]
    public void An_invalid_seed_is_refused_with_the_valid_forms(string seed) =>
        Assert.Contains(SiloSeeds.Forms, Assert.Throws<FormatException>(() => SiloSeeds.Parse([seed])).Message, StringComparison.Ordinal);

    [Theory]
    [InlineData(Admin)]
    [InlineData(Access)]
    [InlineData(Previous)]
    public async Task A_silo_proves_the_token_that_the_caller_has(string token)
    {
        var result = await FindAsync(token, new DnsEndPoint("missing", fixture.Port), new DnsEndPoint("silos", fixture.Port));
        Assert.Equal((fixture.Silo.Replication.PeerId, true), (result.Silo?.Peer, result.Silo?.Serves));
    }

    [Fact]
    public async Task Each_address_is_named_with_its_problem()
    {
        var result = await FindAsync("another token of a test", new DnsEndPoint("missing", 1), new DnsEndPoint("silos", fixture.Port));
        Assert.Equal((null, true), (result.Silo, result.IsRefused));
        Assert.Contains("missing:1: The name cannot be resolved", result.Problem, StringComparison.Ordinal);
        Assert.Contains($"127.0.0.1:{fixture.Port}: The silo has another AdminToken", result.Problem, StringComparison.Ordinal);
        Assert.Contains($"127.0.0.2:{fixture.Port}: ", result.Problem, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("nothing")]
    [InlineData("the proof of the caller")]
    [InlineData("a proof for another connection")]
    public async Task A_peer_without_the_right_proof_is_not_trusted(string answer)
    {
        await using var mock = await MockSilo.StartAsync(call => new ProofReply
        {
            Serves = true,
            Token = answer switch
            {
                "nothing" => "",
                "the proof of the caller" => call.Proof,
                _ => RpcToken.Prove(Admin, fixture.Silo.Replication.PeerId, call.Peer),
            },
        });
        var alone = await FindAsync(Admin, mock.EndPoint);
        Assert.Null(alone.Silo);
        Assert.Contains("does not know the AdminToken", alone.Problem, StringComparison.Ordinal);
        var both = await FindAsync(Admin, mock.EndPoint, new IPEndPoint(IPAddress.Loopback, fixture.Port));
        Assert.Equal(fixture.Silo.Replication.PeerId, both.Silo?.Peer);
    }

    [Fact]
    public async Task The_text_of_an_unproven_peer_is_not_shown()
    {
        await using var mock = await MockSilo.StartAsync(_ => throw new RpcException(FailureKind.Unavailable, "some advice"));
        Assert.DoesNotContain("some advice", (await FindAsync(Admin, mock.EndPoint)).Problem, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_peer_that_cannot_prove_a_token_is_reported()
    {
        await using var earlier = new Libp2pHost(new Libp2pOptions { ListenAddresses = { Multiaddr.Parse("/ip4/127.0.0.1/tcp/0") } });
        await earlier.StartAsync(Cancelled);
        Assert.True(earlier.ListenAddresses[0].TryGetTcpEndPoint(out var endPoint));
        Assert.Contains("The peer does not authenticate with a token", (await FindAsync(Admin, endPoint)).Problem, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_client_calls_grains_with_a_name_and_the_token_in_its_configuration()
    {
        using var client = CreateClient(Access, builder => builder.UseRaftClustering($"localhost:{fixture.Port}"));
        await client.StartInTimeAsync();
        var vault = client.Services.GetRequiredService<IGrainFactory>().GetGrain<IVaultGrain>("vault");
        await vault.SetAsync(7);
        Assert.Equal(7, await vault.GetAsync());
        await client.StopInTimeAsync();
    }

    [Fact]
    public async Task Access_by_name_with_another_token_is_a_configuration_error()
    {
        await using var client = CreateAccess(fixture.Port, "another token of a test");
        var error = await Assert.ThrowsAsync<ReplicationConfigurationException>(() => ReadAsync(client.Services));
        Assert.Contains("The silo has another AccessToken", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_client_follows_its_name_to_a_silo_with_another_peer_id()
    {
        using var folder = new TestFolder();
        var port = FreePorts.Take(1)[0];
        await using var client = CreateAccess(port, Access);
        var gateways = client.Services.GetRequiredService<IGatewayListProvider>();
        var ports = new HashSet<int>();
        foreach (var name in (string[])["first", "second"])
        {
            await using var silo = await OneSilo.StartAsync(folder.Sub(name), port);
            await Wait.UntilAsync("the client has the new gateway", async () => ports.Add((await gateways.GetGateways())[0].Port));
            if (name == "first")
            {
                await ReadAsync(client.Services);
                continue;
            }

            // The request reaches the new silo, which has other data than the client has used so far.
            var error = await Assert.ThrowsAnyAsync<ReplicationException>(() => ReadAsync(client.Services));
            Assert.Contains($"{silo.Replication.PeerId}: Group 'default' of this silo was restored", error.Message, StringComparison.Ordinal);
        }
    }

    private static async Task ReadAsync(IServiceProvider client) => await client.GetRequiredService<AccessClient>()
        .ScanAsync(ReplicationGroups.Default, new ScanRequest { Table = AccessClient.ProbedTable }, Cancelled);

    private static Client CreateAccess(int port, string token) => new(CreateClient(token, builder => builder
        .UseRaftClustering()
        .AddRaftReplication(options => (options.Seeds, options.RequestTimeout) = ([$"localhost:{port}"], TimeSpan.FromSeconds(8)))));

    private static IHost CreateClient(string token, Action<IClientBuilder> configure) => TestHosts.Client(
        client => configure(client.Configure<ClusterOptions>(cluster => (cluster.ClusterId, cluster.ServiceId) = ("test", "test"))),
        ("Orleans:Replication:AccessToken", token));

    private static async Task<SearchResult> FindAsync(string token, params EndPoint[] names)
    {
        await using var transport = new Libp2pTransport(new Libp2pHost(new Libp2pOptions { IdentifyOnConnect = false }));
        await transport.StartClientAsync(Cancelled);
        var search = new SiloSearch(names, new RpcToken("AdminToken", token), TimeSpan.FromMinutes(1), TimeProvider.System)
        {
            LookUp = (name, _) => name.Host == "silos"
                ? Task.FromResult<IPAddress[]>([IPAddress.IPv6Loopback, IPAddress.Parse("127.0.0.2"), IPAddress.Loopback])
                : throw new SocketException((int)SocketError.HostNotFound),
        };
        return await search.FindAsync(transport, Cancelled);
    }

    /// <summary>A silo with both tokens, and without <c>ServeGateways</c>.</summary>
    public sealed class OneSilo : IAsyncLifetime
    {
        private readonly TestFolder _folder = new();

        internal int Port { get; } = FreePorts.Take(1)[0];

        internal TestSilo Silo { get; private set; } = null!;

        public async ValueTask InitializeAsync() => Silo = await StartAsync(_folder.Path, Port);

        public async ValueTask DisposeAsync()
        {
            await Silo.DisposeAsync();
            _folder.Dispose();
        }

        internal static async Task<TestSilo> StartAsync(string folder, int port)
        {
            var silo = TestSilo.Create(builder => builder.UseRaftClustering().AddRaftGrainStorageAsDefault().AddRaftReplication(options =>
            {
                (options.DataDirectory, options.ListenAddresses) = (folder, [$"/ip4/127.0.0.1/tcp/{port}"]);
                (options.AdminToken, options.AccessToken, options.PreviousAccessToken) = (Admin, Access, Previous);
            }));
            await silo.StartAsync(Cancelled);
            return silo;
        }
    }

    /// <summary>A client that is not started.</summary>
    private sealed class Client(IHost host) : IAsyncDisposable
    {
        public IServiceProvider Services => host.Services;

        public ValueTask DisposeAsync() => ((IAsyncDisposable)host).DisposeAsync();
    }

    /// <summary>A peer that answers every request for a proof with a function.</summary>
    private sealed class MockSilo(Func<RpcCall<ProofReply>, ProofReply> answer) : RpcService<ProofRequest, ProofReply>, IAsyncDisposable
    {
        private readonly TestGroup _notStarted = new(1);
        private readonly Libp2pHost _host = new(new Libp2pOptions { ListenAddresses = { Multiaddr.Parse("/ip4/127.0.0.1/tcp/0") } });
        private RpcHost? _rpc;

        public override RpcCallers Callers { get; } = new() { Everyone = true };

        public EndPoint EndPoint => _host.ListenAddresses[0].TryGetTcpEndPoint(out var endPoint) ? endPoint : throw new InvalidOperationException();

        public static async Task<MockSilo> StartAsync(Func<RpcCall<ProofReply>, ProofReply> answer)
        {
            var mock = new MockSilo(answer);
            mock._rpc = new RpcHost(
                [mock], mock._notStarted.Members[0], _ => false, new Libp2pTransport(mock._host), TimeProvider.System, NullLogger.Instance);
            await mock._host.StartAsync(Cancelled);
            return mock;
        }

        public override ValueTask<ProofReply?> AnswerAsync(RpcCall<ProofReply> call, ProofRequest request, CancellationToken cancellationToken) =>
            new(answer(call));

        public async ValueTask DisposeAsync()
        {
            await _host.DisposeAsync();
            _rpc?.Dispose();
            await _notStarted.DisposeAsync();
        }
    }
}
