using System.Globalization;
using System.Net;
using System.Text.Json.Serialization.Metadata;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Journaling.Json;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Releases;

/// <summary>
/// Three silos in this process, with every provider. From format 4, they have zones, and a standby can join them.
/// This code must compile against every release.
/// </summary>
internal sealed class Silos : IAsyncDisposable
{
    public const int Count = 3;

    /// <summary>The index of the standby. The voters come before it.</summary>
    public const int Standby = Count;
    public const int PortCount = 2 * (Count + 1);
    public const string Other = "other";
    public const string Set = "orders";
    public const string Moved = "moved";
    public const string Moving = "moving";
    public const string Adopted = "adopted";
    public const string Published = "published";
    public const string Service = "stored-service";
    public const string AdminToken = "admin-token-of-the-stored-test-data";

    private readonly List<IHost> _hosts = [];
    private readonly string _folder;
    private readonly string[] _addresses;
    private readonly int[] _ports;

    private Silos(string folder, int format, int[] ports)
    {
        (_folder, Format, _ports) = (folder, format, ports);
        _addresses = [.. PeerIdsIn(folder).Select((peer, i) => $"{ListenAddress(i)}/p2p/{peer}")];
    }

    public static IReadOnlyList<string> Groups { get; } = ["default", Other];

    /// <summary>True if the cluster has a shard set, and uses Discovery.</summary>
    public bool HasShards => Format >= 2;

    /// <summary>The data format of the release that founded the cluster.</summary>
    public int Format { get; }

    /// <summary>The address of the first silo.</summary>
    public string Address => _addresses[0];

    /// <summary>The services of the first silo.</summary>
    public IServiceProvider Services => _hosts[0].Services;

    /// <summary>The services of each silo, in the order of their starts.</summary>
    public IEnumerable<IServiceProvider> ServicesOfAll => _hosts.Select(host => host.Services);

    /// <summary>The replicas of all groups on all silos.</summary>
    public IEnumerable<RaftGroup> Replicas => _hosts.SelectMany(host => host.Services.GetRequiredService<IReplicationHost>().Groups);

    /// <summary>Returns the zone of the silo with this index.</summary>
    public static string ZoneOf(int index) => $"zone-{(char)('a' + index)}";

    /// <summary>Returns the data folders of the voters.</summary>
    public static string[] FoldersIn(string folder) => [.. Enumerable.Range(1, Count).Select(i => Path.Combine(folder, $"silo-{i}"))];

    /// <summary>Returns the peer ids of the silos. Creates missing identities.</summary>
    public static string[] PeerIdsIn(string folder) => [.. FoldersIn(folder).Select(data =>
    {
        using var identity = PeerIdentity.LoadOrCreate(Path.Combine(Directory.CreateDirectory(data).FullName, "identity.key"));
        return identity.PeerId.ToString();
    })];

    /// <param name="folder">The folder that contains the data folders.</param>
    /// <param name="format">The data format of the release that founded the cluster. It selects the features.</param>
    /// <param name="ports"><see cref="PortCount"/> free ports.</param>
    /// <param name="configure">Adds settings for this run.</param>
    /// <param name="count">The number of voters to start. <see cref="AddAsync"/> starts the others.</param>
    public static async Task<Silos> StartAsync(
        string folder, int format, int[] ports, Action<ISiloBuilder>? configure = null, int count = Count)
    {
        var silos = new Silos(folder, format, ports);
        try
        {
            await silos.AddAsync(Enumerable.Range(0, count), configure);
            return silos;
        }
        catch
        {
            await silos.DisposeHostsAsync();
            throw;
        }
    }

    /// <summary>Starts the silos with these indexes together.</summary>
    public async Task AddAsync(IEnumerable<int> indexes, Action<ISiloBuilder>? configure = null)
    {
        var before = _hosts.Count;
        _hosts.AddRange(indexes.Select(index => Build(
            index == Standby ? Path.Combine(_folder, "standby") : FoldersIn(_folder)[index], index, configure)));
        using var limit = new CancellationTokenSource(TimeSpan.FromMinutes(2));
        await Task.WhenAll(_hosts.Skip(before).Select(host => Task.Run(() => host.StartAsync(limit.Token))));
    }

    /// <summary>Stops the silos in good order.</summary>
    public async ValueTask DisposeAsync()
    {
        await Task.WhenAll(_hosts.Select(host => host.StopAsync()));
        await DisposeHostsAsync();
    }

    private async Task DisposeHostsAsync()
    {
        foreach (var host in _hosts)
            await ((IAsyncDisposable)host).DisposeAsync();
    }

    private string ListenAddress(int silo) => $"/ip4/127.0.0.1/tcp/{_ports[silo]}";

    private IHost Build(string data, int index, Action<ISiloBuilder>? configure)
    {
        var builder = HostBuilders.Create();
        builder.Configuration.AddInMemoryCollection(SettingsOf(data, index).Select(
            setting => KeyValuePair.Create<string, string?>($"Orleans:Replication:{setting.Key}", setting.Value)));
        builder.Logging.AddSimpleConsole().SetMinimumLevel(LogLevel.Critical);
        builder.UseOrleans(silo =>
        {
            silo.Configure<ClusterOptions>(cluster => (cluster.ClusterId, cluster.ServiceId) = ("stored", Service));
            silo.Configure<ClusterMembershipOptions>(membership => membership.DefunctSiloCleanupPeriod = null);
            silo.ConfigureEndpoints(IPAddress.Loopback, _ports[(PortCount / 2) + index], gatewayPort: 0);
            AddProviders(silo);
            configure?.Invoke(silo);
        });
        return builder.Build();
    }

    private void AddProviders(ISiloBuilder silo)
    {
        silo.AddRaftReplication();
        silo.UseRaftClustering();
        silo.UseRaftReminderService();
        silo.UseTransactions();
        silo.AddRaftGrainStorage("plain");
        silo.AddRaftGrainStorage("PubSubStore");
        silo.AddRaftGrainStorage(Other, (RaftGrainStorageOptions options) => (options.Group, options.DeleteStateOnClear) = (Other, true));
        if (HasShards)
            silo.AddRaftGrainStorage(Set, (RaftGrainStorageOptions options) => options.Group = Set);
        silo.AddRaftLogConsistencyProvider("events");
        silo.AddRaftTransactionalStateStorageAsDefault();
        silo.AddRaftJournalStorageAsDefault();
        silo.Configure<JsonJournalOptions>(options => options.SerializerOptions.TypeInfoResolver = new DefaultJsonTypeInfoResolver());
        silo.AddRaftGrainDirectory("directory");
        silo.AddRaftStreams("changes");
        silo.Services.Configure<RaftStreamOptions>("changes", options => options.Queues = 1);
        silo.Services.AddReplicatedTable<OwnTable>();

        var consensus = new StateConsensus<string>("consensus");
        silo.Services.AddSingleton(consensus).AddKeyedSingleton(Other, consensus.Table);
#if !FORMAT_1 && !FORMAT_2
        if (Format < 3)
            return;

        // The groups have tables of the application, so data can move only out of the set.
        foreach (var name in (string[])[Moved, Moving])
            silo.AddRaftGrainStorage(name, (RaftGrainStorageOptions options) => options.Group = Set);
        silo.AddRaftGrainStorage(Adopted).AddRaftStreams(Published);
        silo.Services.Configure<RaftStreamOptions>(Published, options => (options.Queues, options.StateChanges) = (1, false));
        silo.Services.Configure<StreamPullingAgentOptions>(Published, options => options.MaxEventDeliveryTime = TimeSpan.FromHours(1));
        if (Format < 4)
            return;

        // The retention must not overtake the stored rewind, however late the tests run.
        silo.Services.Configure<RaftStreamOptions>(Published, options =>
            (options.Retention, options.CheckpointInterval) = (TimeSpan.FromDays(30_000), TimeSpan.FromSeconds(1)));
#endif
    }

    /// <summary>Returns the options as text, so that those of later releases need no conditional compilation.</summary>
    private Dictionary<string, string> SettingsOf(string data, int index)
    {
        var settings = new Dictionary<string, string>
        {
            ["DataDirectory"] = data,
            ["ListenAddresses:0"] = ListenAddress(index),
            ["Groups:0"] = Other,
            ["AdminToken"] = AdminToken,
            ["ProposalTimeout"] = "00:00:30",
            ["ReadTimeout"] = "00:00:30",
        };
        for (var i = 0; i < Count; i++)
            settings[HasShards ? $"Discovery:{i}" : $"Peers:{i}"] = HasShards ? $"127.0.0.1:{_ports[i]}" : _addresses[i];
        if (HasShards)
        {
            settings["ClusterSecret"] = "cluster-secret-of-the-stored-test-data";
            settings[$"Shards:{Set}:Count"] = "2";
            settings["LogSegmentBytes"] = (128 << 10).ToString(CultureInfo.InvariantCulture);
        }

        if (Format >= 4)
            (settings["Zone"], settings["Standby"]) = (ZoneOf(index), $"{index == Standby}");
        return settings;
    }
}
