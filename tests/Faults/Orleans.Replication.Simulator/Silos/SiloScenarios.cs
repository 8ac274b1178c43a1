using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Cluster.Joining;

namespace Orleans.Replication.Simulator.Silos;

/// <summary>Scripts for discovery, joining and the shard controller.</summary>
internal static class SiloScenarios
{
    [Scenario]
    public static Task A_cluster_forms_when_each_lookup_takes_five_seconds(Simulation sim)
    {
        var cluster = new SiloCluster(sim, new() { Names = 3 }) { Names = { Delay = Seconds(5.001) } };
        return StartAsync(cluster, cluster.Silos);
    }

    [Scenario]
    public static async Task A_new_cluster_on_slow_disks_serves_with_the_newest_version(Simulation sim)
    {
        var cluster = new SiloCluster(sim, new());
        foreach (var silo in cluster.Silos)
            silo.Machine.Disk.FlushTime = Seconds(1.5);

        await Task.WhenAll(cluster.Silos.Select(async silo =>
        {
            await silo.StartAsync();
            var version = silo.Read(ReplicationGroups.Default, group => group.ClusterVersion);
            sim.Require(version == ClusterVersions.Newest, $"{silo} serves with version {version}, and refuses collections.");
        }));
    }

    [Scenario]
    public static async Task A_silo_with_a_changed_setting_that_starts_without_a_leader_never_answers(Simulation sim)
    {
        var cluster = new SiloCluster(sim, new() { Shards = 1 });
        await StartAsync(cluster, cluster.Silos);
        await sim.Delay(Seconds(5));
        await Task.WhenAll(cluster.Silos.Select(silo => silo.StopAsync()));
        var changed = cluster.Silos[0];
        changed.Settings = new(Group: SiloCluster.Set);
        await changed.StartAsync();

        await StartAsync(cluster, cluster.Silos.Skip(1).ToList(), all: cluster.Silos);

        await changed.TryReadByProviderAsync();
        while (!await cluster.Silos[1].TryReadByProviderAsync())
            await sim.Delay(Seconds(1));
    }

    [Scenario]
    public static async Task A_silo_that_was_replaced_just_before_the_founding_is_not_a_founder(Simulation sim)
    {
        var cluster = CreateInOrder(sim, new() { Names = 3 });
        var (replaced, late) = (cluster.Silos[0], cluster.Silos[2]);
        cluster.Start(cluster.Silos.Take(2));
        await sim.Delay(Seconds(2));
        replaced.Wipe();
        await sim.Delay(Seconds(1));

        // B has all answers first, and still remembers the silo that is gone.
        sim.Network[replaced.Machine, late.Machine].RoundTrip = Ms(400);
        await StartAsync(cluster, [replaced, late], all: cluster.Silos);
    }

    /// <summary>B has the answer of A, and then waits a long time for that of C.</summary>
    [Scenario]
    public static async Task A_silo_that_waits_for_a_slow_answer_founds_no_second_cluster(Simulation sim)
    {
        var cluster = CreateInOrder(sim, new() { Voters = 1, Names = 3 });
        var (a, b, c) = (cluster.Silos[0], cluster.Silos[1], cluster.Silos[2]);
        cluster.Start([a, c]);
        await sim.Delay(Seconds(1));

        // A and C learn the name of B late. So they have no list when they answer B.
        cluster.Names.Delay = Seconds(100);
        await sim.Delay(Seconds(1));
        cluster.Names.Delay = Ms(1);
        sim.Network[c.Machine, b.Machine].RoundTrip = Seconds(6);
        cluster.Start([b]);
        await sim.Delay(Seconds(90));
        sim.Network[c.Machine, b.Machine].RoundTrip = null;
        await cluster.RequireSettledAsync(cluster.Silos);
    }

    /// <summary>The later silo has the smaller id, and asks while the first one writes its list.</summary>
    [Scenario]
    public static async Task A_silo_that_starts_while_another_writes_its_list_founds_no_second_cluster(Simulation sim)
    {
        var cluster = CreateInOrder(sim, new() { Silos = 2, Voters = 1 });
        cluster.Silos[1].Machine.Disk.FlushTime = Seconds(2);
        cluster.Start([cluster.Silos[1]]);
        await sim.Delay(Seconds(1));
        cluster.Start([cluster.Silos[0]]);
        await sim.Delay(Seconds(5));
        cluster.Silos[1].Machine.Disk.FlushTime = Ms(1);
        await cluster.RequireSettledAsync(cluster.Silos);
    }

    [Scenario]
    public static async Task A_silo_that_restarts_before_it_has_joined_finds_the_successors_of_the_founders(Simulation sim)
    {
        var cluster = CreateInOrder(sim, new() { Silos = 4 });
        var (founders, late) = (cluster.Silos.Take(3).ToList(), cluster.Silos[3]);
        await StartAsync(cluster, founders);
        cluster.Start([late]);
        while (!File.Exists(Path.Combine(late.Machine.Folder, "founders")))
            await sim.Delay(Ms(0.1));
        late.Machine.Kill();
        foreach (var founder in founders)
        {
            founder.Wipe();
            await StartAsync(cluster, [founder], all: founders);
        }

        cluster.Names.Failures = 1;
        cluster.Start([late]);
        await sim.Delay(Seconds(10));
        cluster.Names.Failures = 0;
        await cluster.RequireSettledAsync(cluster.Silos);
    }

    [Scenario]
    public static async Task The_last_founder_returns_with_its_key_and_an_empty_disk(Simulation sim)
    {
        var cluster = new SiloCluster(sim, new() { HasFurtherGroup = true, GracePeriod = Seconds(5) });
        await StartAsync(cluster, cluster.Silos);
        foreach (var founder in cluster.Silos)
        {
            founder.Wipe(keepsKey: founder == cluster.Silos[^1]);
            await StartAsync(cluster, [founder], all: cluster.Silos);
        }
    }

    /// <summary>The leader sends an entry while it flushes it, so the new silo has an entry that no voter has.</summary>
    [Scenario]
    public static async Task A_silo_asks_to_join_again_if_the_leader_has_lost_the_entry_that_added_it(Simulation sim)
    {
        var cluster = CreateInOrder(sim, new() { Silos = 2, Voters = 1 });
        var (leader, late) = (cluster.Silos[0], cluster.Silos[1]);
        await StartAsync(cluster, [leader]);
        await sim.Delay(Seconds(5));
        leader.Machine.Disk.Fault = DiskFault.Hangs;
        cluster.Start([late]);
        sim.Require(
            await sim.UntilAsync(Seconds(30), () => late.Read("default", group => group.IsAdditionInDoubt)),
            "The new silo has not received its entry.");
        await sim.Delay(Seconds(5));
        leader.Machine.LosePower();
        leader.Machine.Disk.Fault = DiskFault.None;
        await StartAsync(cluster, [leader], all: cluster.Silos);
    }

    [Scenario]
    public static async Task A_lost_silo_is_replaced_in_its_shards_while_the_leader_changes_again_and_again(Simulation sim)
    {
        var cluster = new SiloCluster(sim, new() { Silos = 4, Shards = 2, GracePeriod = Seconds(60) });
        await StartAsync(cluster, cluster.Silos);
        var lost = cluster.Silos.Single(silo => silo.Read("default", group => group.Role) == RaftRole.Learner);
        lost.Machine.Kill();
        for (var i = 0; i < 4; i++)
        {
            await sim.Delay(Seconds(35));
            var leader = cluster.LeaderOf("default")!;
            await leader.Machine.Process!.RunAsync(() => leader.Find("default")!.TransferLeadershipAsync());
        }

        foreach (var shard in cluster.Histories.Keys.Skip(1))
        {
            var members = cluster.LeaderOf(shard)!.Read(shard, group => group.GetStatus().Members)!;
            sim.Require(members.All(member => member.Id != lost.PeerId), $"{shard} still counts on {lost}.");
        }
    }

    [Scenario]
    public static async Task A_distant_silo_joins_and_does_not_keep_the_shards_from_being_founded(Simulation sim)
    {
        var cluster = CreateInOrder(sim, new() { Silos = 4, Shards = 1, GracePeriod = Seconds(3600) });
        foreach (var link in sim.Network.LinksOf(cluster.Silos[3].Machine))
            link.RoundTrip = Seconds(1.2);
        cluster.Start(cluster.Silos);
        sim.Require(await sim.UntilAsync(Seconds(200), () => cluster.LeaderOf("s.0") is not null), "The shard is not founded.");
    }

    [Scenario]
    public static async Task A_silo_with_an_old_map_does_not_confirm_that_another_one_stays(Simulation sim)
    {
        var cluster = new SiloCluster(sim, new() { Shards = 1, Replicas = 1 });
        await StartAsync(cluster, cluster.Silos);
        var leader = cluster.LeaderOf("default")!;
        var behind = cluster.Silos.First(silo => silo != leader);
        foreach (var link in sim.Network.LinksOf(behind.Machine))
            link.Fault = LinkFault.Cut;
        sim.Require(await leader.SetLeavingAsync(leader, leaves: true), "The majority has not stored the request.");
        sim.Require(!await behind.SetLeavingAsync(leader, leaves: false), "A request was confirmed, but not stored.");
    }

    [Scenario]
    public static async Task A_replica_is_deleted_although_all_members_that_it_knows_have_left_its_shard(Simulation sim)
    {
        var cluster = new SiloCluster(sim, new() { Shards = 1, Replicas = 1 });
        await StartAsync(cluster, cluster.Silos);
        var first = cluster.LeaderOf("s.0")!;
        sim.Require(await first.SetLeavingAsync(first, leaves: true), "The majority has not stored the request.");
        bool HasJoined(Silo silo) => silo != first && silo.Read("s.0", group => group.Started?.Engine.IsAdmitted) == true;
        sim.Require(await sim.UntilAsync(Seconds(60), () => cluster.Silos.Any(HasJoined)), "The shard does not move.");
        var absent = cluster.Silos.Single(HasJoined);
        absent.Machine.Kill();

        sim.Require(await sim.UntilAsync(Seconds(120), () => first.Find("s.0") is null), "The shard does not move to the third silo.");
        cluster.Start([absent]);
        await cluster.RequireSettledAsync(cluster.Silos, leaving: first);
    }

    [Scenario]
    public static async Task A_silo_beyond_the_limit_gets_the_reason_and_joins_when_there_is_room(Simulation sim)
    {
        JoinClient? last = null;
        var cluster = new SiloCluster(sim, new() { Silos = 7, MaxMembers = 6 })
        {
            Starting = services => last = services.GetRequiredService<JoinClient>(),
        };
        await StartAsync(cluster, [.. cluster.Silos.Take(6)]);
        cluster.Start([cluster.Silos[6]]);
        await sim.Delay(Seconds(10));
        sim.Require(last!.Refusal?.Contains("has 6 members, and MaxMembers is 6", StringComparison.Ordinal) == true, $"{last.Refusal}");
        cluster.Silos[0].Retire();
        await cluster.RequireSettledAsync([.. cluster.Silos.Skip(1)]);
    }

    private static Task StartAsync(SiloCluster cluster, IReadOnlyList<Silo> silos, IReadOnlyList<Silo>? all = null)
    {
        cluster.Start(silos);
        return cluster.RequireSettledAsync(all ?? silos);
    }

    /// <summary>Creates silos whose peer ids are in the order of their machines. The first ones become the founders.</summary>
    private static SiloCluster CreateInOrder(Simulation sim, SiloLayout layout)
    {
        var cluster = new SiloCluster(sim, layout);
        foreach (var (silo, id) in cluster.Silos.Zip(cluster.Silos.Select(silo => silo.PeerId).Order(StringComparer.Ordinal).ToList()))
            silo.PeerId = id;
        return cluster;
    }
}
