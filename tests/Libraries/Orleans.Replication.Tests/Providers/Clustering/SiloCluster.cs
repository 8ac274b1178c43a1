using System.Net;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Raft.Tests.Cluster;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Providers.Clustering;

/// <summary>
/// Silos with replicated clustering and Orleans' real connections, which a test starts and stops one by one. Tests that
/// need neither use <see cref="TestSilos"/>, which starts and stops faster.
/// </summary>
internal sealed class SiloCluster : IAsyncDisposable
{
    public const string GatewayToken = "the-token-of-the-clients";

    private readonly TestFolder _folder = new();
    private readonly Member[] _members;
    private IHost? _client;

    public SiloCluster(int silos, Action<ISiloBuilder>? configure = null)
    {
        _members = [.. Enumerable.Range(0, silos).Select(i => new Member(_folder.Sub($"silo-{i}"), configure))];
    }

    public int Count => _members.Length;

    public static async Task<SiloCluster> CreateAsync(int silos, Action<ISiloBuilder>? configure = null)
    {
        var cluster = new SiloCluster(silos, configure);
        // At once: a silo alone waits for a majority.
        await Task.WhenAll(Enumerable.Range(0, silos).Select(cluster.StartAsync));
        for (var silo = 0; silo < silos; silo++)
            await cluster.WaitUntilAllSeeAsync(cluster.Address(silo), SiloStatus.Active);
        return cluster;
    }

    /// <summary>For tests that are not about elections.</summary>
    public static async Task<SiloCluster> CreateSteadyAsync(int silos, Action<ISiloBuilder>? configure = null)
    {
        var cluster = await CreateAsync(silos, configure);
        await SteadyLeader.KeepAsync(Enumerable.Range(0, silos).Select(silo => new TestSilo(cluster.Host(silo)).Group));
        return cluster;
    }

    /// <summary>Probes and reads the table each second. A stall of a few seconds does not get a silo declared dead.</summary>
    public static void ProbeOften(ClusterMembershipOptions options)
    {
        options.ProbeTimeout = options.TableRefreshTimeout = TimeSpan.FromSeconds(1);
        options.NumMissedProbesLimit = 8;
    }

    /// <summary>Lets clients with the <see cref="GatewayToken"/> call grains.</summary>
    public static void AdmitClients(ISiloBuilder silo) => silo.AddRaftReplication(options => options.GatewayToken = GatewayToken);

    public bool IsRunning(int silo) => _members[silo].Host is not null;

    public IServiceProvider Services(int silo) => Host(silo).Services;

    public SiloAddress Address(int silo) => Services(silo).GetRequiredService<ILocalSiloDetails>().SiloAddress;

    public IGrainFactory Grains(int silo) => Services(silo).GetRequiredService<IGrainFactory>();

    public IMembershipTable Table(int silo) => Services(silo).GetRequiredService<IMembershipTable>();

    public IReminderTable Reminders(int silo) => Services(silo).GetRequiredService<IReminderTable>();

    public Task<MembershipTableData> ReadTableAsync(int silo) => Table(silo).ReadAllAsync();

    /// <summary>What a silo's runtime believes of a silo.</summary>
    public SiloStatus StatusSeenBy(int observer, SiloAddress silo) =>
        Services(observer).GetRequiredService<ISiloStatusOracle>().GetApproximateSiloStatus(silo);

    /// <summary>Builds the host of a stopped silo, for a test that runs it itself.</summary>
    public IHost Build(int silo, Action<ISiloBuilder>? more = null) => _members[silo].Build(_members, more);

    public async Task StartAsync(int silo)
    {
        var host = Build(silo);
        _members[silo].Host = host;
        try
        {
            await host.StartInTimeAsync();
        }
        catch
        {
            _members[silo].Host = null;
            await host.DisposeInTimeAsync();
            throw;
        }
    }

    public async Task StopAsync(int silo)
    {
        if (_members[silo].Host is not { } host)
            return;
        _members[silo].Host = null;
        await host.StopInTimeAsync();
        await host.DisposeInTimeAsync();
    }

    /// <summary>A silo's libp2p address, with its peer id.</summary>
    public string Peer(int silo) => _members[silo].Peer;

    /// <summary>A silo's data folder.</summary>
    public string Folder(int silo) => _members[silo].Folder;

    public int GatewayPort(int silo) => _members[silo].GatewayPort;

    /// <summary>Gives a stopped silo new Orleans addresses, as a pod has after a restart. Its data folder stays.</summary>
    public void Move(int silo) => _members[silo].Move();

    /// <summary>A client outside the silos, with a static list of their gateways. The silos need <see cref="AdmitClients"/>.</summary>
    public Task<IClusterClient> ConnectClientAsync() => ConnectClientAsync(client => client
        .UseStaticClustering([.. _members.Select(m => new IPEndPoint(IPAddress.Loopback, m.GatewayPort))])
        .UseGatewayToken(GatewayToken));

    /// <summary>A client outside the silos.</summary>
    public async Task<IClusterClient> ConnectClientAsync(Action<IClientBuilder> configure)
    {
        _client = TestHosts.Client(configure);
        await _client.StartInTimeAsync();
        return _client.Services.GetRequiredService<IClusterClient>();
    }

    /// <summary>Waits until all running silos see a status. For an active silo, also until they can place grains on it.</summary>
    public Task WaitUntilAllSeeAsync(SiloAddress silo, SiloStatus status) => Wait.UntilAsync(
        $"every running silo sees {silo} as {status}",
        () => Task.FromResult(Enumerable.Range(0, Count).Where(IsRunning)
            .All(i => StatusSeenBy(i, silo) == status && (status != SiloStatus.Active || HasManifestOf(i, silo)))));

    public async ValueTask DisposeAsync()
    {
        if (_client is not null)
        {
            await _client.StopInTimeAsync();
            await _client.DisposeInTimeAsync();
        }
        // One after the other, since silos that stop at once get in each other's way in the membership table and try again seconds later.
        for (var i = 0; i < Count; i++)
            await StopAsync(i);
        _folder.Dispose();
    }

    private bool HasManifestOf(int observer, SiloAddress silo) =>
        Services(observer).GetRequiredService<IClusterManifestProvider>().Current.Silos.ContainsKey(silo);

    private IHost Host(int silo) => _members[silo].Host ?? throw new InvalidOperationException($"Silo {silo} is not running.");

    private sealed class Member
    {
        private readonly string _folder;
        private int _siloPort;
        private readonly Action<ISiloBuilder>? _configure;

        public Member(string folder, Action<ISiloBuilder>? configure)
        {
            (_folder, _configure) = (folder, configure);
            Peer = TestSilo.MakePeer(folder, FreePorts.Take(1)[0]);
            Move();
        }

        public int GatewayPort { get; private set; }

        public string Peer { get; }

        public string Folder => _folder;

        public IHost? Host { get; set; }

        public void Move() => (_siloPort, GatewayPort) = FreePorts.Take(2) is [var silo, var gateway] ? (silo, gateway) : default;

        public IHost Build(IEnumerable<Member> all, Action<ISiloBuilder>? more) => TestHosts.Silo(silo =>
        {
            Configure(silo.UseSmallCaches().FoundFreely(), all);
            more?.Invoke(silo);
        });

        private void Configure(ISiloBuilder silo, IEnumerable<Member> all)
        {
            silo.ConfigureEndpoints(IPAddress.Loopback, _siloPort, GatewayPort)
                .Configure<ClusterMembershipOptions>(ProbeOften)
                .AddRaftReplication(options =>
                {
                    options.DataDirectory = _folder;
                    foreach (var member in all)
                        options.Peers.Add(member.Peer);
                })
                .UseRaftClustering()
                .AddRaftGrainStorageAsDefault();
            _configure?.Invoke(silo);
        }
    }
}
