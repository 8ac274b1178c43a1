using Microsoft.Extensions.DependencyInjection;
using Orleans.Hosting;
using Orleans.Replication.Benchmarks.Storage;
using Orleans.Serialization;
using Orleans.Storage;
using StackExchange.Redis;

namespace Orleans.Replication.Benchmarks.Hot;

/// <summary>Grain storage on Redis for silos that also have a Raft group. So all sides share one warm-up.</summary>
internal static class RivalStores
{
    public const string Alone = "redis";
    public const string Replicated = "redis3";

    public static readonly string[] Names = [Alone, Replicated];

    /// <summary>Returns the name of the environment variable with a store's connection string.</summary>
    public static string VariableOf(string store) => $"BENCH_STORE_{store}";

    /// <summary>Adds each store whose variable is set.</summary>
    public static void AddTo(ISiloBuilder silo)
    {
        foreach (var store in Names)
        {
            if (Environment.GetEnvironmentVariable(VariableOf(store)) is { } server)
                Add(silo, store, ConfigurationOptions.Parse(server));
        }
    }

    private static void Add(ISiloBuilder silo, string store, ConfigurationOptions redis)
    {
        silo.Services.AddKeyedSingleton(store, (_, _) => new ReplicaBarrier(redis));
        silo.AddRedisGrainStorage(store, builder => builder.Configure<Serializer>((options, serializer) =>
        {
            options.ConfigurationOptions = redis;
            options.GrainStorageSerializer = new OrleansGrainStorageSerializer(serializer);
        }));
    }
}
