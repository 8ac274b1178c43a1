using CsCheck;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Rules;

namespace Orleans.Replication.Tests.Cluster.Shards;

/// <summary>The decisions about the placement of shards. <see cref="ShardCluster"/> checks the rules of every step.</summary>
public sealed class ShardPlanTests
{
    [Fact]
    [Trait("Takes", "long")]
    public void Six_silos_have_equal_shares_of_256_shards_also_after_a_silo_has_joined_and_another_was_lost()
    {
        var cluster = new ShardCluster(new Random(1), count: 256, replicas: 3, maxMoves: 8);
        cluster.Start(6);
        cluster.Settle();
        Assert.Equal(0, cluster.Copies);
        RequireEvenShares(cluster, silos: 6);

        cluster.Start(1);
        cluster.Settle();
        Assert.Equal(256 * 3 / 7, cluster.Copies);
        RequireEvenShares(cluster, silos: 7);

        var replicas = cluster.Map.Shards.Count(shard => shard.Silos.Contains("silo-2"));
        cluster.Silos.Remove("silo-2");
        cluster.Settle();
        Assert.InRange(cluster.Copies - (256 * 3 / 7), replicas, replicas + 3);
        RequireEvenShares(cluster, silos: 6);
    }

    [Fact]
    public void A_silo_that_restarts_keeps_its_replicas_and_gets_its_share_of_the_leaders_back()
    {
        var cluster = new ShardCluster(new Random(1), count: 32, replicas: 3, maxMoves: 4);
        cluster.Start(5);
        cluster.Settle();
        foreach (var silo in cluster.Silos.Keys.ToList())
        {
            cluster.Silos[silo] = SiloPresence.Away;
            cluster.Settle();
            Assert.DoesNotContain(cluster.Map.Shards, shard => shard.Leader == silo);
            cluster.Silos[silo] = SiloPresence.Active;
            cluster.Settle();
        }

        Assert.Equal(0, cluster.Copies);
        RequireEvenShares(cluster, silos: 5);
    }

    [Fact]
    public void All_replicas_move_away_from_a_silo_that_leaves()
    {
        var cluster = new ShardCluster(new Random(1), count: 32, replicas: 3, maxMoves: 4);
        cluster.Start(4);
        cluster.Settle();
        cluster.Silos["silo-1"] = SiloPresence.Leaving;
        cluster.Settle();
        Assert.Equal(24, cluster.Copies);
        Assert.DoesNotContain(cluster.Map.Shards, shard => shard.Silos.Contains("silo-1"));
    }

    [Fact]
    public void A_new_silo_that_stops_does_not_block_other_moves()
    {
        var cluster = new ShardCluster(new Random(1), count: 16, replicas: 3, maxMoves: 4);
        cluster.Start(4);
        cluster.Settle();
        cluster.Start(1);
        cluster.Step();
        cluster.Silos["silo-5"] = SiloPresence.Away;
        cluster.Silos["silo-1"] = SiloPresence.Leaving;
        cluster.Settle();
        Assert.Equal([16, 16, 16], cluster.ReplicasPerSilo);
    }

    [Fact]
    public void Shards_keep_their_replicas_when_too_few_silos_remain()
    {
        var cluster = new ShardCluster(new Random(1), count: 8, replicas: 3, maxMoves: 4);
        cluster.Start(3);
        cluster.Settle();
        var map = cluster.Map;
        cluster.Silos["silo-1"] = SiloPresence.Leaving;
        cluster.Settle();
        cluster.Silos.Remove("silo-1");
        cluster.Settle();
        Assert.Equal(map.Shards.Select(shard => shard.Silos), cluster.Map.Shards.Select(shard => shard.Silos));

        cluster.Start(1);
        cluster.Settle();
        Assert.Equal([8, 8, 8], cluster.ReplicasPerSilo);
    }

    [Fact]
    public void When_a_voter_is_lost_the_silo_that_leaves_keeps_its_replica_until_the_lost_one_is_replaced()
    {
        // The shard has moved from c to d, and b was lost before c was removed. Without c and b, two of four voters would remain.
        var map = new ShardMap(3, [new(["a", "b", "d"], "a", new([new("a", "a1"), new("b", "b1"), new("c", "c1")]))]);
        var next = ShardPlan.Next(map, new()
        {
            Silos = new Dictionary<string, SiloPresence> { ["a"] = SiloPresence.Active, ["c"] = SiloPresence.Leaving, ["d"] = SiloPresence.Active },
            Groups = ["abcd".ToDictionary(silo => silo.ToString(), _ => RaftMemberRole.Voter)],
            Prepared = [[]],
            MaxMoves = 1,
        });
        Assert.Equal(["a", "c", "d"], next.Shards[0].Silos.Order());
    }

    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    public void New_shards_are_founded_by_other_silos_when_their_first_silos_are_lost(int replicas)
    {
        var cluster = new ShardCluster(new Random(1), count: 16, replicas, maxMoves: 4);
        cluster.Start(3);
        cluster.Step(speed: 0);
        Assert.All(cluster.Map.Shards, shard => Assert.True(shard.Silos.Length == replicas && shard.Genesis is null));

        cluster.Silos.Clear();
        cluster.Start(3);
        cluster.Settle();
        Assert.All(cluster.Map.Shards, shard => Assert.Equal(shard.Silos.Order(), shard.Genesis!.Founders.Select(founder => founder.Member)));
        Assert.Equal(0, cluster.Copies);
    }

    [Fact]
    public void New_shards_wait_for_a_silo_that_is_away_until_it_is_lost()
    {
        var cluster = new ShardCluster(new Random(1), count: 16, replicas: 3, maxMoves: 4);
        cluster.Start(4);
        cluster.Step(speed: 0);
        cluster.Silos["silo-1"] = SiloPresence.Away;
        cluster.Settle();
        Assert.All(cluster.Map.Shards, shard => Assert.Null(shard.Genesis));

        cluster.Silos.Remove("silo-1");
        cluster.Settle();
        Assert.All(cluster.Map.Shards, shard => Assert.Equal(["silo-2", "silo-3", "silo-4"], shard.Genesis!.Founders.Select(founder => founder.Member)));
    }

    /// <summary>The map may be older than the group, after a restore of the group <c>default</c>.</summary>
    [Fact]
    public void Silos_without_data_do_not_found_a_shard_that_exists_already()
    {
        var next = ShardPlan.Next(new ShardMap(3, [new(["a", "b", "c"], "a", Genesis: null)]), new()
        {
            Silos = "abc".ToDictionary(silo => silo.ToString(), _ => SiloPresence.Active),
            Groups = [null],
            Prepared = [[new("a", FounderState.Member) { Folder = "a1", Restored = "group" }, new("b", FounderState.Member) { Folder = "b1", Restored = "group" }, new("c", FounderState.Ready) { Folder = "c1" }]],
            MaxMoves = 1,
        });
        Assert.Equal(new Genesis([new("a", "a1"), new("b", "b1")], "group"), next.Shards[0].Genesis);
    }

    /// <summary>After a restore of the group <c>default</c>, the set may be created again, and the new map does not know where the data is.</summary>
    [Theory]
    [InlineData("")]
    [InlineData("abc")]
    public void A_shard_stays_on_the_silos_that_have_its_data(string placedOn)
    {
        var reports = "abcdef".Select(silo => new FounderReport($"{silo}", silo < 'd' ? FounderState.Ready : FounderState.Member) { Folder = $"{silo}1", Restored = silo < 'd' ? "" : "group" }).ToList();
        var map = new ShardMap(3, [new([.. placedOn.Select(silo => $"{silo}")], "", Genesis: null)]);
        var facts = new ShardFacts { Silos = reports.ToDictionary(report => report.Peer, _ => SiloPresence.Active), Groups = [null], Prepared = [reports], MaxMoves = 1 };

        // The only silo with data may be the one that has not answered yet.
        Assert.Null(ShardPlan.Next(map, facts with { Prepared = [reports[..3]] }).Shards[0].Genesis);

        var shard = ShardPlan.Next(map, facts).Shards[0];
        Assert.Equal(["d", "e", "f"], shard.Silos.Order());
        Assert.Equal(new Genesis([new("d", "d1"), new("e", "e1"), new("f", "f1")], "group"), shard.Genesis);
    }

    [Theory]
    [InlineData("backup")]
    [InlineData(Incarnation.Unknown)]
    public void Empty_folders_do_not_found_a_shard_that_was_restored_on_other_silos(string restored)
    {
        var next = ShardPlan.Next(new ShardMap(1, [new(["a"], "a", Genesis: null)]), new()
        {
            Silos = "ab".ToDictionary(silo => silo.ToString(), _ => SiloPresence.Active),
            Groups = [null],
            Prepared = [[new("a", FounderState.Ready) { Folder = "a1" }, new("b", FounderState.Ready) { Restored = restored }]],
            MaxMoves = 1,
        });
        Assert.Equal(restored == Incarnation.Unknown ? null : new Genesis([new("b", "")], Incarnation.Unknown), next.Shards[0].Genesis);
    }

    [Fact]
    public void The_map_takes_over_the_voters_of_a_restored_shard()
    {
        var facts = new ShardFacts
        {
            Silos = "abcdef".ToDictionary(silo => silo.ToString(), _ => SiloPresence.Active),
            Groups = ["def".ToDictionary(silo => silo.ToString(), _ => RaftMemberRole.Voter)],
            Incarnations = ["backup"],
            Prepared = [[]],
            MaxMoves = 1,
        };
        var next = ShardPlan.Next(new ShardMap(3, [new(["a", "b", "c"], "a", new([new("a", "a1"), new("b", "b1"), new("c", "c1")]))]), facts);
        Assert.Equal(["d", "e", "f"], next.Shards[0].Silos.Order());
        Assert.Equal("backup", next.Shards[0].Genesis!.Incarnation);
        Assert.Single(next.Shards[0].Replaced);
        Assert.Same(next, ShardPlan.Next(next, facts));
    }

    /// <summary>Silos start, stop, return, leave and are lost at random, while replicas move. A failure reports the seed of the cluster.</summary>
    [Fact]
    [Trait("Takes", "long")]
    public void Random_clusters_follow_the_rules_in_every_step_and_end_balanced() =>
        Gen.Int[0, int.MaxValue].Sample(seed => RunRandomCluster(new Random(seed)), iter: 5_000, print: seed => $"cluster seed {seed}");

    private static void RunRandomCluster(Random random)
    {
        var (count, replicas) = (random.Next(1, 9), random.Next(0, 3) * 2 + 1);
        var cluster = new ShardCluster(random, count, replicas, maxMoves: random.Next(1, 5));
        cluster.Start(random.Next(1, 8));
        for (var events = random.Next(0, 30); events > 0; events--)
        {
            ChangeOneSilo(cluster, random);
            for (var steps = random.Next(0, 6); steps > 0; steps--)
                cluster.Step(speed: 0.5);
        }

        foreach (var silo in cluster.Silos.Keys.ToList())
            cluster.Silos[silo] = SiloPresence.Active;
        cluster.Settle();

        var silos = cluster.Silos.Count;
        Assert.All(cluster.Map.Shards, shard => Assert.Equal(Math.Min(cluster.Map.Replicas, silos), shard.Silos.Count(cluster.Silos.ContainsKey)));
        RequireEven(cluster.ReplicasPerSilo, 1, cluster);
        RequireEven(cluster.LeadersPerSilo, 2, cluster);
    }

    private static void ChangeOneSilo(ShardCluster cluster, Random random)
    {
        var (silo, presence) = cluster.Silos.ElementAt(random.Next(cluster.Silos.Count));
        switch (random.Next(6))
        {
            case 0 when cluster.Silos.Count < 10:
                cluster.Start(1);
                break;
            case 1 or 2:
                cluster.Silos[silo] = presence == SiloPresence.Active ? SiloPresence.Away : SiloPresence.Active;
                break;
            case 3:
                cluster.Silos[silo] = SiloPresence.Leaving;
                break;
            case 4 when cluster.Silos.Count > 1 && cluster.CanSpare(silo):
                cluster.Silos.Remove(silo);
                break;
            case 5:
                cluster.SetReplicas(random.Next(0, 3) * 2 + 1);
                break;
        }
    }

    private static void RequireEvenShares(ShardCluster cluster, int silos)
    {
        var (replicas, leaders) = (cluster.ReplicasPerSilo, cluster.LeadersPerSilo);
        Assert.Equal(silos, replicas.Count);
        Assert.Equal(3 * cluster.Map.Shards.Length, replicas.Sum());
        RequireEven(replicas, 1, cluster);
        RequireEven(leaders, 1, cluster);
    }

    private static void RequireEven(IReadOnlyList<int> numbers, int difference, ShardCluster cluster) =>
        Assert.True(numbers.Max() - numbers.Min() <= difference, $"{string.Join(", ", numbers)} is uneven: {cluster}");
}
