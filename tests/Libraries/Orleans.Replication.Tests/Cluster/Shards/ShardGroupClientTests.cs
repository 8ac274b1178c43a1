using Microsoft.Extensions.DependencyInjection;
using Orleans.Hosting;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Hosting;
using Orleans.Replication.Raft;
using Orleans.Replication.Tests.Groups;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Cluster.Shards;

/// <summary>Three silos, and a shard with one replica that the tests move.</summary>
public sealed class MovableShard() : TestSilos(3, silo => silo.AddRaftReplication(options =>
{
    options.Shards[Set] = new() { Count = 1, Replicas = 1 };
    options.LeaderPriorityCheckInterval = TimeSpan.FromMilliseconds(200);
}))
{
    private const string Set = "movable";
    private const string Name = Set + ".0";

    /// <summary>The silo with the replica.</summary>
    internal int Holder => Enumerable.Range(0, 3)
        .Single(silo => Host(silo).PeerId == ShardMaps.Find(this[0].Group, Set)!.Value.Map.Shards[0].Silos[0]);

    internal IGroupClient ClientOf(int silo) => Services(silo).GetRequiredKeyedService<IGroupClient>(Name);

    /// <summary>The client that states use. It finds the shard through the catalog.</summary>
    internal IGroupClient RoutedClientOf(int silo) => Services(silo).GetRoute(DataNames.States, Set, Set).All().Single();

    /// <summary>Moves the replica to a silo, and waits until the other silos have none.</summary>
    internal Task MoveToAsync(int target) => Wait.UntilAsync($"silo {target} has the only replica", async () =>
    {
        var (map, version) = ShardMaps.Find(this[0].Group, Set)!.Value;
        var id = Host(target).PeerId;
        if (map.Shards[0] is { Genesis: not null } shard && !shard.Silos.SequenceEqual([id]))
        {
            var moved = map with { Shards = [shard with { Silos = [id], Leader = id }] };
            await this[0].Group.ProposeAsync(new Command(ShardTable.TableName, ShardTable.Key(Set), ShardTable.Encode(moved), version));
            return false;
        }

        return Host(target).Find(Name) is { Role: RaftRole.Leader } && Enumerable.Range(0, 3).Count(silo => Host(silo).Find(Name) is not null) == 1;
    });

    private ReplicationHost Host(int silo) => Services(silo).GetRequiredService<ReplicationHost>();
}

/// <summary>The tests that share a <see cref="MovableShard"/>, one after the other.</summary>
[CollectionDefinition]
public sealed class MovableShardUsers : ICollectionFixture<MovableShard>;

/// <summary>The contract, on a shard. The client under test starts on the silo with the replica, or on another one.</summary>
public abstract class ShardGroupClientContract(MovableShard shard, bool startsHere, bool moves, bool isRouted = false) : GroupClientContract
{
    private readonly int _silo = (shard.Holder + (startsHere ? 0 : 1)) % 3;

    private protected override IGroupClient Client => isRouted ? shard.RoutedClientOf(_silo) : shard.ClientOf(_silo);

    private protected override IGroupClient Other => shard.ClientOf((_silo + 1) % 3);

    private protected override bool IsHere => shard.Holder == _silo;

    private protected override Task MoveAsync() => moves ? shard.MoveToAsync(IsHere ? (_silo + 2) % 3 : _silo) : Task.CompletedTask;
}

[Collection<MovableShardUsers>, Trait("Takes", "long")]
public sealed class ShardHereContractTests(MovableShard shard) : ShardGroupClientContract(shard, startsHere: true, moves: false);

[Collection<MovableShardUsers>, Trait("Takes", "long")]
public sealed class ShardElsewhereContractTests(MovableShard shard) : ShardGroupClientContract(shard, startsHere: false, moves: false);

[Collection<MovableShardUsers>, Trait("Takes", "long")]
public sealed class ShardRoutedContractTests(MovableShard shard) : ShardGroupClientContract(shard, startsHere: false, moves: false, isRouted: true);

[Collection<MovableShardUsers>, Trait("Takes", "long")]
public sealed class ShardLeavingContractTests(MovableShard shard) : ShardGroupClientContract(shard, startsHere: true, moves: true);

[Collection<MovableShardUsers>, Trait("Takes", "long")]
public sealed class ShardArrivingContractTests(MovableShard shard) : ShardGroupClientContract(shard, startsHere: false, moves: true);
