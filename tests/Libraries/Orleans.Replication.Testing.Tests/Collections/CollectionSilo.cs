using Orleans.TestingHost;

namespace Orleans.Replication.Testing.Tests.Collections;

/// <summary>One silo with a shard set, and a client without replicas.</summary>
[CollectionDefinition(nameof(CollectionSilo))]
public sealed class CollectionSilo : IAsyncLifetime, ICollectionFixture<CollectionSilo>
{
    public const string Shards = "parts";

    private readonly InProcessTestCluster _cluster = new InProcessTestClusterBuilder(1)
        .AddRaftReplication(options => options.Shards[Shards] = new() { Count = 2, Replicas = 1 })
        .ConfigureClient(client => client.AddRaftReplication())
        .Build();

    public IServiceProvider Services => _cluster.GetSiloServiceProvider();

    public IClusterClient Client => _cluster.Client;

    public static async Task UntilAsync(Func<Task<bool>> condition)
    {
        using var patience = new CancellationTokenSource(TimeSpan.FromMinutes(2));
        while (!await condition())
            await Task.Delay(10, patience.Token);
    }

    public async ValueTask InitializeAsync() => await _cluster.DeployAsync();

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();
}
