using System.Globalization;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Cluster.Migrations;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Backups;

namespace Orleans.Replication.Cluster.Backups.Schedule;

/// <summary>Reads the scheduled backups of the cluster from this silo's replica, without a request: for status, health and metrics.</summary>
internal sealed class BackupStatusReader(
    IReplicationHost host, BackupSettings settings, DataRoutes routes, [SiloClock] TimeProvider time)
{
    private static readonly TimeSpan MaxDeletionTime = TimeSpan.FromDays(2);

    /// <summary>The alarm of an unknown point lasts this long. It has no other end, and would hide later alarms.</summary>
    private static readonly TimeSpan UnknownPointAlarm = TimeSpan.FromDays(1);

    private readonly DateTimeOffset _started = time.GetUtcNow();
    private volatile Tuple<long, BackupLedger> _last = new(0, new());

    /// <inheritdoc cref="MigrationMark.StampOf"/>
    public string MovesIn => StampOf(routes.View.Catalog);

    private bool IsMovingIn => FindNeeding(routes.View.Catalog).Count > 0;

    /// <summary>Returns the time of the next attempt. After a move in, that is now: the old store is about to go.</summary>
    public DateTimeOffset Due(BackupLedger ledger, DateTimeOffset now) =>
        ledger is { Failures: 0, Good: [.., var last] } && PrecedesMoveIn(last) && !IsMovingIn ? now : settings.Rules.Due(ledger, now);

    /// <summary>Returns the ledger and its version, or null while the replica is not in service. Do not change the ledger.</summary>
    public (long Version, BackupLedger Ledger)? ReadLedger()
    {
        try
        {
            var reader = host.GetGroup(ReplicationGroups.Default).GetReader(BackupLedgerTable.TableName);
            if (!reader.TryGet(BackupLedgerTable.Key, out var record))
                return (0, new());
            var last = _last;
            if (last.Item1 != record.Version)
                _last = last = new(record.Version, BackupLedgerTable.Decode(record.Value));
            return (last.Item1, last.Item2);
        }
        catch (Exception error) when (error is ReplicationException or RaftException or InvalidOperationException)
        {
            return null;
        }
    }

    /// <summary>Returns null if the cluster has never taken a scheduled backup, and this silo takes none.</summary>
    public BackupScheduleStatus? Read()
    {
        var (now, isScheduled, current) = (time.GetUtcNow(), settings.Store is not null, ReadLedger());
        var ledger = current?.Ledger ?? _last.Item2;
        if (!isScheduled && ledger.Good.Count == 0)
            return null;
        var (age, isOverdue) = settings.Rules.Judge(ledger, _started, now);
        var status = new BackupScheduleStatus
        {
            Last = ledger.Good.LastOrDefault(),
            AgeTicks = age.Ticks,
            Running = ledger.Running is { IsPoint: false } ? ledger.Running : null,
            Kept = ledger.Good.Count,
        };
        if (!isScheduled)
            return status;
        (status.NextTicks, status.IsOverdue) = (Due(ledger, now).UtcTicks, isOverdue);
        if (isOverdue)
        {
            status.Problems.Add(status.Last is { } last
                ? $"The last good backup is too old: it is from {Show(last.StartedTicks)}."
                : $"The cluster has had no good backup since {Show((now - age).UtcTicks)}.");
        }

        if (settings.Points is { } points)
            AddPoints(status, points, ledger, now);
        if (status.Last is { HasMovesIn: true } newest && (IsMovingIn || PrecedesMoveIn(newest)))
            status.Problems.Add("The last good backup needs the old store. Another one follows when the move is complete.");
        status.Problems.AddRange(ProblemsOf(ledger, now));
        return status;
    }

    /// <summary>
    /// Returns the indexes after which the next point needs the log of a group; null while they are not known.
    /// </summary>
    public IReadOnlyCollection<long>? FindClaims(string group) =>
        ReadLedger() is var (_, ledger) ? PointRules.ClaimsOf(ledger, group) : null;

    private static void AddPoints(BackupScheduleStatus status, PointRules points, BackupLedger ledger, DateTimeOffset now)
    {
        var chain = ledger.Chain;
        var age = now - ScheduleRules.Believe(chain?.CutTicks ?? 0, now) ?? TimeSpan.FromTicks(status.AgeTicks);
        (status.PointAgeTicks, status.Point) = (Math.Max(0, age.Ticks), chain?.File ?? status.Last?.Name ?? "");
        var isOverdue = points.IsOverdue(ledger, age);
        status.IsOverdue |= isOverdue;
        if (chain is { IsBroken: true })
        {
            // As before the first backup, so that a script which compares only the age sees no recent point.
            status.Point = "";
            status.PointAgeTicks = Math.Max(status.PointAgeTicks, now.UtcTicks - ledger.SinceTicks);
            status.Problems.Add("The chain of recovery points has ended, and needs a full backup. "
                + "'orleans-replication points' shows what can be recovered.");
        }
        else if (isOverdue)
        {
            status.Problems.Add(
                $"The last recovery point is too old: a recovery would lose all since {Show((now - age).UtcTicks)}.");
        }

        // A single failure is usual when another silo takes the lead.
        if (chain is { Failures: > 1 } or { IsBroken: true, Failures: 1 } || (isOverdue && chain is { Failures: 1 }))
            status.Problems.Add($"The last recovery point has failed at {Show(chain!.FailedTicks)} "
                + $"(attempt {chain.Failures}). {chain.Failure}");
    }

    private string StampOf(CatalogContent catalog) => MigrationMark.StampOf(catalog, FindNeeding(catalog));

    private List<string> FindNeeding(CatalogContent catalog)
    {
        try
        {
            return OldStoreNeed.Find(catalog, move =>
                MigrationTable.Read(host.GetGroup(ReplicationGroups.Default).GetReader(MigrationTable.TableName), move));
        }
        catch (Exception error) when (error is ReplicationException or RaftException or InvalidOperationException)
        {
            // The replica is not in service, so this silo takes no backup.
            return [.. MigrationMark.UnfinishedIn(catalog)];
        }
    }

    private bool PrecedesMoveIn(ScheduledBackup backup) => MovesIn is [_, ..] stamp && backup.MovesIn != stamp;

    private static IEnumerable<string> ProblemsOf(BackupLedger ledger, DateTimeOffset now)
    {
        if (now - ScheduleRules.Believe(ledger.Unknown?.FoundTicks ?? 0, now) < UnknownPointAlarm)
            yield return PointRules.DescribeUnknown(ledger);
        if (ledger.Failures > 0)
            yield return $"The last backup has failed at {Show(ledger.FailedTicks)} (attempt {ledger.Failures}). {ledger.Failure}";
        if (ledger.Good is [.., { OnlyCompared: true } last])
        {
            yield return $"The last backup was read back and compared, but silo {last.Silo} had no room to unpack and verify it. "
                + "Set Backups:ScratchFolder to a larger disk.";
        }

        if (ledger.Discarded is [var oldest, ..] && now - ScheduleRules.TimeOf(oldest.DiscardedTicks) > MaxDeletionTime)
            yield return $"{ledger.Discarded.Count} old backups cannot be deleted from {oldest.Location}. The leader's log has the reason.";
    }

    private static string Show(long ticks) => ScheduleRules.TimeOf(ticks).ToString("u", CultureInfo.InvariantCulture);
}
