using System.Net;
using System.Net.Sockets;
using System.Text.Json.Serialization.Metadata;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Orleans.Configuration;
using Orleans.Journaling.Json;

namespace Behaviours.Running;

/// <summary>
/// Silos in this process, on loopback, with all providers except streams. The test package cannot serve here: it is
/// one of the things compared, and the tool and clients must reach the silos over real sockets.
/// </summary>
public sealed class Cluster : IAsyncDisposable
{
    /// <summary>No limit may expire because the machine is busy.</summary>
    public static IReadOnlyList<string> Patience { get; } =
    [
        "MinElectionTimeout=4s", "MaxElectionTimeout=8s", "VoteTimeout=3s", "AppendTimeout=30s", "ProposalTimeout=2min",
        "ReadTimeout=2min", "EvaluationTimeout=1min", "CatchUpTimeout=3min", "DiskStallTimeout=5min",
        "KeepAliveTimeout=2min", "ActivationLease=1min", "PeerShutdownTimeout=1s",
    ];

    public static readonly TimeSpan CallTimeout = TimeSpan.FromMinutes(3);

    private const int MaxStarts = 2;

    /// <summary>A start needs much processor time. Too many at once would starve the silos that run.</summary>
    private static readonly SemaphoreSlim Starts = new(4);

    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("behaviours");
    private readonly List<IHost> _hosts = [];
    private readonly Action<ISiloBuilder>? _configure;
    private readonly string[] _settings;
    private readonly Socket[][] _ports;
    private IHost? _client;

    private Cluster(int silos, Action<ISiloBuilder>? configure, string[] settings)
    {
        (_configure, _settings) = (configure, settings);
        _ports = [.. Enumerable.Range(0, silos).Select(_ => new[] { ReservePort(), ReservePort(), ReservePort() })];
    }

    public string AdminToken { get; } = Guid.NewGuid().ToString();

    public string Folder => _folder.FullName;

    public IReadOnlyList<IServiceProvider> Silos => [.. _hosts.Select(host => host.Services)];

    public IServiceProvider Client => _client!.Services;

    public IReplicationGroup Group => Get<IReplicationGroup>();

    /// <summary>Starts silos. A setting is NAME=VALUE, in the section Orleans:Replication.</summary>
    public static async Task<Cluster> StartAsync(
        Action<ISiloBuilder>? configure = null, string[]? settings = null, int silos = 1, bool withClient = false)
    {
        var cluster = new Cluster(silos, configure, settings ?? []);
        try
        {
            await cluster.RestartAsync();
            if (withClient)
                await cluster.ConnectAsync(_ => { });
            return cluster;
        }
        catch
        {
            await cluster.DisposeAsync();
            throw;
        }
    }

    /// <summary>Starts the <see cref="Client"/>.</summary>
    public Task ConnectAsync(Action<IServiceCollection> configure) => (_client = BuildClient(configure)).StartAsync();

    public T Get<T>() where T : notnull => _hosts[0].Services.GetRequiredService<T>();

    public T Grain<T>(string key, int silo = 0) where T : IGrainWithStringKey =>
        Silos[silo].GetRequiredService<IGrainFactory>().GetGrain<T>(key);

    public string Address(int silo) => $"127.0.0.1:{Port(silo, 0)}";

    public string DataDirectory(int silo) => Path.Combine(Folder, $"silo-{silo}");

    /// <summary>Stops the silos that run, and starts all with their folders.</summary>
    public async Task RestartAsync()
    {
        var isNew = !Directory.Exists(DataDirectory(0));
        for (var attempt = 1; ; attempt++)
        {
            await StopAsync();
            foreach (var folder in isNew ? _folder.GetDirectories("silo-*") : [])
                folder.Delete(recursive: true);
            await Starts.WaitAsync();
            try
            {
                _hosts.AddRange(Enumerable.Range(0, _ports.Length).Select(BuildSilo));
                await Task.WhenAll(_hosts.Select(host => host.StartAsync()));
                return;
            }
            catch (OperationCanceledException error) when (attempt < MaxStarts)
            {
                Console.Error.WriteLine($"A start was cancelled, and is repeated: {error}");
            }
            finally
            {
                Starts.Release();
            }
        }
    }

    /// <summary>Starts one silo with its folder. The caller has stopped that silo's host.</summary>
    public Task StartAgainAsync(int silo)
    {
        _hosts[silo].Dispose();
        _hosts[silo] = BuildSilo(silo);
        return _hosts[silo].StartAsync();
    }

    /// <summary>Stops all silos but the first <paramref name="keep"/>.</summary>
    public async Task StopAsync(int keep = 0)
    {
        var hosts = _hosts[keep..];
        _hosts.RemoveRange(keep, hosts.Count);
        await Task.WhenAll(hosts.Select(StopAsync));
    }

    /// <summary>
    /// Waits until the group has written nothing for three seconds, so that work in the background is stored.
    /// </summary>
    public Task SettleAsync()
    {
        var (index, quietLooks) = (0L, 0);
        return Wait.For("the group is quiet", () =>
        {
            var now = Get<IReplicationHost>().GetGroup(ReplicationGroups.Default).GetStatus().CommitIndex;
            (index, quietLooks) = (now, now == index ? quietLooks + 1 : 0);
            return quietLooks == 30;
        });
    }

    public async ValueTask DisposeAsync()
    {
        if (_client is not null)
            await StopAsync(_client);
        await StopAsync();
        foreach (var port in _ports.SelectMany(ports => ports))
            port.Dispose();
        _folder.Delete(recursive: true);
    }

    public static async Task StopAsync(IHost host)
    {
        // A silo without a majority cannot record its end.
        using var limit = new CancellationTokenSource(TimeSpan.FromSeconds(30));
        await host.StopAsync(limit.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        host.Dispose();
    }

    /// <summary>
    /// Linux gives a bound port to no other program that asks for a free one, and lets the silo listen on it.
    /// </summary>
    public static Socket ReservePort()
    {
        var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        socket.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        return socket;
    }

    private int Port(int silo, int use) => ((IPEndPoint)_ports[silo][use].LocalEndPoint!).Port;

    private string Addresses => string.Join(',', Enumerable.Range(0, _ports.Length).Select(Address));

    private HostApplicationBuilder NewHost(string[] settings)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);

        // Several behaviours are habits that need this opt-out.
        string[] all = ["StrictGrains=false", .. settings, $"AccessToken=access-{AdminToken}"];
        builder.Configuration.AddCommandLine([.. all.Select(setting => $"Orleans:Replication:{setting}")]);
        var level = Enum.Parse<LogLevel>(Environment.GetEnvironmentVariable("LOG") ?? "Error");
        builder.Logging.AddConsole(options => options.LogToStandardErrorThreshold = level).SetMinimumLevel(level);
        return builder;
    }

    private IHost BuildClient(Action<IServiceCollection> configure) =>
        NewHost([$"Seeds={Addresses}", "RequestTimeout=3min", "ConnectTimeout=1min", "SilenceTimeout=1min"])
        .UseOrleansClient(client => client
            .ConfigureServices(configure)
            .AddRaftReplication()
            .UseRaftClustering((RaftGatewayListOptions options) => options.RequestTimeout = TimeSpan.FromMinutes(1))
            .Configure<ConnectionOptions>(options => options.OpenConnectionTimeout = CallTimeout)
            .Configure<ClientMessagingOptions>(options => options.ResponseTimeout = CallTimeout))
        .Build();

    private IHost BuildSilo(int index)
    {
        string[] discovery = _ports.Length > 1 ? [$"Discovery={Addresses}", $"ClusterSecret=cluster-{AdminToken}"] : [];
        var builder = NewHost(
        [
            $"DataDirectory={DataDirectory(index)}", $"ListenAddresses:0=/ip4/127.0.0.1/tcp/{Port(index, 0)}",
            $"AdminToken={AdminToken}", .. discovery, "RequireExistingCluster=false", .. Patience, .. _settings,
        ]);
        builder.Services.AddHealthChecks().AddRaftReplicationHealthChecks();
        return builder.UseOrleans(silo =>
        {
            silo.ConfigureEndpoints(IPAddress.Loopback, Port(index, 1), Port(index, 2))
                .Configure<SiloOptions>(options => options.SiloName = $"silo-{index}")
                .Configure<ConnectionOptions>(options => options.OpenConnectionTimeout = CallTimeout)
                .Configure<GrainCollectionOptions>(options => options.ActivationTimeout = CallTimeout)
                .Configure<SiloMessagingOptions>(options =>
                    (options.ResponseTimeout, options.SystemResponseTimeout) = (CallTimeout, CallTimeout))
                .Configure<ClusterMembershipOptions>(options => options.NumMissedProbesLimit = 100)
                .Configure<TransactionalStateOptions>(options =>
                    options.LockTimeout = options.LockAcquireTimeout = options.PrepareTimeout = CallTimeout)
                .Configure<ReminderOptions>(options => options.MinimumReminderPeriod = TimeSpan.FromSeconds(1))
                .AddRaftReplication().UseRaftClustering().UseRaftReminderService().AddRaftGrainDirectory("raft")
                .AddRaftGrainStorageAsDefault().AddRaftGrainStorage("PubSubStore").AddRaftLogConsistencyProviderAsDefault()
                .UseTransactions().AddRaftTransactionalStateStorageAsDefault()
                .AddRaftJournalStorageAsDefault().UseJsonJournalFormat(new DefaultJsonTypeInfoResolver());
            _configure?.Invoke(silo);
        }).Build();
    }
}
