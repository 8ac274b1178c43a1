using System.Net;
using Google.Protobuf;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Groups.Access;
using Orleans.Replication.Groups.Messages;
using Orleans.Replication.Providers.Storage;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Tests.Grains;
using Orleans.Replication.Tests.Groups.Access;
using Orleans.Replication.Tests.Providers.Clustering;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Upgrades;

/// <summary>The cluster version of silos: all groups follow <c>default</c>, and silos without a replica count.</summary>
public sealed class ClusterVersionTests
{
    private const int Old = ClusterVersions.Oldest;
    private const int New = ClusterVersions.Newest;

    private int _oldest = Old;
    private int _speaks = Old;
    private string[] _groups = [];

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    [Trait("Takes", "long")]
    public async Task Other_groups_and_shards_stay_at_the_version_of_default_also_if_they_are_new()
    {
        await using var cluster = await SiloCluster.CreateAsync(1, Configure);
        _groups = ["added"];
        await UpgradeAsync(cluster);
        var host = cluster.Services(0).GetRequiredService<IReplicationHost>();
        await Wait.UntilAsync("all groups have a leader", () => Task.FromResult(host.Groups.Count(group => group.Role == RaftRole.Leader) == 4));

        Assert.Equal(Old, await host.GetGroup("added").RaiseClusterVersionAsync(Cancelled));
        Assert.All(host.Groups, group => Assert.Equal(Old, group.GetStatus().ClusterVersion));
        await RaiseAsync(cluster);

        await Wait.UntilAsync("all groups have risen", () => Task.FromResult(host.Groups.All(group => group.GetStatus().ClusterVersion == New)));
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task An_older_silo_without_a_replica_holds_the_version_back_and_is_refused_after_the_rise()
    {
        await using var cluster = await SiloCluster.CreateAsync(1, Configure);
        await UpgradeAsync(cluster);
        var group = DefaultOf(cluster);
        await using (var older = CreateWithoutReplica(cluster, Old))
        {
            await older.StartAsync(Cancelled);
            await Wait.UntilAsync("the silo is known", () => Task.FromResult(group.Replica!.Versions.Obstacles is [{ Speaks: Old }]));

            var error = await Assert.ThrowsAsync<GroupUnavailableException>(() => group.RaiseClusterVersionAsync(Cancelled));

            Assert.Contains($"silo {older.Address} speaks versions up to {Old}", error.Message, StringComparison.Ordinal);
        }

        await using var newer = CreateWithoutReplica(cluster, New);
        await newer.StartAsync(Cancelled);
        await RaiseAsync(cluster);
        await using var late = CreateWithoutReplica(cluster, Old);
        var refusal = await Assert.ThrowsAnyAsync<Exception>(() => late.StartAsync(Cancelled));
        Assert.Contains($"the cluster has risen to version {New}", refusal.ToString(), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(Old)]
    [InlineData(New)]
    [Trait("Takes", "medium")]
    public async Task An_older_client_continues_while_the_states_keep_their_layout(int version)
    {
        _speaks = version;
        await using var cluster = await SiloCluster.CreateAsync(1, Configure);
        if (version == New)
            await RaiseAsync(cluster);
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.Configure<RaftReplicationOptions>(options => options.NewestVersion = Old);
        builder.UseOrleansClient(client => client
            .UseStaticClustering(new IPEndPoint(IPAddress.Loopback, cluster.GatewayPort(0)))
            .AddRaftReplication(options => (options.Seeds, options.AccessToken) = ([cluster.Peer(0)], AccessCluster.Token)));
        var client = builder.Build();
        await client.StartInTimeAsync();
        try
        {
            var state = client.Services.GetRequiredService<IReplicationGroup>()
                .GetState(new StateReference<Basket>(GrainId.Create("a", "b"), "basket"));

            await state.WriteAsync(new Basket { Total = 5 }, null, Cancelled);

            Assert.Equal(5, (await state.ReadAsync(cancellationToken: Cancelled)).Total);
            var log = client.Services.GetRequiredService<IReplicationGroup>().GetLog(new LogReference<int>(state.Reference.Grain, "log"));
            await log.AppendAsync(1, Cancelled);
            var listed = client.Services.GetRequiredService<IStateListing>().ListAsync(new StateFilter { KeyPrefix = "b" }, Cancelled);
            Assert.Equal(2, await listed.CountAsync(Cancelled));

            // The health checks of a client send this request.
            var probe = new ScanRequest { Table = AccessClient.ProbedTable };
            Assert.Empty(await client.Services.GetRequiredService<AccessClient>().ScanAsync(ReplicationGroups.Default, probe, Cancelled));
        }
        finally
        {
            await client.StopInTimeAsync();
            await client.DisposeInTimeAsync();
        }
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_silo_without_a_replica_refuses_a_cluster_that_an_older_release_holds_below_the_oldest_version()
    {
        _oldest = _speaks = Old - 1;
        await using var cluster = await SiloCluster.CreateAsync(1, Configure);
        await using var silo = CreateWithoutReplica(cluster, New);

        var refusal = await Assert.ThrowsAnyAsync<Exception>(() => silo.StartAsync(Cancelled));

        Assert.Contains("run 'orleans-replication raise-version'", refusal.ToString(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_client_before_the_oldest_version_is_refused_with_the_reason()
    {
        await using var cluster = await SiloCluster.CreateAsync(1, Configure);
        await using var client = new AccessClient(
            Options.Create(new RaftAccessOptions { Seeds = [cluster.Peer(0)], AccessToken = AccessCluster.Token }),
            Options.Create(new ClusterOptions()),
            TimeProvider.System,
            NullLoggerFactory.Instance,
            replication: Options.Create(new RaftReplicationOptions { NewestVersion = Old - 1 }));
        var write = new ProposeRequest
        {
            Table = GrainStorageTable.TableName,
            Key = ByteString.CopyFrom(GrainStorageTable.Key("p", GrainId.Create("a", "b"), "s")),
            Payload = UnsafeByteOperations.UnsafeWrap(GrainRecord.Encode(new byte[1])),
        };

        var error = await Assert.ThrowsAsync<ReplicationConfigurationException>(
            async () => await client.ProposeAsync(ReplicationGroups.Default, write, Cancelled));

        Assert.Contains("before 0.9.0", error.Message, StringComparison.Ordinal);
    }

    private static RaftGroup DefaultOf(SiloCluster cluster) =>
        cluster.Services(0).GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default);

    /// <summary>Raises the version as soon as the manifests of all silos have arrived.</summary>
    private static Task RaiseAsync(SiloCluster cluster) => Wait.UntilAsync("the version rises", async () =>
    {
        try
        {
            return await DefaultOf(cluster).RaiseClusterVersionAsync(Cancelled) == New;
        }
        catch (GroupUnavailableException)
        {
            return false;
        }
    });

    private static TestSilo CreateWithoutReplica(SiloCluster cluster, int speaks) => TestSilo.Create(silo => silo
        .Configure<ClusterOptions>(options => (options.ClusterId, options.ServiceId) =
            (ClusterOptions.DefaultClusterId, ClusterOptions.DefaultServiceId))
        .Configure<RaftReplicationOptions>(options => options.NewestVersion = speaks)
        .UseRemoteRaftReplication(options => (options.Seeds, options.AccessToken) = ([cluster.Peer(0)], AccessCluster.Token))
        .UseRaftClustering());

    private async Task UpgradeAsync(SiloCluster cluster)
    {
        await cluster.StopAsync(0);
        _speaks = New;
        await cluster.StartAsync(0);
    }

    private void Configure(ISiloBuilder silo) => silo.AddRaftReplication(options =>
    {
        (options.NewestVersion, options.AccessToken, options.Groups) = (_speaks, AccessCluster.Token, _groups);
        options.OldestVersion = _oldest;
        if (_groups.Length > 0)
            options.Shards["set"] = new() { Count = 2, Replicas = 1 };
    });
}
