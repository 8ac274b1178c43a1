namespace Orleans.Replication.Simulator.Scenarios;

internal enum Promotion
{
    Received,

    /// <summary>The others count on the vote of a member that is a learner in its own log.</summary>
    Missed,
}

/// <summary>One long flush, as in a pause of the process, must not delay the next election (SAFETY S19).</summary>
internal static class LongFlushes
{
    /// <summary>The election needs all three remaining voters.</summary>
    [Scenario]
    public static async Task A_new_voter_votes_at_once_after_a_long_flush_as_a_learner(Simulation sim, Promotion promotion)
    {
        var cluster = await Cluster.StartAsync(sim, new() { Spares = 1 });
        var (leader, spare) = (cluster.Leader, cluster["D"]);
        await leader.CallAsync(group => group.AddLearnerAsync(spare.Peer));
        await cluster.RequireWriteAsync([spare], Seconds(20));
        await HangAsync(cluster, spare);
        await sim.Delay(Seconds(3));
        var others = cluster.Followers;

        sim.Spawn(() => Task.WhenAny(leader.CallAsync(group => group.PromoteAsync(spare.Id))));
        sim.Require(await sim.UntilAsync(Seconds(5), () => HasFourVoters(leader), Ms(0.05)), "The promotion has not begun.");
        if (promotion == Promotion.Missed)
            sim.Network[leader.Machine, spare.Machine].Fault = LinkFault.Cut;
        var receivers = others.Where(member => promotion == Promotion.Received || member != spare).ToList();
        sim.Require(await sim.UntilAsync(Seconds(5), () => receivers.All(HasFourVoters), Ms(0.05)), "The promotion has not arrived.");
        leader.Machine.Kill();

        await cluster.RequireWriteAsync(others, Seconds(8));
    }

    /// <summary>It may be the only voter with the last entry. Its timer shows in the time for which it knows its lost leader.</summary>
    [Scenario]
    public static async Task A_new_voter_is_a_candidate_at_once_after_a_long_flush_as_a_learner(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim, new() { Voters = 1, Spares = 1 });
        var (leader, spare) = (cluster.Leader, cluster["B"]);
        await leader.CallAsync(group => group.AddLearnerAsync(spare.Peer));
        await cluster.RequireWriteAsync([spare], Seconds(20));
        await HangAsync(cluster, spare);
        await sim.Delay(Seconds(3));

        sim.Spawn(() => Task.WhenAny(leader.CallAsync(group => group.PromoteAsync(spare.Id))));
        sim.Require(await sim.UntilAsync(Seconds(5), () => spare.Status.Role == RaftRole.Follower, Ms(0.05)), "No promotion.");
        leader.Machine.Kill();

        sim.Require(await sim.UntilAsync(Seconds(5), () => spare.Status.Leader is null), "It still waits for its leader.");
    }

    /// <summary>A pause can also lengthen a round trip that the leader measures, or a flush of any voter.</summary>
    [Scenario]
    public static async Task Three_of_four_voters_elect_soon_after_a_pause_during_a_promotion(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim, new() { Spares = 1 });
        var (leader, spare) = (cluster.Leader, cluster["D"]);
        await leader.CallAsync(group => group.AddLearnerAsync(spare.Peer));
        await cluster.RequireWriteAsync([spare], Seconds(20));
        await sim.Delay(Seconds(2));
        sim.Spawn(() => Task.WhenAny(leader.CallAsync(group => group.PromoteAsync(spare.Id))));
        sim.Require(await sim.UntilAsync(Seconds(5), () => HasFourVoters(leader), Ms(0.05)), "The promotion has not begun.");

        await sim.Delay(Ms(sim.Between(0.05, 10)));
        var paused = cluster.Members.Where(_ => sim.Chance(0.6)).Select(member => member.Machine.Process!).ToList();
        paused.ForEach(process => process.Pause());
        await sim.Delay(Seconds(11));
        paused.ForEach(process => process.Resume());
        await sim.Delay(Ms(sim.Between(0.05, 300)));
        leader.Machine.Kill();

        await cluster.RequireWriteAsync([.. cluster.Members.Where(member => member != leader)], Seconds(10));
    }

    private static bool HasFourVoters(Member member) => member.Status.Members.Count(one => one.Role == RaftMemberRole.Voter) == 4;

    private static async Task HangAsync(Cluster cluster, Member member)
    {
        await cluster.Sim.Delay(Seconds(2));
        member.Machine.Disk.Fault = DiskFault.Hangs;
        await cluster.RequireWriteAsync([cluster.Leader], Seconds(10));
        await cluster.Sim.Delay(Seconds(11));
        member.Machine.Disk.Fault = DiskFault.None;
    }
}
