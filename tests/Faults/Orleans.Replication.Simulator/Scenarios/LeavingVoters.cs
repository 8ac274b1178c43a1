using Orleans.Replication.Raft.Adapter;

namespace Orleans.Replication.Simulator.Scenarios;

internal enum LossOfVote
{
    Demotion,
    Removal,

    /// <summary>The leader appends a write before it has closed its link to the member.</summary>
    RemovalBeforeAWrite,
}

/// <summary>A voter loses its vote, and the others may still need it for an election (SAFETY 33).</summary>
internal static class LeavingVoters
{
    /// <summary>The other voters miss the change. Without their leader, they need the leaving one for a majority.</summary>
    [Scenario]
    public static async Task The_others_elect_when_the_leader_is_lost_during_the_change(Simulation sim, LossOfVote loss)
    {
        var cluster = await Cluster.StartAsync(sim, new() { Voters = sim.Pick(3, 5) });
        var (leader, followers) = (cluster.Leader, cluster.Followers.Take(3).ToList());
        foreach (var fifth in cluster.Followers.Skip(3))
            await leader.CallAsync(group => group.DemoteAsync(fifth.Id));
        var leaving = followers[0];
        await cluster.RequireWriteAsync([leader], Seconds(5));
        await sim.Delay(Seconds(1));

        // While DotNext's lock is taken, the change is in the leader's log, but its links are the former ones.
        var engine = (DotNextEngine)leader.Read(group => group.Started!.Engine);
        leader.CallAsync(_ => engine.Context.Cluster.LockedAsync(StayAsync, CancellationToken.None)).Ignore();
        leader.CallAsync(group => loss == LossOfVote.Demotion
            ? group.DemoteAsync(leaving.Id)
            : group.RemoveAsync(leaving.Id)).Ignore();
        var isInLog = await sim.UntilAsync(Ms(50), () => !engine.Context.Members.IsVoter(leaving.Id), Ms(0.1));
        sim.Require(isInLog, "The change has not begun.");
        foreach (var staying in followers.Skip(1))
            sim.Network[leader.Machine, staying.Machine].Fault = LinkFault.Cut;
        if (loss == LossOfVote.RemovalBeforeAWrite)
            sim.Spawn(() => leader.Client().WriteAsync());

        await sim.Delay(Ms(300));
        leader.Machine.Kill();
        await cluster.RequireWriteAsync(followers, Seconds(60));

        async Task<bool> StayAsync()
        {
            await Task.Delay(Ms(100), engine.Context.Setup.Time);
            return true;
        }
    }

    /// <summary>Only the learner gets the entry, and the next leader drops it.</summary>
    [Scenario]
    public static async Task A_learner_reports_its_own_removal_only_after_the_commit(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim, new() { Voters = 5 });
        var (leader, learner) = (cluster.Leader, cluster.Followers[0]);
        await leader.CallAsync(group => group.DemoteAsync(learner.Id));
        await sim.Delay(Seconds(1));
        var voters = cluster.Followers.Skip(1).ToList();

        // While DotNext's lock is taken, the leader keeps its link to the learner.
        var engine = (DotNextEngine)leader.Read(group => group.Started!.Engine);
        leader.CallAsync(_ => engine.Context.Cluster.LockedAsync(StayAsync, CancellationToken.None)).Ignore();
        foreach (var voter in voters)
            sim.Network[leader.Machine, voter.Machine].Fault = LinkFault.Cut;
        var removal = learner.CallAsync(group => group.RemoveAsync(learner.Id));
        sim.Require(
            await sim.UntilAsync(Ms(600), () => learner.Status.Role == RaftRole.Removed, Ms(1)), "The learner lacks the entry.");
        leader.Machine.Kill();
        await removal;

        await cluster.RequireWriteAsync(voters, Seconds(60));
        sim.Require(
            !cluster.Leader.Read(group => group.IsMember(learner.Id)), "The removal has returned, but the learner is a member.");

        async Task<bool> StayAsync()
        {
            await Task.Delay(Ms(100), engine.Context.Setup.Time);
            return true;
        }
    }

    [Scenario]
    public static async Task A_demoted_voter_reports_its_role_when_the_change_returns(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim);
        await sim.Delay(Seconds(1));
        var (demoted, slow) = (cluster.Followers[0], cluster.Followers[1]);
        slow.Machine.Disk.FlushTime = Ms(sim.Between(10, 500));

        await sim.Pick(demoted, cluster.Leader).CallAsync(group => group.DemoteAsync(demoted.Id));

        sim.Require(demoted.Status.Role == RaftRole.Learner, $"After the call, it is a {demoted.Status.Role}.");
        await cluster.RequireWriteAsync([demoted], Seconds(5));
    }
}
