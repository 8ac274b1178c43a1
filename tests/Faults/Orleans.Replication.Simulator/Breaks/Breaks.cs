using HarmonyLib;
using Orleans.Replication.Cluster.Backups;
using Orleans.Replication.Cluster.Discovery;
using Orleans.Replication.Cluster.Identity;
using Orleans.Replication.Cluster.Leaving;
using Orleans.Replication.Cluster.Moves;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Providers.Clustering.Membership;
using Orleans.Replication.Providers.Storage.IdleStreams;
using Orleans.Replication.Providers.Storage.Migrations;
using Orleans.Replication.Raft.Adapter;
using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Proposals;
using Orleans.Replication.Raft.Reads;
using Orleans.Replication.Raft.Rules;
using Orleans.Replication.Raft.Snapshots;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Raft.Upkeep;
using Orleans.Replication.Raft.Versions;
using Orleans.Replication.Simulator.Silos;

namespace Orleans.Replication.Simulator;

/// <summary>A deliberate break of one rule: a replacement runs before, or in place of, a method of the product.</summary>
internal sealed record Break(string Name, Type Type, string Method, string Replacement, string World = "groups")
{
    /// <summary>The rule whose check must find the break; null for any.</summary>
    public string? Rule { get; init; }

    /// <summary>The break of a second guard, which would prevent the harm of this one.</summary>
    public Break? With { get; init; }

    public bool Changes(string className) => Type.Name == className || With?.Changes(className) == true;

    /// <summary>Changes the product in this process.</summary>
    public void Apply()
    {
        With?.Apply();
        new Harmony("break").Patch(
            AccessTools.DeclaredMethod(Type, Method) ?? AccessTools.DeclaredPropertyGetter(Type, Method)
                ?? throw new MissingMethodException(Type.Name, Method),
            prefix: new HarmonyMethod(AccessTools.DeclaredMethod(typeof(Breaks), Replacement)
                ?? AccessTools.DeclaredMethod(typeof(PipelineBreaks), Replacement)
                ?? AccessTools.DeclaredMethod(typeof(LeadershipBreaks), Replacement)
                ?? AccessTools.DeclaredMethod(typeof(ReadLeaseBreaks), Replacement)
                ?? AccessTools.DeclaredMethod(typeof(PointBreaks), Replacement)
                ?? AccessTools.DeclaredMethod(typeof(BatchBreaks), Replacement)
                ?? AccessTools.DeclaredMethod(typeof(ContractBreaks), Replacement)
                ?? AccessTools.DeclaredMethod(typeof(RolloutBreaks), Replacement)
                ?? AccessTools.DeclaredMethod(typeof(StateRuleBreaks), Replacement)));
    }
}

/// <summary>
/// The test of the simulator itself: random seeds must find each of these breaks. Only they change what the product
/// does.
/// </summary>
internal static class Breaks
{
    public static IReadOnlyList<Break> All { get; } =
    [
        new("one copy commits", typeof(CommitRule), nameof(CommitRule.OfLeader), nameof(CommitTheHighest)),
        new("no wait for the flush", typeof(GroupLog), "AcknowledgeAsync", nameof(WaitOnlyAsLeader)) { Rule = Rules.Flushed },
        new("terms of entries are not compared", typeof(GroupLog), "Contains", nameof(ContainsAnyTerm)),
        new("two votes in a term", typeof(GroupLog), nameof(GroupLog.IsVotedFor), nameof(True)) { Rule = Rules.OneLeader },
        new("reads ask nobody", typeof(ReadIndexSource), nameof(ReadIndexSource.WaitAsync), nameof(Completed)),
        new("any request confirms a leader", typeof(ReadRule), nameof(ReadRule.IsConfirmedBy), nameof(True),
            World: "FollowerReads.A_leader_with_only_a_learner_or_a_minority_confirms_no_read"),
        new("a lease needs no majority", typeof(LeaseRule), nameof(LeaseRule.IsHeld), nameof(True)),
        new("a lease outlasts its promises", typeof(LeaseRule), nameof(LeaseRule.LengthOf), nameof(TenSeconds)),
        new("sessions keep no results", typeof(SessionTable), nameof(SessionTable.Record), nameof(Nothing)),
        .. PipelineBreaks.All,
        .. LeadershipBreaks.All,
        .. ReadLeaseBreaks.All,
        .. StateRuleBreaks.All,
        .. PointBreaks.All,
        .. BatchBreaks.All,
        .. ActivationBreaks.All,
        .. StoppingCallBreaks.All,
        .. ContractBreaks.All,
        .. FailedWriteBreaks.All,
        .. RolloutBreaks.All,
        new("an unknown outcome is a refusal", typeof(PendingCommand), nameof(PendingCommand.InDoubt), nameof(Zero)),
        new("watches get no signal", typeof(RecordWatches), nameof(RecordWatches.Signal), nameof(Nothing)),
        new("the version rises without all", typeof(VersionKeeper), "FindObstacles", nameof(NoReports)),
        new("no earlier entry is tried", typeof(PeerProgress), nameof(PeerProgress.TakeBack), nameof(Nothing)),
        new("no snapshot is sent", typeof(SnapshotTransfers), nameof(SnapshotTransfers.Ensure), nameof(Nothing)),
        new("a failed replica stays closed", typeof(RaftGroup), "Recover", nameof(Nothing)),
        new("a leader with a hanging disk stays", typeof(GiveWayRule), nameof(GiveWayRule.IsDiskTooSlow), nameof(False)),
        new("a leader with stalled entries stays", typeof(GiveWayRule), nameof(GiveWayRule.IsStalled), nameof(False)),
        new("elections ignore slow disks", typeof(Candidacy), nameof(Candidacy.OnCandidate), nameof(Nothing)),
        new("no vote for a new voter", typeof(VoteRule), nameof(VoteRule.MayBeNewVoter), nameof(False)),
        new("a voter gets its demotion early", typeof(ConfigurationRule), nameof(ConfigurationRule.FindWithheld),
            nameof(Nothing), World: "LeavingVoters.The_others_elect_when_the_leader_is_lost_during_the_change.Demotion"),
        new("a voter gets its removal early", typeof(ConfigurationRule), nameof(ConfigurationRule.FindWithheld),
            nameof(Nothing),
            World: "LeavingVoters.The_others_elect_when_the_leader_is_lost_during_the_change.RemovalBeforeAWrite"),
        new("slow voters get no more time", typeof(VoteRound), nameof(VoteRound.IsWon), nameof(IsDecided),
            World: "Failover.A_candidate_that_is_always_refused_by_one_voter_waits_for_several_slow_ones.BeyondFirstWait"),
        new("streams keep the registrations of former agents", typeof(Registrations), nameof(Registrations.CanUnregister), nameof(False),
            World: "StreamsLeftovers.A_record_with_the_agents_of_two_running_silos_is_removed"),
        new("streams lose a registration that was renewed", typeof(MigrationSteps), nameof(MigrationSteps.HasVersionAsync), nameof(TrueTask),
            World: "StreamsLeftovers.An_agent_that_registers_again_beside_a_former_one_keeps_its_registration"),
        new("queues have no limit", typeof(QueueSpace), nameof(QueueSpace.TryTake), nameof(TakeAlways)) { Rule = Rules.Bounded },
        new("queues free no space", typeof(PendingCommand), nameof(PendingCommand.LetGo), nameof(Nothing)) { Rule = Rules.Bounded },
        new("no snapshot is taken", typeof(SnapshotTaker), nameof(SnapshotTaker.OnApplied), nameof(Nothing)) { Rule = Rules.Bounded },
        new("a lost founder is awaited", typeof(WitnessRules), nameof(WitnessRules.FindList), nameof(Nothing), World: "silos"),
        new("a lost silo keeps its shards", typeof(ShardBalancer), "PresenceOf", nameof(Away), World: "silos"),
        new("any incarnation replaces a group", typeof(ClusterFolders), nameof(ClusterFolders.MayReplace), nameof(True), World: "mistakes"),
        new("a former shard serves", typeof(Shard), nameof(Shard.IsOther), nameof(False), World: "mistakes"),
        new("a former group serves", typeof(GroupIdentities), nameof(GroupIdentities.RefuseGroup), nameof(Nothing), World: "mistakes"),
        new("an older copy serves", typeof(GroupIdentities), "RefuseOlderCopy", nameof(Nothing), World: "mistakes"),
        new("a removal moves no shards", typeof(ShardDrain), nameof(ShardDrain.RunAsync), nameof(Done), World: "mistakes"),
        new("a cut holds no write", typeof(HoldTable), nameof(HoldTable.Defers), nameof(False), World: "backups") { Rule = CutCheck.OneCut },
        new("a cut ignores an early end", typeof(LocalBackupSource), "HasHeld", nameof(True), World: "backups") { Rule = CutCheck.OneCut },
        new("a cut keeps later writes", typeof(RewindPoint), nameof(RewindPoint.Note), nameof(Nothing), World: "backups") { Rule = CutCheck.OneCut },
        new("the holds of a cut have no limit", typeof(HoldExpiry), "EndAsync", nameof(Done),
            World: $"{nameof(BackupsWorld)}.{nameof(BackupsWorld.A_backup_delays_writes_by_less_than_a_second_and_a_lost_one_stops_no_group)}"),
        new("the leader prefetches nothing", typeof(CommandPrefetch), "Collect", nameof(Zero),
            World: "SlowReads.Slow_reads_for_writes_overlap"),
        new("a follower prefetches nothing", typeof(EntryApplier), "Collect", nameof(Nothing),
            World: "SlowReads.Slow_reads_for_differences_overlap_on_followers"),
        new("a move holds no writes", typeof(MoveGates), nameof(MoveGates.FindReason), nameof(Nothing), World: "moves"),
        new("a move switches before the last changes", typeof(MoveRules), nameof(MoveRules.MaySwitch), nameof(True), World: "moves"),
        .. Catalog.ScenarioNames.Where(name => name.StartsWith("Handovers.", StringComparison.Ordinal)).Select(name => new Break(
            $"a successor waits for its timer, in {name}", typeof(Candidacy), nameof(Candidacy.StartElectionAsync), nameof(Done), name)),
        .. Catalog.ScenarioNames.Where(name => name.StartsWith("IdleGroups.One", StringComparison.Ordinal)).Select(name => new Break(
            $"shared heartbeats bind no voter, in {name}", typeof(EngineContext), nameof(EngineContext.MayVoteFor), nameof(True), name)),
        new("a stopping silo waits for a majority", typeof(ShutdownLimit), "BeginAsync", nameof(Done),
            World: "Restarts.The_last_silo_stops_without_waiting_for_a_majority"),
        new("ordinary grains use Orleans' directory", typeof(Applications.Settings), "UsesRaftDirectory", nameof(False),
            World: "DirectoryForAll.A_rollout_keeps_calls_linearizable_and_loses_no_save"),
        new("a joining silo does not show its directory", typeof(Providers.GrainDirectories.SameDirectory), "Mark", nameof(Nothing),
            World: "DirectorySwitches.Of_silos_that_differ_and_start_together_only_one_kind_serves"),
        new("the directories of classes are not compared", typeof(Providers.GrainDirectories.SameDirectory), "TryCompareClasses",
            nameof(True), World: "DirectorySwitches.A_class_changes_its_directory_only_with_all_silos_stopped.ToRaft"),
        new("each entry of a stopping silo has its own command", typeof(Providers.GrainDirectories.JointRemovals), "TryJoinAsync",
            nameof(FalseTask), World: "DirectoryLoad.The_removals_of_a_stopping_silo_share_their_commands"),
        new("an outage ends the cleanup of the directory", typeof(Providers.GrainDirectories.RaftGrainDirectory), "IsOutage",
            nameof(False), World: "DirectoryLoad.The_cleanup_continues_after_an_outage"),
        new("a migrating grain always keeps its state", typeof(Data.MigratingCopies), nameof(Data.MigratingCopies.Distrust),
            nameof(Nothing), World: "CarriedStates.A_state_that_was_carried_past_another_activation_is_dropped"),
        new("a lease is ended from a copied folder while its holder runs", typeof(Providers.GrainDirectories.HolderNote),
            nameof(Providers.GrainDirectories.HolderNote.IsSupersededBy), nameof(True),
            World: "FormerLeases.Calls_stay_linearizable_when_a_silo_starts_on_a_copy_of_a_running_one")
        {
            Rule = Applications.OrdinaryHistory.Linearizable,
        },
        new("an earlier incarnation stays active", typeof(RaftMembershipTable), "IsEarlierIncarnation", nameof(False),
            World: "Restarts.Silos_start_at_new_addresses_without_waiting_for_the_old_ones"),
    ];

    // Harmony finds its arguments by these names. A replacement that returns false skips the product's method.
    public static bool Nothing() => false;

    public static bool True(out bool __result) => Return(true, out __result);

    private static bool IsDecided(VoteRound __instance, out bool __result) =>
        Return(__instance.Decided.IsCompleted, out __result);

    private static bool TrueTask(out Task<bool> __result) => Return(Task.FromResult(true), out __result);

    private static bool FalseTask(out Task<bool> __result) => Return(Task.FromResult(false), out __result);

    public static bool False(out bool __result) => Return(false, out __result);

    private static bool Zero(out int __result) => Return(0, out __result);

    private static bool Completed(out ValueTask __result) => Return(default, out __result);

    public static bool Done(out Task __result) => Return(Task.CompletedTask, out __result);

    private static bool TenSeconds(out TimeSpan __result) => Return(Seconds(10), out __result);

    private static bool NoReports(out List<VersionReport> __result) => Return([], out __result);

    private static bool Away(out SiloPresence __result) => Return(SiloPresence.Away, out __result);

    private static bool ContainsAnyTerm(GroupLog __instance, long index, out bool __result) =>
        Return(index <= __instance.LastEntryIndex, out __result);

    /// <summary>Only a follower passes a token. A leader that does not wait would commit nothing: its log checks the flush again.</summary>
    private static bool WaitOnlyAsLeader(CancellationToken token, out ValueTask __result) =>
        Return(default, out __result) || !token.CanBeCanceled;

    private static bool TakeAlways(long bytes, ref long ____commands, ref long ____bytes, out bool __result)
    {
        (____commands, ____bytes) = (____commands + 1, ____bytes + bytes);
        return Return(true, out __result);
    }

    private static void CommitTheHighest(Span<long> flushed)
    {
        flushed.Sort();
        flushed.Fill(flushed[^1]);
    }

    public static bool Return<T>(T value, out T result)
    {
        result = value;
        return false;
    }
}
