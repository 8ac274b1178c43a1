using CsCheck;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Tests.Groups.Tables;

namespace Orleans.Replication.Tests.Cluster.Shards;

/// <summary>The records of the shard sets.</summary>
public sealed class ShardTableTests
{
    [Fact]
    public void A_map_is_created_once_and_changed_by_the_planner_that_knows_its_latest_version()
    {
        var table = new TableModel(new ShardTable());
        var created = table.Run(Write(ShardMap.Create(8, 3), expectedVersion: 0));
        Assert.Equal((CommandStatus.VersionMismatch, created.Version), Outcome(table.Run(Write(ShardMap.Create(8, 3), expectedVersion: 0))));

        var changed = table.Run(Write(ShardMap.Create(8, 5), created.Version));
        Assert.Equal(CommandStatus.Ok, changed.Status);
        Assert.Equal((CommandStatus.VersionMismatch, changed.Version), Outcome(table.Run(Write(ShardMap.Create(8, 1), created.Version))));
    }

    [Fact]
    public void The_number_of_shards_never_changes()
    {
        var table = new TableModel(new ShardTable());
        var created = table.Run(Write(ShardMap.Create(8, 3), expectedVersion: 0));
        foreach (var count in new[] { 7, 9 })
            Assert.Equal((CommandStatus.Rejected, created.Version), Outcome(table.Run(Write(ShardMap.Create(count, 3), created.Version))));
    }

    /// <summary>Two different agreements could found two groups.</summary>
    [Fact]
    public void The_agreement_that_founds_a_shard_never_changes()
    {
        var table = new TableModel(new ShardTable());
        var placed = table.Run(Write(Map(["a", "b", "c"], founders: null), expectedVersion: 0));
        var moved = table.Run(Write(Map(["b", "c", "d"], founders: null), placed.Version));
        Assert.Equal(CommandStatus.Ok, moved.Status);

        var founded = table.Run(Write(Map(["b", "c", "d"], "b1 c1 d1"), moved.Version));
        Assert.Equal(CommandStatus.Ok, founded.Status);
        foreach (var other in new[] { null, "b1 c1 d2", "a1 b1 c1", "b1 c1" })
            Assert.Equal((CommandStatus.Rejected, founded.Version), Outcome(table.Run(Write(Map(["b", "c", "d"], other), founded.Version))));
        Assert.Equal(CommandStatus.Ok, table.Run(Write(Map(["c", "d", "e"], "b1 c1 d1"), founded.Version)).Status);

        static ShardMap Map(string[] silos, string? founders) =>
            new(3, [new([.. silos], silos[0],
                founders is null ? null : new([.. founders.Split(' ').Select(folder => new FoundingMember(folder[..1], folder))]))]);
    }

    [Fact]
    public void Written_maps_are_read_back() => Gen.Int[0, int.MaxValue].Sample(
        seed =>
        {
            var random = new Random(seed);
            var cluster = new ShardCluster(random, random.Next(1, 40), 3, maxMoves: 2);
            cluster.Start(random.Next(0, 9));
            cluster.Step();
            cluster.Start(1);
            cluster.Step();
            cluster.Step();
            var read = ShardTable.Decode(ShardTable.Encode(cluster.Map));
            Assert.Equal(cluster.Map.Replicas, read.Replicas);
            Assert.Equal(cluster.Map.Shards.Select(shard => (string.Join(' ', shard.Silos), shard.Leader, shard.Genesis)), read.Shards.Select(shard => (string.Join(' ', shard.Silos), shard.Leader, shard.Genesis)));
        },
        iter: 200);

    private static Command Write(ShardMap map, long expectedVersion) => new(ShardTable.TableName, ShardTable.Key("orders"), ShardTable.Encode(map), expectedVersion);

    private static (CommandStatus Status, long Version) Outcome(CommandResult result) => (result.Status, result.Version);
}
