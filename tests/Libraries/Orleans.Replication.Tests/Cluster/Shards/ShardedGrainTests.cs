using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Metadata;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Providers.Reminders;
using Orleans.Replication.Raft;
using Orleans.Replication.Tests.Grains;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Cluster.Shards;

/// <summary>Grains whose states are in a shard set, on real silos.</summary>
public sealed class ShardedGrainTests
{
    private const int Shards = 4;

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    [Trait("Takes", "long")]
    public async Task Replicated_grains_run_on_the_silos_with_their_shard_and_calls_from_other_silos_go_there()
    {
        await using var cluster = new ShardSilos(Shards, replicas: 1, maxSilos: 3);
        await cluster.StartAsync(1);
        await cluster.StartAsync(2);
        await cluster.WaitUntilEvenAsync();

        for (var i = 0; i < 30; i++)
        {
            var holder = HolderOf(cluster, Basket(cluster.Silos[0], $"{i}"));
            for (var silo = 0; silo < 3; silo++)
            {
                var basket = Basket(cluster.Silos[silo], $"{i}");
                Assert.Equal(holder.Address, (await basket.Where()).Silo);
                Assert.Equal(silo + 1, await basket.Add(1));
                Assert.Equal(silo + 1, (await basket.ReadValue()).Value.Total);
            }
        }

        // The other silos have cached where the grains of this one are.
        var leaves = cluster.Silos[0];
        await leaves.Services.GetRequiredService<ShardBalancer>().SetLeavingAsync(leaves.Replication.PeerId, leaves: true, Cancelled);
        await cluster.WaitUntilAsync("the other silos have two shards each", () => cluster.Silos.Select(silo => ShardSilos.ShardsOn(silo).Count()).SequenceEqual([0, 2, 2]));
        var management = leaves.Grains.GetGrain<IManagementGrain>(0);
        await Wait.UntilAsync("the silo has no replicated grains", async () =>
            (await management.GetDetailedGrainStatistics(hostsIds: [leaves.Address])).All(grain => !grain.GrainType.Contains(nameof(ShardedBasketGrain), StringComparison.Ordinal)));
        for (var i = 0; i < 30; i++)
        {
            var basket = Basket(cluster.Silos[i % 3], $"{i}");
            Assert.Equal(HolderOf(cluster, basket).Address, (await basket.Where()).Silo);
        }
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task Replicated_grains_follow_their_shard_and_no_call_fails_and_a_watch_misses_nothing()
    {
        await using var cluster = new ShardSilos(Shards, replicas: 1, maxSilos: 2);
        var leaves = await cluster.StartAsync(1);
        var baskets = Enumerable.Range(0, 8).Select(i => $"{i}").ToList();
        await Task.WhenAll(baskets.Select(key => Basket(leaves, key).Add(1).AsTask()));
        var watched = leaves.Services.GetRequiredKeyedService<IReplicationGroup>(ShardSilos.Set).GetState(StateOf(leaves, "0"));
        var seen = new List<long>();
        using var watching = CancellationTokenSource.CreateLinkedTokenSource(Cancelled);
        var watch = WatchAsync();

        var stays = await cluster.StartAsync(1);
        await stays.Services.GetRequiredService<ShardBalancer>().SetLeavingAsync(leaves.Replication.PeerId, leaves: true, Cancelled);
        var total = 1L;
        await Wait.UntilAsync("all grains run on the other silo", async () =>
        {
            total++;
            foreach (var key in baskets)
            {
                Assert.Equal(total, await Basket(total % 2 == 0 ? leaves : stays, key).Add(1));
                Assert.Equal(total, await Basket(leaves, key).ReadTotal(ReadConsistency.Linearizable));
            }

            var places = await Task.WhenAll(baskets.SelectMany(key => cluster.Silos.Select(silo => Basket(silo, key).Where().AsTask())));
            return places.All(place => place.Silo.Equals(stays.Address));
        });
        Assert.All(await Task.WhenAll(baskets.Select(key => Basket(leaves, key).ReadValue().AsTask())), read => Assert.Equal(total, read.Value.Total));

        await Wait.UntilAsync("the watch has seen the last change", () => Task.FromResult(seen.Count > 0 && seen[^1] == total));
        await watching.CancelAsync();
        await watch;
        Assert.Equal(Enumerable.Range(1, (int)total).Select(i => (long)i), seen);

        async Task WatchAsync()
        {
            try
            {
                await foreach (var change in watched.WatchAsync(fromVersion: 0, watching.Token))
                    seen.Add(change.Value.Total);
            }
            catch (OperationCanceledException)
            {
                // The test has seen enough.
            }
        }
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_silo_without_replicas_calls_replicated_grains_and_reads_their_states()
    {
        await using var cluster = new ShardSilos(Shards, replicas: 1, maxSilos: 2);
        var first = await cluster.StartAsync(1);
        await cluster.StartAsync(1);
        await cluster.WaitUntilEvenAsync();
        await using var remote = TestSilo.Create(
            silo => silo.UseRaftClustering().UseRemoteRaftReplication(options =>
            {
                options.Seeds.Add(first.Replication.GetAddresses(first.Replication.PeerId)[0]);
                options.AccessToken = ShardSilos.AccessToken;
            }),
            ($"{RaftReplicationOptions.ConfigurationSection}:Shards:{ShardSilos.Set}:Count", $"{Shards}"));
        await remote.StartAsync(Cancelled);
        var manifests = remote.Services.GetRequiredService<IClusterManifestProvider>();
        await Wait.UntilAsync("it knows the classes of the others", () => Task.FromResult(manifests.Current.Silos.Count == 3));

        var group = remote.Services.GetRequiredKeyedService<IReplicationGroup>(ShardSilos.Set);
        for (var i = 0; i < 20; i++)
        {
            var basket = Basket(remote, $"{i}");
            Assert.Equal(1, await basket.Add(1));
            Assert.Equal(HolderOf(cluster, basket).Address, (await basket.Where()).Silo);
            Assert.Equal(1, (await group.GetState(StateOf(remote, $"{i}")).ReadAsync()).Total);
        }
    }

    [Fact]
    public async Task A_transaction_can_change_the_states_of_one_shard_and_is_refused_for_several()
    {
        using var folder = new TestFolder();
        await using var silo = await TestSilo.StartOneAsync(folder.Sub("silo"), options => options.Shards[ShardSilos.Set] = new() { Count = Shards, Replicas = 1 });
        var group = silo.Services.GetRequiredKeyedService<IReplicationGroup>(ShardSilos.Set);
        Assert.True((await group.TransactAsync(new GroupTransaction().Apply(StateOf(silo, "{customer-7}/cart"), new Add(3)).Apply(StateOf(silo, "{customer-7}/orders"), new Add(4)))).Committed);
        Assert.Equal(3, await Basket(silo, "{customer-7}/cart").ReadTotal(ReadConsistency.Linearizable));
        Assert.Equal(4, (await group.GetState(StateOf(silo, "{customer-7}/orders")).ReadAsync()).Total);

        var several = Enumerable.Range(0, 20).Aggregate(new GroupTransaction(), (transaction, i) => transaction.Apply(StateOf(silo, $"{i}"), new Add(1)));
        var error = await Assert.ThrowsAsync<ArgumentException>(async () => await group.TransactAsync(several));
        Assert.Contains("A transaction is atomic within one shard only. Give the keys of these grains the same part in braces", error.Message, StringComparison.Ordinal);
        Assert.Equal(0, await Basket(silo, "0").ReadTotal(ReadConsistency.Linearizable));
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task Each_shard_of_a_set_can_be_watched_and_nothing_else()
    {
        using var folder = new TestFolder();
        await using var silo = await TestSilo.StartOneAsync(folder.Sub("silo"), options => options.Shards[ShardSilos.Set] = new() { Count = Shards, Replicas = 1 });
        await Basket(silo, "1").Add(5);
        var set = silo.Services.GetRequiredKeyedService<IReplicationGroup>(ShardSilos.Set);
        Assert.Contains("Watch each shard: get an IReplicationGroup with the key 'orders.0', and so on to 'orders.3'.", Assert.Throws<NotSupportedException>(() => set.WatchAsync()).Message, StringComparison.Ordinal);

        var state = StateOf(silo, "1");
        var shard = silo.Services.GetRequiredKeyedService<IReplicationGroup>($"{ShardSilos.Set}.{ShardKey.GetShard(state.Grain, Shards)}");
        await foreach (var change in shard.WatchAsync(fromVersion: 0, Cancelled))
        {
            Assert.Equal((ShardSilos.Set, state.Grain, 5), (change.Group, change.Grain, shard.Read<Basket>(change).Value.Total));
            break;
        }

        Assert.Contains("can only be watched", Assert.Throws<ArgumentException>(() => shard.GetState(state with { Group = shard.Name })).Message, StringComparison.Ordinal);
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task Grains_that_are_placed_with_their_state_run_on_the_silo_that_leads_their_shard()
    {
        await using var cluster = new ShardSilos(count: 6, replicas: 3, maxSilos: 3);
        await cluster.StartAsync(3);
        await cluster.WaitUntilEvenAsync();
        var used = new HashSet<SiloAddress>();
        for (var i = 0; i < 30; i++)
        {
            var basket = cluster.Silos[i % 3].Grains.GetGrain<IOrdinaryShardedBasketGrain>($"{i}");
            var leader = LeaderOf(cluster, basket);
            Assert.Equal(leader, (await basket.Where()).Silo);
            used.Add(leader);

            // On silos without a replica, Value is what was last read. So it is everywhere.
            await basket.Add(1);
            Assert.Equal(0, (await basket.ReadValue()).Value.Total);
            Assert.Equal(1, await basket.ReadTotal(ReadConsistency.Linearizable));
            Assert.Equal(1, (await basket.ReadValue()).Value.Total);
        }

        Assert.Equal(3, used.Count);
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task Active_grains_follow_the_leader_of_their_shard_with_their_state_and_no_call_fails()
    {
        await using var cluster = new ShardSilos(count: 3, replicas: 3, maxSilos: 3);
        await cluster.StartAsync(3);
        await cluster.WaitUntilEvenAsync();
        var tills = Tills<TillGrain>(24);
        var before = await WhereAsync(tills);
        Assert.Equal(Leaders(tills), before);
        Assert.Equal(3, before.Distinct().Count());
        List<ITillGrain> staying = [.. Tills<ReentrantTillGrain>(3), .. Tills<ImmovableTillGrain>(3)];
        var stay = await WhereAsync(staying);
        Assert.Equal(Leaders(staying), stay);

        await cluster.RotateLeadersAsync();
        Assert.All(tills.Zip(before), till => Assert.NotEqual(till.Second, LeaderOf(cluster, till.First)));
        var total = 0;
        await Wait.UntilAsync("the grains run on the new leaders of their shards", async () =>
        {
            total++;
            Assert.All(await Task.WhenAll(tills.Select(till => till.DepositAsync())), amount => Assert.Equal(total, amount));
            return (await WhereAsync(tills)).SequenceEqual(Leaders(tills));
        });
        Assert.Equal(stay, await WhereAsync(staying));

        List<ITillGrain> Tills<TGrain>(int count) => [.. Enumerable.Range(0, count).Select(i => cluster.Silos[i % 3].Grains.GetGrain<ITillGrain>($"{i}", typeof(TGrain).FullName))];

        IEnumerable<SiloAddress> Leaders(List<ITillGrain> grains) => grains.Select(grain => LeaderOf(cluster, grain));

        static Task<SiloAddress[]> WhereAsync(List<ITillGrain> grains) => Task.WhenAll(grains.Select(grain => grain.WhereAsync()));
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_replica_is_not_read_before_it_has_the_changes_that_this_silo_made_elsewhere()
    {
        using var folder = new TestFolder();
        await using var silo = await TestSilo.StartOneAsync(folder.Sub("silo"), options => options.Shards[ShardSilos.Set] = new() { Count = 1, Replicas = 1 });
        await Basket(silo, "1").Add(1);
        var shard = (ShardGroupClient)silo.Services.GetRequiredKeyedService<IGroupClient>($"{ShardSilos.Set}.0");
        var group = silo.Replication.GetGroup(shard.Name);
        var state = StateKey.Encode(Basket(silo, "1").GetGrainId(), "basket");
        Assert.True(shard.TryReadReplica(state, out var record) && record.Version > 0);

        // Versions count commands, and one log entry can contain many of them.
        const int Commands = 200;
        var command = new Command(ReminderStateTable.TableName, ReminderStateTable.Service("s"), ReminderRecord.RemoveAll);
        shard.Own.Add(new(record.Version + Commands));
        Assert.False(shard.TryReadReplica(state, out _));
        await Task.WhenAll(Enumerable.Range(0, Commands).Select(_ => group.ProposeAsync(command, Cancelled).AsTask()));
        Assert.True(shard.TryReadReplica(state, out _));
    }

    /// <summary>Each election adds a log entry without a command, so the log index is ahead of the versions.</summary>
    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_watch_of_a_shard_without_a_version_starts_with_the_next_change()
    {
        using var folder = new TestFolder();
        await using var silo = await TestSilo.StartOneAsync(
            folder.Sub("silo"), options => options.Shards[ShardSilos.Set] = new() { Count = 1, Replicas = 1 });
        await Basket(silo, "1").Add(1);
        var state = silo.Services.GetRequiredKeyedService<IReplicationGroup>(ShardSilos.Set).GetState(StateOf(silo, "1"));
        await using var watch = state.WatchAsync(null, Cancelled).GetAsyncEnumerator(Cancelled);
        var next = watch.MoveNextAsync();

        for (var i = 0; i < 5; i++)
            await Basket(silo, "1").Add(1);
        Assert.True(await next);
        Assert.Equal(2, watch.Current.Value.Total);
    }

    private static IShardedBasketGrain Basket(TestSilo silo, string key) => silo.Grains.GetGrain<IShardedBasketGrain>(key);

    private static StateReference<Basket> StateOf(TestSilo silo, string key) => new(Basket(silo, key).GetGrainId(), "basket", ShardSilos.Set);

    /// <summary>The silo that leads the shard of a grain.</summary>
    private static SiloAddress LeaderOf(ShardSilos cluster, IAddressable grain)
    {
        // The tests wait until the map's leaders lead. The roles themselves have a gap during each transfer.
        var shards = cluster.Map.Shards;
        var leader = shards[ShardKey.GetShard(grain.GetGrainId(), shards.Length)].Leader;
        return cluster.Silos.Single(silo => silo.Replication.PeerId == leader).Address;
    }

    private static TestSilo HolderOf(ShardSilos cluster, IShardedBasketGrain grain) =>
        cluster.Silos.Single(silo => ShardSilos.ShardsOn(silo).Any(group => group.Name == $"{ShardSilos.Set}.{ShardKey.GetShard(grain.GetGrainId(), Shards)}"));
}
