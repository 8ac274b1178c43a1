using HarmonyLib;
using Orleans.Replication.Raft.Adapter;
using Orleans.Replication.Raft.Messages;

namespace Orleans.Replication.Simulator.Scenarios;

/// <summary>During a transfer, the leader asks each voter to reserve its vote for the successor (SAFETY S9).</summary>
internal static class ReservedVotes
{
    [Scenario]
    public static async Task A_voter_with_a_promise_votes_only_for_the_successor_that_its_current_leader_has_chosen(
        Simulation sim)
    {
        var cluster = await StartAsync(sim);
        var (leader, voter, successor) = (cluster.Leader, cluster.Followers[0], cluster.Followers[1]);
        var term = leader.Status.Term;

        // Requests of an earlier term and of other members change nothing.
        await HoldAsync(voter, leader, new() { Term = term - 1, Candidate = successor.Id });
        await HoldAsync(voter, successor, new() { Term = term, Candidate = successor.Id });
        sim.Require(!cluster.Members.Any(MayGetVote), "The promise has ended.");

        await HoldAsync(voter, leader, new() { Term = term, Candidate = successor.Id });
        sim.Require(cluster.Members.Where(MayGetVote).SequenceEqual([successor]), "The vote is not reserved.");

        bool MayGetVote(Member candidate) => voter.Read(group => Engine(group).Context.MayVoteFor(candidate.Id));
    }

    [Scenario]
    public static async Task A_voter_that_has_lost_its_leader_reserves_no_vote(Simulation sim)
    {
        var cluster = await StartAsync(sim);
        var (leader, voter, successor) = (cluster.Leader, cluster.Followers[0], cluster.Followers[1]);
        sim.Network[leader.Machine, voter.Machine].Fault = LinkFault.Cut;
        sim.Require(await sim.UntilAsync(Seconds(30), () => voter.Status.Leader is null), "It still has a leader.");

        await HoldAsync(voter, leader, new() { Term = voter.Status.Term, Candidate = successor.Id });

        sim.Require(voter.Read(group => Engine(group).Context.Promise.ReservedFor) is null, "The vote is reserved.");
    }

    /// <summary>Such messages would restart the successor's election timer, and all voters would wait for it.</summary>
    [Scenario]
    public static async Task A_successor_refuses_late_messages_of_the_leader_that_has_stepped_down(Simulation sim)
    {
        var cluster = await StartAsync(sim);
        var (leader, successor) = (cluster.Leader, cluster.Followers[0]);
        var term = leader.Status.Term;
        RaftRequest heartbeat = new() { Append = new() { Term = term } };
        await successor.CallAsync(async group =>
        {
            var engine = Engine(group);
            var early = await engine.HandleAsync(leader.Id, heartbeat, null!, CancellationToken.None);
            sim.Require(early.Refused.Length == 0, "A heartbeat of the leader is refused.");

            await VotingOf(group).HandleHoldAsync(leader.Id, new() { Term = term, Candidate = successor.Id, SteppedDown = true });

            var late = await engine.HandleAsync(leader.Id, heartbeat, null!, CancellationToken.None);
            sim.Require(late.Refused.Length > 0, "A late heartbeat is accepted.");
            var promise = engine.HandleSharedHeartbeat(leader.Id, new() { Term = term }, new(TimeProvider.System));
            sim.Require(promise is null, "A late shared heartbeat gets a promise.");
        });
    }

    private static async Task<Cluster> StartAsync(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim);
        await cluster.RequireWriteAsync([cluster.Leader], Seconds(5));
        await sim.Delay(Seconds(1));
        return cluster;
    }

    private static Task HoldAsync(Member voter, Member sender, Hold hold) =>
        voter.CallAsync(group => VotingOf(group).HandleHoldAsync(sender.Id, hold).AsTask());

    /// <summary>Behind the check of <see cref="Leaders"/>, which would report a request that no leader has sent.</summary>
    private static Voting VotingOf(RaftGroup group) => Traverse.Create(Engine(group)).Field<Voting>("_voting").Value;

    private static DotNextEngine Engine(RaftGroup group) => (DotNextEngine)group.Started!.Engine;
}
