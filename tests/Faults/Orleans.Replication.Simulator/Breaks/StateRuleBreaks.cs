using System.Runtime.CompilerServices;
using HarmonyLib;
using Orleans.Replication.Groups;
using Orleans.Replication.Model;
using Orleans.Replication.Providers.StateRules.Expiry;
using Orleans.Replication.Providers.StateRules.Feeds;
using Orleans.Replication.Providers.StateRules.Indexes;
using Orleans.Replication.Providers.StateRules.Triggers;
using Orleans.Replication.ProviderSupport;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Simulator.Applications;
using static Orleans.Replication.Simulator.Breaks;

namespace Orleans.Replication.Simulator;

/// <summary>One break for each invariant of indexes (SAFETY 29, 42), expiry (SAFETY 30), triggers (SAFETY 41) and feeds (SAFETY 45).</summary>
internal static class StateRuleBreaks
{
    private const string World = "rules";

    private static readonly ConditionalWeakTable<TriggerEntries, object> Swept = [];

    public static IEnumerable<Break> All =>
    [
        new("index: loads are not followed", typeof(IndexTable), nameof(IndexTable.Follow), nameof(OnlyCommands), World),
        new("index: former entries stay", typeof(Selection), nameof(Selection.Decode), nameof(NoFormerKeys), World),
        new("index: replicas count nothing", typeof(RecordCounting), nameof(RecordCounting.Add), nameof(Nothing), World)
        {
            Rule = Visitors.Answers,
        },
        new("index: a leader without it keeps it", typeof(DerivedTable), "Drop", nameof(OnlyByTheKeeper),
            Of(nameof(Indexes.A_leader_without_the_declaration_drops_the_index_with_its_first_write))),
        new("index: queries ignore the phase", typeof(IndexHeader), nameof(IndexHeader.Phase), nameof(ReadyForQueries),
            Of(nameof(Indexes.A_late_step_of_a_build_has_no_effect))),
        new("index: queries ignore gates", typeof(RecordScan), "RequireSubject", nameof(Nothing),
            Of(nameof(Indexes.A_silo_with_an_outdated_catalog_finds_moved_states))),
        new("index: steps expect no version", typeof(DerivedTable), nameof(DerivedTable.ToCommand), nameof(WithAnyVersion),
            Of(nameof(Indexes.A_late_step_of_a_build_has_no_effect))),
        new("index: a step trusts its page", typeof(PagedRecord), nameof(PagedRecord.IsStill), nameof(AlwaysTrue),
            Of(nameof(SharedPasses.A_step_does_not_store_the_keys_of_a_state_that_has_changed_since_its_page), nameof(SharedPasses))),
        new("index: each leader takes it for its own build", typeof(IndexBuilds), nameof(IndexBuilds.IsOwn), nameof(AlwaysTrue),
            Of(nameof(SharedPasses.Two_indexes_share_one_pass_and_their_builder_does_not_compare_them), nameof(SharedPasses))),
        new("index: skipped states are not recorded", typeof(Selection), nameof(Selection.Problem), nameof(NoProblem),
            Of(nameof(Indexes.A_failing_selector_refuses_a_write_and_a_skipped_state_fails_queries))),
        new("index: a large load is refused", typeof(OpenedTables), $"set_{nameof(OpenedTables.IsTooLarge)}", nameof(Nothing),
            Of(nameof(Indexes.A_load_that_is_too_large_with_its_entries_drops_the_index_and_succeeds))),
        new("expiry: a younger mark counts", typeof(ExpiryClock), nameof(ExpiryClock.ExpiredBelow),
            nameof(ShorterPeriod), World)
        {
            Rule = Visitors.NotEarly,
        },
        new("expiry: a shortened period applies at once", typeof(ExpiryClock), nameof(ExpiryClock.Follow),
            nameof(AtOnce), World)
        {
            Rule = Visitors.NotEarly,
        },
        new("expiry: the clock stands still", typeof(ExpiryClock), nameof(ExpiryClock.After),
            nameof(NoTime), World) { Rule = Visitors.Ends },
        new("expiry: the date counts", typeof(ExpiryClock), nameof(ExpiryClock.After), nameof(ByTheDate),
            Of(nameof(Expiry.A_wrong_date_and_a_long_stop_delete_nothing), nameof(Expiry))),
        new("expiry: a deletion expects no version", typeof(LoadedRecord), nameof(LoadedRecord.Delete), nameof(OfAnyVersion),
            Of(nameof(Expiry.A_write_between_the_search_and_the_deletion_keeps_the_state), nameof(Expiry))),
        new("expiry: marks outlast a move", typeof(ExpiryClock), nameof(ExpiryClock.After), nameof(KeepMarks),
            Of(nameof(Expiry.A_moved_state_is_not_judged_by_the_marks_of_its_new_group), nameof(Expiry))),
        new("trigger: a commit wakes nobody", typeof(TriggerRun), "Offer", nameof(Nothing), "triggers")
        {
            Rule = SenderCluster.Delivered,
        },
        new("trigger: no sweep after an election", typeof(TriggerEntries), nameof(TriggerEntries.ListAsync), nameof(NoFirstSweep), "triggers")
        {
            Rule = SenderCluster.Delivered,
        },
        new("trigger: a timeout frees the slot", typeof(RunningCalls), nameof(RunningCalls.Contains), nameof(False),
            $"{nameof(TriggerCalls)}.{nameof(TriggerCalls.A_method_that_outlasts_its_timeout_keeps_its_slot)}.Stored"),
        new("trigger: each activation is trusted", typeof(HeldState), nameof(HeldState.CannotRevive), nameof(AlwaysTrue),
            $"{nameof(TriggerCalls)}.{nameof(TriggerCalls.A_call_that_waits_behind_a_deletion_does_not_store_the_state_again)}.Group"),
        new("unique: the entries under way are ignored", typeof(AddedKey), nameof(AddedKey.RequireSingle), nameof(OnlyApplied), "triggers")
        {
            Rule = TriggersWorld.OneOwner,
        },
        new("feed: a deletion is lost", typeof(FeedKeys), nameof(FeedKeys.Deletion), nameof(AtTheStart), World) { Rule = FeedCopy.Equal },
        new("feed: a cursor passes a change", typeof(FeedKeys), nameof(FeedKeys.States), nameof(TooFar), World) { Rule = FeedCopy.Equal },
        new("feed: a cursor outlasts a restore", typeof(PinnedState), nameof(PinnedState.HistoryStart), nameof(Nothing),
            Of(nameof(Feeds.A_reader_starts_over_after_each_move_and_each_restore), nameof(Feeds))),
    ];

    private static string Of(string scenario, string type = nameof(Indexes)) => $"{type}.{scenario}";

    private static bool Nothing() => false;

    private static bool NoFirstSweep(TriggerEntries __instance, DateTimeOffset from, ref IAsyncEnumerable<GrainId> __result) =>
        from != DateTimeOffset.MinValue || !Swept.TryAdd(__instance, new()) || Return(AsyncEnumerable.Empty<GrainId>(), out __result);

    private static bool OnlyApplied(ref AddedKey __instance, IStateReader entries)
    {
        var store = Traverse.Create(entries).Field<StateStore>("<store>P").Value;
        var applied = new TableReader(store, StateKeys.Table(IndexTable.TableName));
        var name = __instance.Index.Index.Name;

        // An index that is not ready keeps its own refusal.
        if (IndexHeader.Find(entries, name) is not { Phase: IndexPhase.Ready })
            return true;
        return applied.Scan(new IndexKeys(name).Entry(IndexKeys.PositionOf(__instance.Key, []))).Any()
            ? throw __instance.Refuse()
            : false;
    }

    /// <summary>The bounds of ranges have no grain key.</summary>
    private static void AtTheStart(ref long index, ReadOnlySpan<byte> grainKey) => index = grainKey.IsEmpty ? index : 0;

    /// <summary>Each read begins some commands after its cursor.</summary>
    private static void TooFar(ref long after) => after += after > 0 ? 20 : 0;

    private static bool OnlyCommands(IAccompaniedCommand command) => !command.IsLoad;

    private static bool NoFormerKeys(out List<byte[]> __result) => Return([], out __result);

    private static bool OnlyByTheKeeper() =>
        !Environment.StackTrace.Contains(nameof(IndexTable.Follow), StringComparison.Ordinal);

    private static bool ReadyForQueries(ref IndexPhase __result) =>
        !Environment.StackTrace.Contains(nameof(IndexPart), StringComparison.Ordinal) || Return(IndexPhase.Ready, out __result);

    private static bool WithAnyVersion(
        IndexHeader header, IndexTable.StepKind kind, ReadOnlySpan<byte> data, ref Command __result) =>
        kind != IndexTable.StepKind.Fill || header.Phase != IndexPhase.Ready
        || Return(new(IndexTable.TableName, header.Keys.Header, new byte[] { 1, (byte)kind, (byte)data.Length }), out __result);

    private static bool AlwaysTrue(out bool __result) => Return(true, out __result);

    private static bool NoProblem(out string? __result) => Return(null, out __result);

    private static void ShorterPeriod(ref TimeSpan period) => period *= 0.75;

    private static bool AtOnce(ExpiryClock __instance, TimeSpan declared, out ExpiryClock __result) =>
        Return(__instance.With(declared), out __result);

    private static void NoTime(out TimeSpan waited) => waited = default;

    private static void ByTheDate(ExpiryClock __instance, out TimeSpan waited) =>
        waited = new TimeSpan(TimeProvider.System.GetUtcNow().UtcTicks) - __instance.Running;

    private static void OfAnyVersion(out long? expectedVersion) => expectedVersion = null;

    private static bool KeepMarks(ExpiryClock __instance, long gate, ref ExpiryClock __result) =>
        gate == __instance.Gate || Return(__instance with { Gate = gate, Swept = 0 }, out __result);
}
