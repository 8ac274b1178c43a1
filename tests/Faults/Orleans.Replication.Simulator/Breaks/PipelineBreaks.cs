using System.Buffers;
using System.Runtime.CompilerServices;
using HarmonyLib;
using Orleans.Replication.Raft.Adapter;
using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Proposals;
using Orleans.Replication.Raft.Reads;
using Orleans.Replication.Raft.Rules;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Raft.Wire;
using static Orleans.Replication.Simulator.Breaks;

namespace Orleans.Replication.Simulator;

/// <summary>A break for each condition of entries under way (SAFETY 25), of offers (SAFETY 26), and of their reads.</summary>
internal static class PipelineBreaks
{
    private const string Repeated = "EntriesUnderWay.A_repeated_command_gets_the_result_of_an_entry_under_way";
    private const string Replaced = "EntriesUnderWay.A_leader_that_returns_has_forgotten_its_replaced_entries";
    private const string Limited = "EntriesUnderWay.Their_number_and_their_size_are_limited";
    private const string Minority = "Offers.A_leader_and_a_learner_or_a_minority_commit_nothing";
    private const string Unnoticed = "Offers.No_read_misses_a_write_that_only_its_follower_has_committed";

    private static readonly ConditionalWeakTable<ReadIndexSource, Task?> LastReads = [];

    private static readonly Break NoDoubt =
        new("changes outlive a doubt", typeof(ProposalRounds), "PrepareAsync", nameof(KeepEvaluator));

    private static readonly Break FollowsAtOnce =
        new("a wiped voter answers at once", typeof(Participation), nameof(Participation.MayFollow), nameof(True));

    public static IEnumerable<Break> All =>
        OfEntries.Concat(OfOffers).Concat(OfReads).Select(one => one with { Name = $"pipeline: {one.Name}" });

    private static Break[] OfEntries =>
    [
        new("commands miss the entries under way", typeof(UnappliedChanges), nameof(UnappliedChanges.Add), nameof(Nothing)),
        new("scans miss the entries under way", typeof(UnappliedChanges), nameof(UnappliedChanges.Within), nameof(Nothing),
            "EntriesUnderWay.A_scan_sees_the_entries_under_way"),
        new("changes are forgotten early", typeof(UnappliedChanges), nameof(UnappliedChanges.ForgetThrough), nameof(Highest)),

        // Without the result, the leader refuses the repetition. It runs twice only if its number is forgotten too.
        new("results under way are lost", typeof(SessionTable), nameof(SessionTable.KeepResults), nameof(Nothing), Repeated),
        new("results and their numbers are lost", typeof(SessionTable), nameof(SessionTable.KeepResults),
            nameof(ForgetNumbers), Repeated) { Rule = Rules.ExactlyOnce },

        // Either guard is enough: the leader forgets its changes after a doubt, and replicas check the base.
        new("any base passes after a doubt", typeof(EntryApplier), nameof(EntryApplier.Apply), nameof(Rebase), Replaced)
            { With = NoDoubt },
        new("an answer comes before the commit", typeof(EntryPipeline), nameof(EntryPipeline.Commit), nameof(Highest)),
        new("a hold is overtaken", typeof(CommandEvaluator), nameof(CommandEvaluator.IsPipelined), nameof(True), "backups"),
        new("entries have no limit", typeof(Overlap), nameof(Overlap.Depth), nameof(Thousand), Limited),
        new("bytes have no limit", typeof(EntryUnderWay), nameof(EntryUnderWay.Bytes), nameof(Nothing), Limited),
        new("messages go ahead after a refusal", typeof(PeerProgress), nameof(PeerProgress.TryTake), nameof(AlwaysMatching),
            "EntriesUnderWay.A_voter_that_has_refused_entries_catches_up_during_writes"),
    ];

    private static Break[] OfOffers =>
    [
        new("an offer comes before the flush", typeof(GroupLog), nameof(GroupLog.FlushOf), nameof(Done)) { Rule = Rules.Flushed },
        new("an offer is taken before the flush", typeof(GroupLog), "FindFlushed", nameof(AnyEntry)) { Rule = Rules.Flushed },
        new("any entry takes an offer", typeof(OfferRule), nameof(OfferRule.MayTake), nameof(True)),
        new("later entries take an offer", typeof(GroupLog), nameof(GroupLog.LearnOffer), nameof(OfferAll)) { Rule = Rules.Flushed },
        new("a replaced entry takes an offer", typeof(OfferRule), nameof(OfferRule.MayTake), nameof(IgnoreEntryTerm),
            "OfferConditions.An_offer_commits_no_entry_of_another_term"),
        new("an offer is taken in a later term", typeof(OfferRule), nameof(OfferRule.MayTake), nameof(IgnoreWrittenTerm),
            "OfferConditions.An_old_offer_commits_no_entry_that_a_later_leader_has_copied"),
        new("any member gets offers", typeof(OfferRule), nameof(OfferRule.MayOffer), nameof(True), Minority),
        new("a wiped voter votes at once", typeof(Participation), nameof(Participation.MayVote), nameof(True),
            "Offers.Such_a_write_survives_the_loss_of_either_disk") { With = FollowsAtOnce },

        // These three lose no write here, so their scenarios check the condition itself.
        new("a wiped voter takes an offer", typeof(DotNextEngine), nameof(DotNextEngine.Learn), nameof(LearnAnyOffer),
            "OfferConditions.A_wiped_voter_takes_no_offer"),
        new("offers go on during a change of members", typeof(OfferRule), nameof(OfferRule.MayOffer), nameof(AllCommitted),
            "OfferConditions.Nothing_is_offered_until_the_configuration_is_committed"),
    ];

    private static Break[] OfReads =>
    [
        new("a leader confirms itself", typeof(LeaderLease), nameof(LeaderLease.IsConfirmedAfter), nameof(True)),
        new("a reader joins a sent request", typeof(ReadIndexSource), nameof(ReadIndexSource.WaitAsync), nameof(JoinLastRead))
            { Rule = Rules.Linearizable },
        new("reads miss the offers", typeof(OfferedEntries), nameof(OfferedEntries.TryAdd), nameof(True)),
        new("leases miss the offers", typeof(DotNextEngine), nameof(DotNextEngine.TryGetLeaseIndex), nameof(LeaseAtCommit),
            Unnoticed) { Rule = Rules.Linearizable },
        new("a new leader reads before its commit", typeof(ReadIndexSource), "TryGetIndexAsync", nameof(ReadWhenElected),
            "Offers.The_next_leader_reads_such_a_write") { Rule = Rules.Linearizable },
        new("an offer passes as committed", typeof(ReadIndexSource), nameof(ReadIndexSource.TryWaitForOfferedAsync),
            nameof(Granted), Minority),
        new("offers do not age a leader", typeof(OfferedEntries), nameof(OfferedEntries.Age), nameof(Nothing), Unnoticed),
        new("offers do not age a follower", typeof(LeaderRounds), nameof(LeaderRounds.ReadIndexIn), nameof(Nothing), Unnoticed),
    ];

    private static bool Granted(out ValueTask<bool> __result) => Return(new(true), out __result);

    private static void Highest(out long __0) => __0 = long.MaxValue;

    private static bool AnyEntry(GroupLog __instance, long index, out long __result) =>
        Return(Math.Min(index, __instance.LastEntryIndex), out __result);

    private static bool Thousand(out int __result) => Return(1000, out __result);

    private static void AlwaysMatching(out bool ____isMatching) => ____isMatching = true;

    private static void AllCommitted(out long committed) => committed = long.MaxValue;

    private static void OfferAll(ref LogEntryId entry) => entry = new(long.MaxValue, entry.Term);

    private static void IgnoreEntryTerm(LogEntryId offer, ref LogEntryId entry) => entry = new(entry.Index, offer.Term);

    private static void IgnoreWrittenTerm(LogEntryId offer, out long writtenTerm) => writtenTerm = offer.Term;

    private static void LearnAnyOffer(GroupResponse answer, GroupLog ____log) =>
        ____log.LearnOffer(new(answer.OfferedIndex, answer.OfferedTerm));

    private static bool ForgetNumbers(SessionTable __instance, Dictionary<(ulong, ulong), CommandResult> ____unapplied)
    {
        foreach (var (session, sequence) in ____unapplied.Keys)
            __instance.Find(session)!.Results.Remove(sequence);
        return false;
    }

    private static bool KeepEvaluator(
        ProposalRounds __instance, CommandEvaluator? ____evaluator, ref LeaderTerm? ____leadership,
        out ValueTask<bool> __result)
    {
        ____leadership = Traverse.Create(__instance).Field<IConsensusEngine>("<engine>P").Value.Leadership;
        __result = new(____leadership is not null);
        return ____evaluator is null;
    }

    private static void Rebase(ref ReadOnlyMemory<byte> entry, byte[] ____group, StateStore ____store)
    {
        if (ConfigurationFormat.IsConfiguration(entry.Span))
            return;
        var cursor = new SpanCursor(entry);
        var (header, rebased) = (EntryFormat.ReadHeader(ref cursor, ____group), new ArrayBufferWriter<byte>());
        EntryFormat.WriteHeader(rebased, ____group, header with { Base = ____store.Position.LastCommands });
        rebased.Write(cursor.Rest.Span);
        entry = rebased.WrittenMemory;
    }

    private static bool LeaseAtCommit(DotNextEngine __instance, out long index, out bool __result)
    {
        index = __instance.CommitIndex;
        return Return(__instance.HoldsLease, out __result);
    }

    private static bool ReadWhenElected(ReadIndexSource __instance, out ValueTask<long?> __result)
    {
        var engine = Traverse.Create(__instance).Field<IConsensusEngine>("<engine>P").Value;
        __result = new(engine.CommitIndex);
        return engine.Role != RaftRole.Candidate;
    }

    private static bool JoinLastRead(ReadIndexSource __instance, ref ValueTask __result)
    {
        // Null marks the call below, which must reach the product.
        if (LastReads.TryGetValue(__instance, out var last) && last is null)
            return true;
        if (last is not { IsCompleted: false })
        {
            LastReads.AddOrUpdate(__instance, null);
            LastReads.AddOrUpdate(__instance, last = __instance.WaitAsync(default).AsTask());
        }

        return Return(new(last), out __result);
    }
}
