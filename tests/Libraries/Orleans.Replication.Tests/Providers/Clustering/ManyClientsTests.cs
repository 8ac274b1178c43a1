using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Tests.Providers.Storage;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Providers.Clustering;

[CollectionDefinition(nameof(ManyClientsTests), DisableParallelization = true)] // The clients need all processors, and much memory.
public sealed class ManyClientsCollection;

/// <summary>Far more clients with default settings than a silo accepts libp2p connections.</summary>
[Collection(nameof(ManyClientsTests))]
[Trait("Takes", "long")]
public sealed class ManyClientsTests
{
    private const int Clients = 500;
    private const int Refreshes = 10;
    private const string Token = "the-gateway-token-of-many-clients";

    [Fact]
    public async Task Five_hundred_clients_refresh_without_handshakes_and_follow_a_silo_to_a_new_address()
    {
        await using var cluster = await SiloCluster.CreateSteadyAsync(3, Configure);
        var clients = new Client?[Clients];
        var some = new ParallelOptions { MaxDegreeOfParallelism = 4, CancellationToken = TestContext.Current.CancellationToken };
        try
        {
            await Parallel.ForAsync(0, Clients, some, async (i, cancellationToken) =>
            {
                var client = new Client(cluster.Peer(i % cluster.Count));
                clients[i] = client;
                await client.Host.StartInTimeAsync(cancellationToken);
            });
            var started = clients.OfType<Client>().ToList();
            await WaitForGatewaysAsync(started, 3);
            await AssertFewHandshakesAsync(started);

            await cluster.StopAsync(0);
            await WaitForGatewaysAsync(started, 2);
            cluster.Move(0);
            await cluster.StartAsync(0);

            // No client has made a call yet, so each has connected by itself.
            await WaitForGatewaysAsync(started, 3);
            await AssertFewHandshakesAsync(started);
            await Parallel.ForAsync(0, Clients, some, async (i, _) => await started[i].Vault(i).SetAsync(i));
            for (var i = 0; i < Clients; i++)
                Assert.Equal(i, await started[^(i + 1)].Vault(i).GetAsync());
        }
        finally
        {
            await Task.WhenAll(clients.OfType<Client>().Select(client => client.DisposeAsync().AsTask()));
        }
    }

    private static void Configure(ISiloBuilder silo) => silo
        .UseRaftGrainDirectoryAsDefault()
        .Configure<RaftReplicationOptions>(options => options.GatewayToken = Token);

    private static Task WaitForGatewaysAsync(List<Client> clients, int count) => Wait.UntilAsync(
        $"each client is connected to {count} gateways", () => Task.FromResult(clients.TrueForAll(client => client.Gateways == count)));

    /// <summary>A client makes one handshake in a minute, which can fall into this time.</summary>
    private static async Task AssertFewHandshakesAsync(List<Client> clients)
    {
        var handshakes = clients.Sum(client => client.Handshakes);
        var before = clients.ConvertAll(client => client.Refreshes);
        await Wait.UntilAsync(
            $"each client has refreshed its list {Refreshes} times through a gateway",
            () => Task.FromResult(clients.Index().All(client => client.Item.Refreshes >= before[client.Index] + Refreshes)));
        Assert.InRange(clients.Sum(client => client.Handshakes) - handshakes, 0, Clients);
    }

    private sealed class Client : IAsyncDisposable
    {
        private int _gateways;
        private int _handshakes;
        private int _refreshes;

        public Client(string seed)
        {
            var builder = Microsoft.Extensions.Hosting.Host.CreateEmptyApplicationBuilder(null);
            builder.Configuration["Orleans:Replication:GatewayToken"] = Token;
            builder.UseOrleansClient(client => client
                .UseRaftClustering(seed)
                .AddGatewayCountChangedHandler((_, change) =>
                    Interlocked.Add(ref _gateways, change.NumberOfConnectedGateways - change.PreviousNumberOfConnectedGateways))
                .AddOutgoingGrainCallFilter(CountRefreshAsync));
            builder.Services.AddSingleton<ClientTransportFactory>((connect, silence, bytes, loggers) =>
            {
                Interlocked.Increment(ref _handshakes);
                return Libp2pTransport.CreateClient(connect, silence, bytes, loggers);
            });
            Host = builder.Build();
        }

        public IHost Host { get; }

        public int Gateways => Volatile.Read(ref _gateways);

        public int Handshakes => Volatile.Read(ref _handshakes);

        public int Refreshes => Volatile.Read(ref _refreshes);

        public IVaultGrain Vault(int number) => Host.Services.GetRequiredService<IClusterClient>().GetGrain<IVaultGrain>($"vault-{number}");

        public async ValueTask DisposeAsync()
        {
            await Host.StopInTimeAsync();
            await Host.DisposeInTimeAsync();
        }

        private async Task CountRefreshAsync(IOutgoingGrainCallContext call)
        {
            await call.Invoke();
            if (call.InterfaceName.EndsWith("IGatewayListSource", StringComparison.Ordinal))
                Interlocked.Increment(ref _refreshes);
        }
    }
}
