using DotNext.Net.Cluster.Consensus.Raft;
using Orleans.Replication.Raft.Adapter;
using Orleans.Replication.Raft.Messages;

namespace Orleans.Replication.Simulator.Scenarios;

/// <summary>Groups without traffic. Their leaders send one message for all groups instead of heartbeats.</summary>
internal static class IdleGroups
{
    [Scenario]
    public static Task One_group_keeps_its_leader_through_calls_and_faults_of_a_follower(Simulation sim) =>
        KeepLeaderAsync(sim, groups: 1);

    /// <summary>Writes do not wake such a group, and its heartbeats are repeated without a list.</summary>
    [Scenario]
    public static Task One_of_many_keeps_its_leader_through_calls_and_faults_of_a_follower(Simulation sim) =>
        KeepLeaderAsync(sim, SharedHeartbeats.ManyGroups);

    /// <summary>The engine only knows its own heartbeats, which are old then. So it would support the candidate.</summary>
    [Scenario]
    public static async Task The_leader_supports_no_candidate(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim);
        await StayIdleAsync(cluster);
        var candidate = cluster.Followers[0].Id;
        await cluster.Leader.CallAsync(async group =>
        {
            var engine = Engine(group);
            RaftRequest request = new() { PreVote = new() { Term = engine.Term, LastIndex = engine.LastIndex, LastTerm = engine.Term } };
            var answer = (PreVoteResult)(await engine.HandleAsync(candidate, request, null!, default)).Result;
            sim.Require(answer == PreVoteResult.RejectedByFollower, $"The leader has answered {answer}.");
        });
    }

    public static async Task BecomeQuiescentAsync(Cluster cluster) => cluster.Sim.Require(
        await cluster.Sim.UntilAsync(
            Seconds(30), () => cluster.Leader.Read(group => Engine(group).Rounds.NextSharedHeartbeat() is not null)),
        "The leader still sends heartbeats of its own.");

    private static async Task KeepLeaderAsync(Simulation sim, int groups)
    {
        var cluster = await Cluster.StartAsync(sim, new() { Groups = groups });
        var (leader, follower, term) = (cluster.Leader, cluster.Followers[0], cluster.Leader.Status.Term);
        foreach (var member in cluster.Members)
        {
            await StayIdleAsync(cluster);
            await cluster.RequireWriteAsync([member], Ms(200));
            await BecomeQuiescentAsync(cluster);
            sim.Require(await member.Client().ReadAsync(patience: Ms(200)), $"A read on {member} has waited.");
        }

        await BecomeQuiescentAsync(cluster);
        await follower.StopAsync();
        await follower.StartAsync();
        sim.Require(await sim.UntilAsync(Seconds(5), () => follower.Status.Leader == leader.Id), $"{follower} finds no leader.");
        await sim.Delay(Seconds(2));
        await StayIdleAsync(cluster);

        // The follower receives no heartbeats, but can still ask for votes.
        sim.Network[leader.Machine, follower.Machine].Fault = LinkFault.Cut;
        await sim.Delay(Seconds(7));
        sim.Require(cluster.Leader == leader && leader.Status.Term == term, $"{leader} has lost the term {term}.");
    }

    /// <summary>Shared heartbeats extend the leader's lease, so they need the same promise as all others (SAFETY S9).</summary>
    private static async Task StayIdleAsync(Cluster cluster)
    {
        await BecomeQuiescentAsync(cluster);
        var (sim, leader) = (cluster.Sim, cluster.Leader);
        for (var end = sim.Now + Seconds(4); sim.Now < end; await sim.Delay(Ms(50)))
        {
            sim.Require(leader.Read(group => Engine(group).HoldsLease), $"{leader} has no lease.");
            foreach (var follower in cluster.Followers)
            {
                sim.Require(follower.Status.Leader == leader.Id, $"{follower} has forgotten its leader.");
                sim.Require(follower.Read(group => group.GetStaleness()) < Seconds(1), $"{follower} is stale.");
                sim.Require(!follower.Read(group => Engine(group).Context.MayVoteFor(follower.Id)), $"{follower} may vote.");
            }
        }
    }

    private static DotNextEngine Engine(RaftGroup group) => (DotNextEngine)group.Started!.Engine;
}
