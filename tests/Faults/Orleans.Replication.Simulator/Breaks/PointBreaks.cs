using System.Globalization;
using Orleans.Replication.Cluster.Backups.Schedule;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Data;
using Orleans.Replication.Raft.Backups;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Snapshots;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Simulator.Applications;
using static Orleans.Replication.Simulator.Breaks;

namespace Orleans.Replication.Simulator;

/// <summary>One break for each invariant of recovery points (SAFETY 31) and of a revert (SAFETY 32).</summary>
internal static class PointBreaks
{
    private const string Retention =
        nameof(RecoveryPoints.Failed_points_leave_no_gap_and_expired_ones_go_before_their_backup);

    public static IEnumerable<Break> All =>
    [
        new("points: a merge skips entries, and compares nothing",
            typeof(LogExcerpt), nameof(LogExcerpt.Apply), nameof(Nothing), Of(Retention)),
        new("points: a merge loses a record",
            typeof(LogReplay), nameof(LogReplay.Checkpoint), nameof(DropRecord), Of(Retention))
        {
            Rule = PinnedStates.Equal,
        },
        new("points: a number is used again",
            typeof(PointRules), nameof(PointRules.Claim), nameof(AfterLastGood), Of(Retention))
        {
            Rule = PointStore.Chained,
        },
        new("points: a failed one is continued",
            typeof(ScheduleRules), nameof(ScheduleRules.Fail), nameof(FollowFailed), Of(Retention)),
        new("points: a backup goes before them",
            typeof(DiscardedFiles), "TryDeleteAsync", nameof(WithoutPoints), Of(Retention))
        {
            Rule = PointStore.Chained,
        },
        new("points: a merge takes the one before a gap", typeof(PointFolder), "FindHiddenAfter", nameof(Nothing),
            Of(nameof(RecoveryPoints.A_merge_names_the_point_before_a_missing_one_and_does_not_take_it))),
        new("points: a missing file is continued", typeof(ChainCheck), nameof(ChainCheck.FindMissingAsync), nameof(IsThere),
            Of(nameof(RecoveryPoints.With_local_folders_a_new_leader_takes_a_full_backup))),
        new("points: only the last files are checked", typeof(ChainCheck), nameof(ChainCheck.FindMissingAsync), nameof(Restart),
            Of(nameof(RecoveryPoints.A_file_that_is_lost_far_back_in_the_chain_is_noticed_and_a_backup_follows))),
        new("points: a starting replica keeps no log", typeof(BackupStatusReader), nameof(BackupStatusReader.FindClaims),
            nameof(NoneWhileUnknown),
            Of(nameof(RecoveryPoints.A_store_that_is_down_raises_the_alarm_and_a_rollout_meanwhile_needs_no_checkpoint))),
        new("points: the log is kept on a full disk", typeof(LogRetention), nameof(LogRetention.Decide), nameof(KeepAll),
            Of(nameof(RecoveryPoints.Nearly_full_disks_keep_no_log_for_a_store_that_is_down))),
        new("points: a name is claimed unread", typeof(ForeignFiles), nameof(ForeignFiles.CheckNextAsync), nameof(IsFree),
            $"{nameof(WorstDays)}.{nameof(WorstDays.An_older_disk_begins_a_new_chain)}")
        {
            Rule = PointStore.Kept,
        },
        new("points: one in doubt is deleted", typeof(ForeignFiles), nameof(ForeignFiles.MayDeleteAsync), nameof(IsOwn),
            $"{nameof(WorstDays)}.{nameof(WorstDays.A_disk_from_the_middle_of_a_point_keeps_that_point)}")
        {
            Rule = PointStore.Kept,
        },
        new("points: a backup in doubt is deleted", typeof(ForeignFiles), nameof(ForeignFiles.FindFollowerAsync), nameof(IsThere),
            $"{nameof(WorstDays)}.{nameof(WorstDays.A_disk_from_the_middle_of_a_backup_keeps_that_backup)}")
        {
            Rule = PointStore.Kept,
        },
        new("points: a revert writes without an etag",
            typeof(ConditionalImport), nameof(ConditionalImport.ExpectedOf), nameof(Nothing),
            Of(nameof(RecoveryPoints.A_revert_spares_a_write_that_is_not_committed_when_it_compares_the_etags)))
        {
            Rule = PointActs.Reverts,
        },
    ];

    private static string Of(string scenario) => $"{nameof(RecoveryPoints)}.{scenario}";

    private static void DropRecord(StateStore ____store)
    {
        using var batch = new RocksDbSharp.WriteBatch();
        batch.Delete(____store.Scan(default).Last().Key);
        var database = ____store.Acquire();
        database.Write(batch);
        database.Release();
    }

    private static void AfterLastGood(BackupLedger ledger) => ledger.Good[^1].Points =
        ledger.Chain.File.Split('.') is [_, var number, _] ? int.Parse(number, CultureInfo.InvariantCulture) : 0;

    private static void FollowFailed(BackupLedger ledger)
    {
        if (ledger.Running.IsPoint)
            ledger.Chain.File = ledger.Running.Name;
    }

    private static void WithoutPoints(ScheduledBackup backup) => backup.Points = 0;

    private static bool IsThere(out Task<string?> __result) => Return(Task.FromResult<string?>(null), out __result);

    private static bool IsFree(out Task<NextName> __result) => Return(Task.FromResult(new NextName(IsFree: true)), out __result);

    private static bool IsOwn(out Task<bool> __result) => Return(Task.FromResult(true), out __result);

    private static void Restart(ref string? ____point) => ____point = null;

    private static bool NoneWhileUnknown(BackupStatusReader __instance, out IReadOnlyCollection<long> __result) =>
        Return([], out __result) || __instance.ReadLedger() is not null;

    private static bool KeepAll(out LogTail __result) =>
        Return(new(new(long.MaxValue, long.MaxValue), default, []), out __result);
}
