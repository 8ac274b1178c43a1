using System.Runtime.CompilerServices;
using Orleans.Replication.Raft.Adapter;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Proposals;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Simulator.Scenarios;
using static Orleans.Replication.Simulator.Breaks;

namespace Orleans.Replication.Simulator;

/// <summary>
/// The two ways in which a late thread can act outside its leadership (SAFETY 27). Both need delays to do harm.
/// </summary>
internal static class LeadershipBreaks
{
    private static readonly ConditionalWeakTable<LeaderTerm, GroupLog> Outlived = [];

    private static readonly Break TakesNextTerm = new(
        "it takes its successor's term", typeof(GroupLog), "StepDownBefore", nameof(Outlive))
    {
        With = new("", typeof(LeaderTerm), nameof(LeaderTerm.Term), nameof(CurrentTerm))
        {
            With = new("", typeof(DotNextCluster), nameof(DotNextCluster.LeaderIn), nameof(AnyLeader)),
        },
    };

    /// <summary>The same break, but the run goes on after the first false message, until an application is harmed.</summary>
    private static readonly Break Unnoticed = new("", typeof(Simulation), nameof(Simulation.Fail), nameof(IgnoreLeaders))
    {
        With = TakesNextTerm,
    };

    private static readonly Break AppendsLate = new(
        "it appends in a later one", typeof(DotNextEngine), nameof(DotNextEngine.Append), nameof(TakeCurrent))
    {
        With = new("", typeof(ProposalRounds), "TryGather", nameof(GatherAnyway)),
        Rule = Rules.ExactlyOnce,
    };

    public static IEnumerable<Break> All => new[]
    {
        TakesNextTerm with { Rule = Rules.OneLeader },
        AppendsLate,
        In(Unnoticed, "a stale read", nameof(DeposedLeaders.A_leader_that_has_stored_the_next_term_gives_no_stale_read))
            with { Rule = Rules.Linearizable },
        In(Unnoticed, "a lost write", nameof(DeposedLeaders.A_leader_that_has_stored_the_next_term_admits_no_emptied_voter))
            with { Rule = Rules.OneHistory },
        In(AppendsLate, "a double write", nameof(DeposedLeaders.A_leader_that_is_elected_again_runs_no_command_twice)),
    }.Select(one => one with { Name = $"leadership: {one.Name}" });

    private static Break In(Break cause, string harm, string scenario) =>
        cause with { Name = harm, World = $"{nameof(DeposedLeaders)}.{scenario}" };

    /// <summary>The leadership then lasts until DotNext leaves its role.</summary>
    private static bool Outlive(GroupLog __instance)
    {
        if (__instance.Leadership is { } leadership)
            Outlived.TryAdd(leadership, __instance);
        return false;
    }

    private static bool CurrentTerm(LeaderTerm __instance, ref long __result) =>
        __instance.HasEnded || !Outlived.TryGetValue(__instance, out var log) || Return(log.Term, out __result);

    private static bool AnyLeader(DotNextCluster __instance, out string? __result) =>
        Return(__instance.Leader?.Peer.Id, out __result);

    private static bool IgnoreLeaders(string rule) => rule != Rules.OneLeader;

    private static void GatherAnyway(CommandEvaluator? ____evaluator, out bool leads) => leads = ____evaluator is not null;

    private static void TakeCurrent(GroupLog ____log, ref LeaderTerm leadership) =>
        leadership = ____log.Leadership ?? leadership;
}
