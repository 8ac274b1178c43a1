namespace Orleans.Replication.Simulator.Scenarios;

/// <summary>Changes of the members that some of them miss.</summary>
internal static class Members
{
    [Scenario]
    public static async Task A_removed_member_is_added_again_by_a_leader_that_its_log_lacks(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim, new() { Spares = 1 });
        var (leader, removed, spare) = (cluster.Leader, cluster.Followers[0], cluster["D"]);
        await leader.CallAsync(group => group.RemoveAsync(removed.Id));
        await sim.Delay(Seconds(10));
        await leader.CallAsync(group => group.AddVoterAsync(spare.Peer));
        await sim.Delay(Seconds(2));
        await leader.CallAsync(group => group.TransferLeadershipAsync(spare.Id));
        await spare.CallAsync(group => group.AddLearnerAsync(removed.Peer));
        await cluster.RequireWriteAsync([removed], Seconds(60));
    }

    [Scenario]
    public static async Task A_voter_elects_a_member_that_it_knows_as_a_learner(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim, new() { Spares = 1 });
        var (a, b, c, d) = (cluster["A"], cluster["B"], cluster["C"], cluster["D"]);
        await b.CallAsync(group => group.AddLearnerAsync(d.Peer));
        await sim.Delay(Seconds(10));
        c.Machine.Kill();
        await cluster.RequireWriteAsync([d], Seconds(10));
        await b.CallAsync(group => group.AddVoterAsync(d.Peer));
        await b.CallAsync(group => group.RemoveAsync(a.Id));
        await cluster.RequireWriteAsync([d], Seconds(10));
        a.Machine.Kill();
        b.Machine.Kill();
        await c.StartAsync();
        await cluster.RequireWriteAsync([d], Seconds(20));
    }

    [Scenario]
    public static async Task A_voter_with_an_empty_disk_joins_although_another_empty_node_has_answered_first(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim, new() { Spares = 2 });
        Member[] empty = [cluster["A"], cluster["E"]], full = [cluster["B"], cluster["C"]];
        await cluster.RequireWriteAsync(full, Seconds(10));
        foreach (var member in cluster.Members)
            member.Machine.Kill();
        foreach (var member in empty)
        {
            member.Wipe();
            member.Voters = [.. cluster.Members.Where(other => other != member).Select(other => other.Peer)];
            await member.StartAsync();
        }

        await sim.Delay(Seconds(5));
        await Task.WhenAll(full.Select(member => member.StartAsync()));
        await cluster.RequireWriteAsync([cluster["A"]], Seconds(30));
    }

    [Scenario]
    public static async Task Voters_elect_after_their_leader_died_while_they_flushed_a_configuration(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim, new() { Spares = 1 });
        var (leader, spare) = (cluster.Leader, cluster["D"]);
        await leader.CallAsync(group => group.AddLearnerAsync(spare.Peer));
        await cluster.RequireWriteAsync([spare], Seconds(20));
        await sim.Delay(Seconds(10));
        var others = cluster.Followers;
        new Conditions(Ms(500), Ms(1), 1000, 0).Apply(sim);
        sim.Spawn(() => leader.CallAsync(group => group.PromoteAsync(spare.Id)));
        sim.Require(await sim.UntilAsync(Seconds(5), () => others.Any(HasFourVoters)), "No promotion.");
        leader.Machine.Kill();
        await cluster.RequireWriteAsync(others, Seconds(60));

        static bool HasFourVoters(Member member) => member.Status.Members.All(one => one.Role == RaftMemberRole.Voter);
    }

    [Scenario]
    public static async Task A_change_of_the_members_ends_with_a_documented_error_when_the_disk_of_its_leader_fails(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim, new() { Voters = 5 });
        var leader = cluster.Leader;
        foreach (var follower in cluster.Followers)
            follower.Machine.Disk.FlushTime = Seconds(2);

        // The leader waits until a successor has this write.
        sim.Spawn(() => leader.Client().WriteAsync());
        var change = leader.CallAsync(group => group.RemoveAsync(leader.Id));
        await sim.Delay(Ms(100));
        leader.Machine.Disk.Fault = DiskFault.Errors;
        await leader.CallAsync(group =>
        {
            group.Started!.Health.Fail("Its log failed.", new IOException("Input/output error"));
            return Task.CompletedTask;
        });
        await Task.WhenAny(change);
        sim.Require(change.Exception?.InnerException is null or RaftException, $"The change has ended with {change.Exception}");
    }

    [Scenario]
    public static async Task A_learner_keeps_its_leader_after_the_timeouts_were_raised(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim, new() { Spares = 1 });
        var (leader, learner, changes) = (cluster.Leader, cluster["D"], 0);
        await leader.CallAsync(group => group.AddLearnerAsync(learner.Peer));
        await cluster.RequireWriteAsync([learner], Seconds(20));
        await leader.CallAsync(group =>
            group.ChangeSettingsAsync(now => now with { MinElectionTimeout = Seconds(3), MaxElectionTimeout = Seconds(9) }));
        await sim.Delay(Seconds(5));
        learner.Read(group => group).LeaderChanged += _ => changes++;
        await sim.Delay(Seconds(30));
        sim.Require(changes == 0, $"The learner's leader has changed {changes} times.");
    }

    [Scenario]
    public static async Task A_learner_with_a_slow_disk_keeps_its_leader(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim, new() { Spares = 1 });
        var (leader, learner, changes) = (cluster.Leader, cluster["D"], 0);
        await leader.CallAsync(group => group.AddLearnerAsync(learner.Peer));
        learner.Machine.Disk.FlushTime = Seconds(1.5);
        for (var write = 0; write < 15; write++)
        {
            if (write == 5)
                learner.Read(group => group).LeaderChanged += _ => changes++;
            await cluster.RequireWriteAsync([learner], Seconds(30));
        }

        sim.Require(changes == 0, $"The learner's leader has changed {changes} times.");
    }

    [Scenario]
    public static async Task A_founder_with_an_empty_disk_is_a_voter_again_if_its_options_list_only_its_peers(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim);
        var founder = cluster.Followers[0];
        founder.Wipe();
        founder.Voters = [.. cluster.Founders.Where(peer => peer != founder.Peer)];
        await founder.StartAsync();
        sim.Require(await sim.UntilAsync(Seconds(20), () => founder.Status.Role == RaftRole.Follower), "It is not a voter.");
    }

    /// <summary>The voters then agree on another group. What they knew of the lost folder must not count in it.</summary>
    [Scenario]
    public static async Task A_group_is_founded_again_if_the_only_voter_that_has_founded_it_loses_its_disk(Simulation sim)
    {
        var cluster = new Cluster(sim, new());
        var (first, others) = (cluster["A"], new[] { cluster["B"], cluster["C"] });
        await Task.WhenAll(others.Select(member => member.StartAsync()));
        foreach (var member in others)
        {
            var replica = member.Read(group => group.Replica!);
            sim.Delays.HoldAt(
                member.Machine.Process!,
                (at, _) => at.Method == "Admission.RunAsync" && replica.FoundingStatus.Agreement is not null);
        }

        await first.StartAsync();
        await sim.Delay(Seconds(10));
        sim.Require(first.Read(group => group.Replica!.Incarnation) is not null, "A has not founded the group.");
        sim.Require(others.All(member => member.Read(group => group.Replica!.Incarnation) is null), "A is not alone.");

        first.Wipe();
        foreach (var member in others)
            member.Machine.Kill();
        await Task.WhenAll(cluster.Members.Select(member => member.StartAsync()));
        await cluster.RequireWriteAsync([first], Seconds(30));
    }

    [Scenario]
    public static async Task The_grace_period_of_a_dead_voter_survives_changes_of_the_leader(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim, new()
        {
            Spares = 1,
            Configure = options => (options.ReplaceDeadVoters, options.DeadVoterGracePeriod) = (true, Seconds(100)),
        });
        var spare = cluster["D"];
        await cluster["A"].CallAsync(group => group.AddLearnerAsync(spare.Peer));
        cluster["C"].Machine.Kill();
        for (var i = 0; i < 2; i++)
        {
            await sim.Delay(Seconds(45));
            await cluster.Leader.CallAsync(group => group.TransferLeadershipAsync());
        }

        sim.Require(spare.Status.Role == RaftRole.Learner, "The voter was replaced before its grace period had ended.");
        sim.Require(await sim.UntilAsync(Seconds(30), () => spare.Status.Role != RaftRole.Learner), "The voter was not replaced.");
    }
}
