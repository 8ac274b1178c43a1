using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Access;
using Orleans.Replication.Hosting.Health;
using Orleans.Replication.Providers.Storage;
using Orleans.Replication.Tests.Groups;
using Orleans.Replication.Tests.Providers.Storage;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Cluster.Shards;

/// <summary>Shards with replicas on some of the silos.</summary>
[Trait("Takes", "long")]
public sealed class ShardPlacementTests
{
    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    public async Task Every_silo_can_use_all_shards_and_has_its_share_of_the_replicas()
    {
        await using var cluster = new ShardSilos(count: 4, replicas: 3, maxSilos: 4);
        await cluster.StartAsync(4);
        await cluster.WaitUntilEvenAsync();
        Assert.All(cluster.Silos, silo => Assert.Equal(3, ShardSilos.ShardsOn(silo).Count()));

        await Task.WhenAll(Enumerable.Range(0, 40).Select(i => cluster.Silos[i % 4].Grains.GetGrain<IVaultGrain>($"vault-{i}").SetAsync(i)));
        for (var i = 0; i < 40; i++)
            Assert.Equal(i, await cluster.Silos[(i + 1) % 4].Grains.GetGrain<IVaultGrain>($"vault-{i}").GetAsync());

        // A process outside of the cluster knows one silo. That silo has no replica of one shard.
        await using var client = Connect(cluster.Silos[0], shards: 4);
        Assert.Equal(40, (await Task.WhenAll(Enumerable.Range(0, 4).Select(shard => CountStatesAsync(client, shard)))).Sum());
        await using var wrong = Connect(cluster.Silos[0], shards: 16);
        var error = await Assert.ThrowsAsync<ReplicationConfigurationException>(() => CountStatesAsync(wrong, 1));
        Assert.Contains("has 4 shards, and 16 in the Shards of the caller", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    [Trait("Takes", "longest")]
    public async Task Replicas_move_to_a_new_silo_and_away_from_a_lost_one_without_losing_a_write()
    {
        await using var cluster = new ShardSilos(count: 5, replicas: 3, maxSilos: 5);
        await cluster.StartAsync(4);
        await using var load = new ShardLoad(cluster.Silos[0].Services, cluster.Silos[1].Services);
        await cluster.WaitUntilEvenAsync();

        await cluster.StartAsync(1);
        await cluster.WaitUntilEvenAsync();

        await cluster.LoseAsync(cluster.Silos[2]);
        await cluster.WaitUntilEvenAsync();

        await load.StopAndCheckAsync();
    }

    /// <summary>With one replica, the new silo is the only one in the map while it joins. It must not found the shard again.</summary>
    [Fact]
    public async Task The_only_replica_of_a_shard_moves_with_its_data()
    {
        await using var cluster = new ShardSilos(count: 4, replicas: 1, maxSilos: 2);
        await cluster.StartAsync(1);
        await Task.WhenAll(Enumerable.Range(0, 20).Select(i => cluster.Silos[0].Grains.GetGrain<IVaultGrain>($"vault-{i}").SetAsync(i)));
        var founded = ShardSilos.ShardsOn(cluster.Silos[0]).ToDictionary(group => group.Name, group => group.GetStatus().Incarnation);

        var added = await cluster.StartAsync(1);
        await cluster.WaitUntilEvenAsync();

        Assert.All(ShardSilos.ShardsOn(added), group => Assert.Equal(founded[group.Name], group.GetStatus().Incarnation));
        for (var i = 0; i < 20; i++)
            Assert.Equal(i, await added.Grains.GetGrain<IVaultGrain>($"vault-{i}").GetAsync());
    }

    [Fact]
    public async Task Replicas_move_away_from_a_silo_that_an_operator_will_remove()
    {
        await using var cluster = new ShardSilos(count: 2, replicas: 1, maxSilos: 2);
        var stays = await cluster.StartAsync(1);
        var leaves = await cluster.StartAsync(1);
        await cluster.WaitUntilEvenAsync();

        var shards = leaves.Services.GetRequiredService<ShardBalancer>();
        await shards.SetLeavingAsync(leaves.Replication.PeerId, leaves: true, Cancelled);
        await cluster.WaitUntilAsync("the silo has no replicas", () => !ShardSilos.ShardsOn(leaves).Any());

        var reply = await shards.DescribeAsync(Cancelled);
        Assert.Equal([leaves.Replication.PeerId], reply.Leaving);
        Assert.Equal(2, reply.Shards.Count);
        Assert.All(reply.Shards, shard => Assert.Equal(("ok", stays.Replication.PeerId), (shard.State, shard.Leader)));
        Assert.Equal(HealthStatus.Healthy, (await CheckHealthAsync(stays)).Status);

        // Each shard is opened once where it was founded, and once for each move. A deleted replica is not opened again.
        Assert.Equal(2 + CountLogged("A replica of shard "), CountLogged("This silo now has a replica of shard "));
    }

    [Fact]
    public async Task The_health_check_names_the_shards_without_a_leader()
    {
        await using var cluster = new ShardSilos(count: 2, replicas: 1, maxSilos: 2);
        var stays = await cluster.StartAsync(1);
        var lost = await cluster.StartAsync(1);
        await cluster.WaitUntilEvenAsync();
        var shard = ShardSilos.ShardsOn(lost).Single().Name;

        await cluster.LoseAsync(lost);
        var health = await CheckHealthAsync(stays);
        Assert.Equal((HealthStatus.Unhealthy, $"Shards with the state 'without leader': {shard}."), (health.Status, health.Description));
    }

    private static Task<HealthCheckResult> CheckHealthAsync(TestSilo silo)
    {
        var check = ActivatorUtilities.CreateInstance<ShardsCheck>(silo.Services);
        return check.CheckHealthAsync(new() { Registration = new("shards", check, HealthStatus.Unhealthy, tags: null) }, Cancelled);
    }

    private static int CountLogged(string message) => TestContext.Current.TestOutputHelper!.Output.Split(message).Length - 1;

    private static AccessClient Connect(TestSilo silo, int shards) => new(
        Options.Create(new RaftAccessOptions { Seeds = [silo.Replication.GetAddresses(silo.Replication.PeerId)[0]], AccessToken = ShardSilos.AccessToken }),
        Options.Create(new ClusterOptions { ClusterId = "test" }),
        TimeProvider.System,
        NullLoggerFactory.Instance,
        Options.Create(new RaftReplicationOptions { Shards = { [ShardSilos.Set] = new() { Count = shards } } }));

    private static async Task<int> CountStatesAsync(AccessClient client, int shard)
    {
        await using var group = GroupDoor.Group(client, $"{ShardSilos.Set}.{shard}");
        using var states = await group.ReadAsync(GrainStorageTable.TableName, [RecordRange.Prefix(default)], Cancelled);
        return states.Scan(default).Count();
    }
}
