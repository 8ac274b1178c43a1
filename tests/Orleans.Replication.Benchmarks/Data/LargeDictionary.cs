using System.Net;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Configuration;
using Orleans.Replication.Benchmarks.Silos;

namespace Orleans.Replication.Benchmarks.Data;

/// <summary>Replaces a dictionary with its export, in a cluster of its own. Each value has 100 random bytes.</summary>
internal static class LargeDictionary
{
    private const string AccessToken = "access-token-of-the-measurement";

    /// <exception cref="InvalidOperationException">The dictionary does not have the exported items afterwards.</exception>
    public static async Task<DataStep> ReplaceAsync(string folder, int count, CancellationToken cancellationToken)
    {
        await using var cluster = new DataCluster(folder, $"AccessToken={AccessToken}");
        await cluster.StartAsync(cancellationToken);
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.UseOrleansClient(client => client
            .Configure<ClusterOptions>(options => options.ClusterId = options.ServiceId = BenchSilo.Cluster)
            .UseStaticClustering(new IPEndPoint(IPAddress.Loopback, cluster.Plan[0].GatewayPort))
            .AddRaftReplication(options => (options.Seeds, options.AccessToken) = ([.. cluster.Plan[0].Servers], AccessToken)));
        using var host = builder.Build();
        await host.StartAsync(cancellationToken);
        var items = host.Services.GetRequiredService<IReplicationGroup>()
            .GetDictionary(new DictionaryReference<int, byte[]>(GrainId.Create("shelf", "large"), "items"));
        var random = new Random(1);
        foreach (var keys in Enumerable.Range(0, count).Chunk(1000))
            await items.SetManyAsync(keys.Select(key => KeyValuePair.Create(key, NextValue())), cancellationToken: cancellationToken);
        var file = Path.Combine(folder, "dictionary.jsonl");
        await cluster.RunToolAsync(["export", file], null, cancellationToken);
        await items.SetAsync(-1, [], cancellationToken: cancellationToken);

        var step = await cluster.MeasureAsync(
            $"replace {count:N0} items", count, () => cluster.RunToolAsync(["import", file, "--overwrite"], null, cancellationToken));

        random = new Random(1);
        var equal = await items.EnumerateAsync(cancellationToken: cancellationToken)
            .CountAsync(item => item.Value.SequenceEqual(NextValue()), cancellationToken);
        await host.StopAsync(cancellationToken);
        return equal == count ? step : throw new InvalidOperationException($"The dictionary has {equal} of its {count} items.");

        byte[] NextValue()
        {
            var value = new byte[100];
            random.NextBytes(value);
            return value;
        }
    }
}
