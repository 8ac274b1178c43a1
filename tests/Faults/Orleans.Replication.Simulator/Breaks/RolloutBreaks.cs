using HarmonyLib;
using Orleans.Replication.Cluster.Leaving;
using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Membership;
using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Simulator.Applications;
using static Orleans.Replication.Simulator.Breaks;

namespace Orleans.Replication.Simulator;

/// <summary>One break for each condition of a handover of votes (SAFETY 39), and for the removal of a silo.</summary>
internal static class RolloutBreaks
{
    private const string World = "orchestrator";

    public static IEnumerable<Break> All =>
    [
        new("rollout: a demotion before the promotion", typeof(MembershipPolicy), "HandOver", nameof(DemoteFirst), World)
        {
            Rule = VoteMoves.PromotionFirst,
        },
        new("rollout: a vote for a silo that stops", typeof(StopNotices), nameof(StopNotices.Since), nameof(OnlyOfVoters), World)
        {
            Rule = VoteMoves.NoVoteAfterNotice,
            With = new("the learner's answer is ignored", typeof(LeaderMembership), "MayStay", nameof(IfStarted)),
        },
        new("rollout: a vote before the start has passed", typeof(SiloLifetime), nameof(SiloLifetime.Start), nameof(Started), World)
        {
            Rule = VoteMoves.NoVoteBeforeStart,
        },
        new("rollout: an own removal counts before its commit", typeof(Roster), nameof(Roster.IsRemovalCommitted), nameof(True),
            "LeavingVoters.A_learner_reports_its_own_removal_only_after_the_commit"),
        new("rollout: a removal returns before the promotion", typeof(FreedVote), nameof(FreedVote.WaitAsync), nameof(Done),
            $"{nameof(NewMachines)}.{nameof(NewMachines.After_a_removal_the_cluster_survives_the_next_loss_at_once)}"),
    ];

    private static bool DemoteFirst(MembershipFacts facts, out MembershipStep? __result)
    {
        var stopping = facts.Voters.FirstOrDefault(voter => voter is { Stops: true, IsAlive: true } && voter.Id != facts.Leader).Id;
        var isBroken = stopping is not null && facts.Voters.Count == facts.MaxVoters
            && facts.Learners.Any(learner => learner.IsReady);
        return Return(isBroken ? new(MemberChange.Demote, stopping!) : null, out __result) || !isBroken;
    }

    private static bool OnlyOfVoters(StopNotices __instance, string id, out TimeSpan? __result) => Return(null, out __result)
        || Traverse.Create(__instance).Field<IConsensusEngine>("<engine>P").Value.Configuration.Configuration.IsVoter(id);

    private static bool IfStarted(GroupResponse learner, out bool __result) => Return(!learner.Starting, out __result);

    private static bool Started(out StartProgress __result) => Return(StartProgress.Complete, out __result);
}
