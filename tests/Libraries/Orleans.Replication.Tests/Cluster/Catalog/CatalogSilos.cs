using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Cluster.Catalog;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Tests.Groups.Access;
using Orleans.Replication.Tests.Providers.Clustering;
using Orleans.Replication.Tests.Providers.Storage;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;
using Orleans.Storage;

namespace Orleans.Replication.Tests.Cluster.Catalog;

/// <summary>Silos with the groups <c>default</c> and <c>a</c>, whose settings a test changes between their starts.</summary>
internal sealed class CatalogSilos : IAsyncDisposable
{
    public const string Provider = "accounts";

    public static readonly GrainId Account = GrainId.Create("account", "1");

    private readonly List<IHost> _clients = [];

    public CatalogSilos(int count = 1) => Cluster = new(count, Configure);

    public SiloCluster Cluster { get; }

    public string Service { get; set; } = "shop";

    public string Group { get; set; } = ReplicationGroups.Default;

    /// <summary>While false, no catalog is stored, as in the data of the first releases.</summary>
    public bool MayHaveCatalog { get; set; } = true;

    public Type? GrainClass { get; set; }

    public Action<RaftReplicationOptions>? Options { get; set; }

    public IServiceProvider Services => Cluster.Services(0);

    public static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    public static async Task<int> ReadAsync(IServiceProvider silo) => (await ReadStateAsync(silo)).State!.Amount;

    public static async Task WriteAsync(IServiceProvider silo, int amount)
    {
        var state = await ReadStateAsync(silo);
        state.State = new() { Amount = amount };
        await silo.GetRequiredKeyedService<IGrainStorage>(Provider).WriteStateAsync("s", Account, state);
    }

    public static async Task<HealthReportEntry> HealthAsync(IServiceProvider silo) =>
        (await silo.GetRequiredService<HealthCheckService>().CheckHealthAsync(check => check.Tags.Contains("catalog"), Cancelled))
        .Entries.Single().Value;

    public RaftGroup Replica(string group) => Services.GetRequiredService<IReplicationHost>().GetGroup(group);

    public Task<CatalogReply> AskAsync(CatalogRequest request) => Services.GetRequiredService<CatalogCommands>().AnswerAsync(request, Cancelled);

    /// <summary>Writes an entry past the rules of the catalog. The silo may write its claims at the same time.</summary>
    public Task PutAsync(CatalogEntry entry) => Wait.UntilAsync($"the catalog has '{entry.Name}'", async () =>
    {
        var catalog = await Services.GetRequiredService<DataRoutes>().ReadCatalogAsync(Cancelled);
        var change = CatalogTable.Change(catalog, new() { Put = { entry } });
        return (await Replica(ReplicationGroups.Default).ProposeAsync(change, Cancelled)).Status == CommandStatus.Ok;
    });

    public Task WaitForFencesAsync(string group, int count) => Wait.UntilAsync(
        $"group '{group}' has {count} fences", () => Task.FromResult(FenceTable.Of(Replica(group))!.Current.Count() == count));

    public async Task RestartAsync(int silo = 0)
    {
        await Cluster.StopAsync(silo);
        await Cluster.StartAsync(silo);
    }

    /// <summary>Restarts a silo, and returns why it does not start.</summary>
    public async Task<string> RefusalAsync(int silo = 0) =>
        (await Assert.ThrowsAsync<ReplicationConfigurationException>(() => RestartAsync(silo))).Message;

    public TestSilo CreateWithoutReplica(string service, string group) => TestSilo.CreateAlone(silo => silo
        .Configure<ClusterOptions>(cluster => cluster.ServiceId = service)
        .UseRemoteRaftReplication(Connect)
        .AddRaftGrainStorage(Provider, options => options.Group = group));

    /// <summary>Returns a group of a new client.</summary>
    public async Task<IReplicationGroup> ConnectAsync(string group = ReplicationGroups.Default, string service = "dev")
    {
        _clients.Add(TestHosts.Client(client => client
            .UseLocalhostClustering(Cluster.GatewayPort(0), service)
            .Configure<ClusterOptions>(cluster => cluster.ClusterId = ClusterOptions.DefaultClusterId)
            .Configure<RaftReplicationOptions>(options => options.StrictGrains = false) // It also writes names that no class declares.
            .AddRaftReplication(Connect)));
        await _clients[^1].StartInTimeAsync();
        return _clients[^1].Services.GetRequiredKeyedService<IReplicationGroup>(group);
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var client in _clients)
        {
            await client.StopInTimeAsync();
            await client.DisposeInTimeAsync();
        }

        await Cluster.DisposeAsync();
    }

    private static async Task<GrainState<Vault>> ReadStateAsync(IServiceProvider silo)
    {
        var state = new GrainState<Vault>();
        await silo.GetRequiredKeyedService<IGrainStorage>(Provider).ReadStateAsync("s", Account, state);
        return state;
    }

    private void Connect(RaftAccessOptions options) =>
        (options.Seeds, options.AccessToken, options.ClusterId) = ([Cluster.Peer(0)], AccessCluster.Token, ClusterOptions.DefaultClusterId);

    private void Configure(ISiloBuilder silo)
    {
        var (service, group, grainClass, configure) = (Service, Group, GrainClass, Options);
        if (!MayHaveCatalog)
            silo.Services.AddReplicatedTable(ReplicationGroups.Default, (_, _) => new CatalogRefusal(this));
        silo.Services.AddHealthChecks().AddRaftReplicationHealthChecks();
        silo.Configure<ClusterOptions>(cluster => cluster.ServiceId = service)
            .Configure<GrainTypeOptions>(types => types.Classes.UnionWith(grainClass is null ? [] : [grainClass]))
            .AddRaftGrainStorage(Provider, options => options.Group = group)
            .AddRaftReplication(options =>
            {
                (options.Groups, options.AccessToken) = (["a"], AccessCluster.Token);
                configure?.Invoke(options);
            });
    }

    private sealed class CatalogRefusal(CatalogSilos silos) : ICompanionTable
    {
        public string Name => "refusal";

        public bool Accompanies(string table) => table == CatalogTable.TableName;

        public CommandOutcome Apply(in CommandContext context, IStateTransaction state) => CommandOutcome.Rejected();

        public void Follow(IAccompaniedCommand command)
        {
            if (!silos.MayHaveCatalog)
                throw new InvalidOperationException("The test refuses it.");
        }
    }
}
