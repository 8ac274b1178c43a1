using System.Net;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Configuration;
using Orleans.Replication.Benchmarks.Load;
using Orleans.Replication.Benchmarks.Silos;
using Orleans.Runtime.Placement;

namespace Orleans.Replication.Benchmarks.Storage;

/// <summary>Three silos as processes and a client of them in this one.</summary>
internal sealed class SiloCluster : IAsyncDisposable
{
    private readonly List<SiloProcess> _silos;
    private readonly Func<IEnumerable<int>> _database;
    private readonly IHost _client;

    private SiloCluster(List<SiloProcess> silos, IReadOnlyList<BenchSilo> plan, Func<IEnumerable<int>> database)
    {
        _silos = silos;
        _database = database;
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.UseOrleansClient(client =>
        {
            client.UseStaticClustering([.. plan.Select(silo => new IPEndPoint(IPAddress.Loopback, silo.GatewayPort))])
                .Configure<ClusterOptions>(options => (options.ClusterId, options.ServiceId) = (BenchSilo.Cluster, BenchSilo.Cluster));

            // The gateways of the other clustering providers prove no token.
            if (plan[0].Store is not (SiloStore.Redis or SiloStore.PostgreSql))
                client.UseGatewayToken(BenchSilo.GatewayToken);
        });
        _client = builder.Build();
    }

    public IGrainFactory Grains => _client.Services.GetRequiredService<IGrainFactory>();

    /// <summary>The processes of the silos and of their database.</summary>
    public IReadOnlyList<int> ProcessIds => [.. _silos.Select(silo => silo.Id), .. _database()];

    /// <summary>Starts the silos and connects the client.</summary>
    /// <param name="silos">The silos.</param>
    /// <param name="environment">Environment variables of the silos.</param>
    /// <param name="database">Returns the processes of their database.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    public static async Task<SiloCluster> StartAsync(
        IReadOnlyList<BenchSilo> silos, IReadOnlyDictionary<string, string> environment, Func<IEnumerable<int>> database, CancellationToken cancellationToken)
    {
        var cluster = new SiloCluster([.. silos.Select(silo => SiloProcess.Start(silo, environment))], silos, database);
        try
        {
            await Task.WhenAll(cluster._silos.Select(silo => silo.WaitUntilStartedAsync(cancellationToken)));
            await cluster._client.StartAsync(cancellationToken);
            return cluster;
        }
        catch
        {
            await cluster.DisposeAsync();
            throw;
        }
    }

    /// <summary>The cluster under load through one kind of grain.</summary>
    /// <param name="call">The call to measure; null to replace the value.</param>
    /// <param name="firstKey">The key of the first grain.</param>
    public ILoadTarget Target<TGrain>(string name, int keys, Func<TGrain, byte[], Task>? call = null, int firstKey = 0)
        where TGrain : IValueGrain
    {
        TGrain[] grains = [.. Enumerable.Range(firstKey, keys).Select(key => Grains.GetGrain<TGrain>(key))];
        return new GrainTarget(name, this, call is null ? (key, value) => grains[key].Put(value) : (key, value) => call(grains[key], value));
    }

    /// <summary>The cluster under load through any grains.</summary>
    /// <param name="call">Receives a key of the load.</param>
    public ILoadTarget Target(string name, Func<IGrainFactory, int, Task> call)
    {
        var grains = Grains;
        return new GrainTarget(name, this, (key, _) => call(grains, key));
    }

    /// <summary>
    /// Activates an equal share of the <see cref="IStoredGrain"/>s on each silo. Orleans places grains by load, and a grain on
    /// the leader's silo needs fewer messages. So two clusters would otherwise differ in all rounds.
    /// </summary>
    public async Task SpreadAsync(int keys, CancellationToken cancellationToken)
    {
        SiloAddress[] hosts = [];
        await Eventually.PollAsync(HaveAllJoinedAsync, "all silos to be active", cancellationToken);
        await Parallel.ForAsync(0, keys, cancellationToken, async (key, _) =>
        {
            RequestContext.Set(IPlacementDirector.PlacementHintKey, hosts[key % hosts.Length]);
            await Grains.GetGrain<IStoredGrain>(key).Load();
        });

        async Task<bool> HaveAllJoinedAsync(CancellationToken token)
        {
            hosts = [.. (await Grains.GetGrain<IManagementGrain>(0).GetHosts(onlyActive: true, token)).Keys];
            return hosts.Length == _silos.Count;
        }
    }

    /// <summary>Returns the sum for all silos.</summary>
    public async ValueTask<RuntimeCounters?> ReadCountersAsync(CancellationToken cancellationToken)
    {
        var sum = default(RuntimeCounters);
        foreach (var silo in _silos)
            sum += await silo.ReadCountersAsync(cancellationToken);
        return sum;
    }

    public async ValueTask DisposeAsync()
    {
        await _client.StopAsync();
        _client.Dispose();
        foreach (var silo in _silos)
            await silo.DisposeAsync();
    }

    private sealed class GrainTarget(string name, SiloCluster cluster, Func<int, byte[], Task> call) : ILoadTarget
    {
        public string Name => name;

        public IReadOnlyList<int> ProcessIds => cluster.ProcessIds;

        public Task PrepareAsync(int callers, CancellationToken cancellationToken) => Task.CompletedTask;

        public ValueTask PutAsync(int lane, int key, byte[] value, CancellationToken cancellationToken) => new(call(key, value));

        public ValueTask<RuntimeCounters?> ReadCountersAsync(CancellationToken cancellationToken) =>
            cluster.ReadCountersAsync(cancellationToken);
    }
}
