using Orleans.Replication.Cluster.Shards;

namespace Orleans.Replication.Tests.Cluster.Shards;

/// <summary>The plan with zones, on more shards and stranger layouts than the simulator runs.</summary>
public sealed class ShardZonesTests
{
    [Fact]
    [Trait("Takes", "medium")]
    public void Replicas_spread_as_far_as_the_zones_allow_and_come_to_rest()
    {
        foreach (var random in Enumerable.Range(0, 60).Select(seed => new Random(seed)))
        {
            var cluster = new ShardCluster(random, count: 16, replicas: 3, maxMoves: 4);
            cluster.Start(random.Next(4, 13));
            cluster.Settle();
            var zones = random.Next(1, 6);
            foreach (var silo in cluster.Silos.Keys.Where(_ => random.Next(8) > 0))
                cluster.Zones[silo] = $"{random.Next(zones)}";
            AssertSpread(cluster);
            cluster.Silos.Remove("silo-1");
            AssertSpread(cluster);
            cluster.Silos["silo-1"] = SiloPresence.Active;
            AssertSpread(cluster);
        }
    }

    private static void AssertSpread(ShardCluster cluster)
    {
        cluster.Settle();
        var most = Math.Min(3, CountZones(cluster.Silos.Keys));
        Assert.All(cluster.Map.Shards, shard => Assert.Equal((3, most), (shard.Silos.Count(cluster.Silos.ContainsKey), CountZones(shard.Silos))));

        int CountZones(IEnumerable<string> silos) => silos.DistinctBy(silo => cluster.Zones.GetValueOrDefault(silo, silo)).Count();
    }
}
