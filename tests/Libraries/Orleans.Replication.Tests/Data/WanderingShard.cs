using Microsoft.Extensions.DependencyInjection;
using Orleans.Hosting;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Raft;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Data;

/// <summary>Three silos, and a shard with one replica that moves while an operator's command uses it.</summary>
public sealed class WanderingShard() : TestSilos(3, silo => silo.AddRaftReplication(options =>
{
    options.Shards[Set] = new() { Count = 1, Replicas = 1 };
    options.LeaderPriorityCheckInterval = TimeSpan.FromMilliseconds(200);

    // A merge of files waits for the next probe. So it is still waiting when the replica leaves.
    options.DiskProbeInterval = TimeSpan.FromHours(1);
}))
{
    internal const string Set = "wandering";
    internal const string Name = Set + ".0";

    internal RaftGroup? ReplicaOn(int silo) => Services(silo).GetRequiredService<ILocalReplicas>().Find(Name);

    /// <summary>Moves the replica to a silo, and waits until the other silos have deleted theirs.</summary>
    internal async Task SettleOnAsync(int target)
    {
        await MoveToAsync(target);
        await Wait.UntilAsync("the other replicas are deleted", () =>
            Task.FromResult(Enumerable.Range(0, 3).All(silo => silo == target || ReplicaOn(silo) is null)));
    }

    /// <summary>Waits until a silo has the only member of the shard. The former replica may still exist.</summary>
    internal Task MoveToAsync(int target) => Wait.UntilAsync($"silo {target} is the only member", async () =>
    {
        var id = this[target].Replication.PeerId;
        if (ShardMaps.Find(this[0].Group, Set) is not ({ Shards: [{ Genesis: not null } shard] } map, var version))
            return false;
        if (shard.Silos.SequenceEqual([id]))
            return ReplicaOn(target) is { IsServing: true, LedMembers: [_] };
        var moved = ShardTable.Encode(map with { Shards = [shard with { Silos = [id], Leader = id }] });
        await this[0].Group.ProposeAsync(new Command(ShardTable.TableName, ShardTable.Key(Set), moved, version));
        return false;
    });

    /// <summary>Moves the replica, and waits until its former silo has deleted it or has decided to keep it.</summary>
    internal async Task LeaveAsync(int from, int to)
    {
        var replica = ReplicaOn(from)!;
        await MoveToAsync(to);
        await Wait.UntilAsync("the replica has left", () => Task.FromResult(ReplicaOn(from) is null || replica.HasLeft));

        // Each round of the silo resets the priority before it decides. The second one begins after that decision.
        for (var round = 0; round < 2; round++)
        {
            replica.LeaderPriority = 1;
            await Wait.UntilAsync("the silo has followed the map", () =>
                Task.FromResult(ReplicaOn(from) is null || replica.LeaderPriority == 0));
        }
    }
}

/// <summary>The tests that share a <see cref="WanderingShard"/>, one after the other.</summary>
[CollectionDefinition]
public sealed class WanderingShardUsers : ICollectionFixture<WanderingShard>;
