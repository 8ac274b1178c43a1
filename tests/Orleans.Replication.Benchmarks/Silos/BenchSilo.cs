using System.Net;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Nemesis.Processes;
using Orleans.Serialization;
using Orleans.Storage;
using StackExchange.Redis;

namespace Orleans.Replication.Benchmarks.Silos;

/// <summary>Where the silos of a measurement keep grain states and their membership table.</summary>
internal enum SiloStore
{
    /// <summary>In their own Raft group.</summary>
    Raft,

    /// <summary>In Redis.</summary>
    Redis,

    /// <summary>In PostgreSQL.</summary>
    PostgreSql,
}

/// <summary>One of the silos of a measurement, on loopback, with a folder of its own. Everything that is not named here has its defaults.</summary>
/// <param name="Folder">Its data.</param>
/// <param name="SiloPort">The port for other silos.</param>
/// <param name="GatewayPort">The port for clients.</param>
/// <param name="Store">Where it keeps grain states and the membership table.</param>
/// <param name="Servers">The addresses of all members of the Raft group, or the connection string of the database.</param>
internal sealed record BenchSilo(string Folder, int SiloPort, int GatewayPort, SiloStore Store, IReadOnlyList<string> Servers)
{
    /// <summary>The cluster id of all measurements. Each has its own ports and its own store.</summary>
    public const string Cluster = "bench";

    /// <summary>The token of the clients. Silos with another clustering ignore it.</summary>
    public const string GatewayToken = "gateway-token-of-the-measurement";

    /// <summary>The name of the shard set, and of the grain storage that uses it.</summary>
    public const string ShardSet = "bench";

    /// <summary>The name of a further grain storage of Raft and Redis, with Orleans' binary serializer.</summary>
    public const string BinaryStorage = "binary";

    /// <summary>The name of a grain directory in Redis, on the silos that keep their states there.</summary>
    public const string RedisDirectory = "redis";

    /// <summary>The number of shards that the silos have besides the group <c>default</c>.</summary>
    public int Shards { get; init; }

    /// <summary>Further options of the replication, as <c>NAME=VALUE</c>.</summary>
    public IReadOnlyList<string> Settings { get; init; } = [];

    /// <summary>True to use the Raft directory for all grains.</summary>
    public bool HasRaftDirectory { get; init; }

    /// <summary>Another build of this program that runs the silo; null for this one.</summary>
    public string? Program { get; init; }

    /// <summary>The ports of all members of the Raft group; empty with a database.</summary>
    public IEnumerable<int> RaftPorts => Store == SiloStore.Raft ? Servers.Select(address => address.Split('/')[4]).Select(int.Parse) : [];

    /// <summary>Plans silos of one cluster, with empty folders below one.</summary>
    /// <param name="folder">The folder above theirs.</param>
    /// <param name="count">The number of silos.</param>
    /// <param name="store">Where they keep grain states and the membership table.</param>
    /// <param name="database">The connection string of the database; null for Raft.</param>
    public static IReadOnlyList<BenchSilo> Plan(string folder, int count, SiloStore store = SiloStore.Raft, string? database = null)
    {
        var ports = FreePorts.Take(3 * count);
        var folders = Enumerable.Range(0, count).Select(i => Directory.CreateDirectory(Path.Combine(folder, $"silo{i}")).FullName).ToArray();
        var servers = database is not null ? [database] : folders.Select((path, i) => Address(path, ports[(2 * count) + i])).ToArray();
        return [.. folders.Select((path, i) => new BenchSilo(path, ports[i], ports[count + i], store, servers))];
    }

    /// <summary>The silo, not started yet.</summary>
    /// <param name="configure">Adds more to it.</param>
    public IHost Build(Action<ISiloBuilder>? configure = null)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Configuration.AddCommandLine([.. Settings.Select(setting => $"Orleans:Replication:{setting}")]);
        builder.Logging.SetMinimumLevel(LogLevel.Error).AddSimpleConsole();
        builder.UseOrleans(silo =>
        {
            silo.Configure<ClusterOptions>(cluster => (cluster.ClusterId, cluster.ServiceId) = (Cluster, Cluster));
            silo.ConfigureEndpoints(IPAddress.Loopback, SiloPort, GatewayPort);
            AddStore(silo);
            configure?.Invoke(silo);
        });
        return builder.Build();
    }

    private void AddStore(ISiloBuilder silo)
    {
        switch (Store)
        {
            case SiloStore.Redis:
                var redis = ConfigurationOptions.Parse(Servers[0]);
                silo.UseRedisClustering(options => options.ConfigurationOptions = redis);
                silo.AddRedisGrainDirectory(RedisDirectory, options => options.ConfigurationOptions = redis);
                var connection = new Lazy<IConnectionMultiplexer>(() => ConnectionMultiplexer.Connect(redis));
                silo.Services.AddSingleton(_ => new Storage.ReplicaBarrier(redis));
                silo.AddRedisGrainStorageAsDefault(options =>
                    (options.ConfigurationOptions, options.CreateMultiplexer) = (redis, _ => Task.FromResult((connection.Value, true))));
                silo.AddRedisGrainStorage(BinaryStorage, builder => builder.Configure<Serializer>((options, serializer) =>
                {
                    (options.ConfigurationOptions, options.CreateMultiplexer) =
                        (redis, _ => Task.FromResult((connection.Value, true)));
                    options.GrainStorageSerializer = new OrleansGrainStorageSerializer(serializer);
                }));
                break;
            case SiloStore.PostgreSql:
                silo.UseAdoNetClustering(options => (options.Invariant, options.ConnectionString) = ("Npgsql", Servers[0]));
                silo.AddAdoNetGrainStorageAsDefault(options => (options.Invariant, options.ConnectionString) = ("Npgsql", Servers[0]));
                break;
            default:
                silo.UseRaftClustering().AddRaftGrainStorageAsDefault().AddRaftReplication(options =>
                {
                    options.DataDirectory = Folder;
                    options.RequireExistingCluster = false;
                    options.GatewayToken = GatewayToken;
                    foreach (var peer in Servers)
                        options.Peers.Add(peer);
                    if (Shards > 0)
                        options.Shards[ShardSet] = new() { Count = Shards };
                });
                silo.AddRaftGrainStorage(BinaryStorage, builder => builder.Configure<Serializer>(
                    (options, serializer) => options.GrainStorageSerializer = new OrleansGrainStorageSerializer(serializer)));
                Hot.RivalStores.AddTo(silo);

                // The option is set by its name, because this program also runs with the libraries of the last release.
                if (HasRaftDirectory)
                    silo.UseRaftGrainDirectoryAsDefault();
                else
                    silo.UseRaftClustering(options => typeof(RaftClusteringOptions).GetProperty("UseRaftDirectory")?.SetValue(options, false));
                if (Environment.GetEnvironmentVariable(Indexes.Profile.IndexVariable) is not null)
                    silo.AddStateIndex(Indexes.Profile.ByEmail);
                if (Environment.GetEnvironmentVariable(Indexes.Profile.FeedVariable) is not null)
                    silo.AddStateFeed(Indexes.Profile.Feed);
                if (Shards > 0)
                    silo.AddRaftGrainStorage(ShardSet, options => options.Group = ShardSet);
                break;
        }
    }

    private static string Address(string folder, int port)
    {
        using var identity = PeerIdentity.LoadOrCreate(Path.Combine(folder, "identity.key"));
        return $"/ip4/127.0.0.1/tcp/{port}/p2p/{identity.PeerId}";
    }
}
