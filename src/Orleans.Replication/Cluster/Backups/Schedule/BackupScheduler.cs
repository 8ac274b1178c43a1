using System.Diagnostics.Metrics;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Backups;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Backups;

namespace Orleans.Replication.Cluster.Backups.Schedule;

/// <summary>
/// Takes the scheduled backups, and the recovery points between them, one file at a time. The leader of <c>default</c> claims a
/// file in the <see cref="BackupLedger"/>, and finishes it even if another silo leads by then. A later leader gives the claim up
/// only when its silo is silent.
/// </summary>
internal sealed partial class BackupScheduler(
    IReplicationHost host,
    LedgerClient ledgers,
    BackupSettings settings,
    BackupStatusReader reader,
    ClusterBackup backups,
    BackupTaker taker,
    ChainCheck chains,
    ForeignFiles foreign,
    DiscardedFiles discarded,
    IOptions<RaftReplicationOptions> options,
    IOptions<ClusterOptions> cluster,
    [SiloClock] TimeProvider time,
    ILoggerFactory loggers)
{
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(500);

    /// <summary>A stopping silo waits this long for a store that hangs.</summary>
    private static readonly TimeSpan StopTimeout = TimeSpan.FromSeconds(3);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.Backups);

    /// <summary>Null while this silo does not lead. Without a leader, the silo of a backup cannot write.</summary>
    private ClaimWatch? _claim;

    /// <summary>The next attempt after the store has got room, or works again. It skips a long retry delay.</summary>
    private DateTimeOffset? _earlyRetry;

    private IBackupStore Store => settings.Store!;

    private TimeSpan TakeoverTimeout => settings.Options.TakeoverTimeout;

    /// <summary>Runs until the token is cancelled.</summary>
    public async Task RunAsync(CancellationToken stopping)
    {
        using var meter = new Meter("Orleans.Replication");
        meter.CreateObservableGauge(
            "orleans.replication.backup.age",
            () => TimeSpan.FromTicks(reader.Read()?.AgeTicks ?? 0).TotalSeconds,
            "s",
            "The time since the start of the cluster's last good scheduled backup.");
        meter.CreateObservableGauge(
            "orleans.replication.backup.size", () => reader.Read()?.Last?.Bytes ?? 0, "By", "The size of the last good scheduled backup.");
        meter.CreateObservableGauge(
            "orleans.replication.backup.point.age",
            MeasurePointAge,
            "s",
            "The time since the cluster's last good recovery point. A recovery from the store would lose the writes since.");
        var attempts = new Counters(
            meter.CreateCounter<long>(
                "orleans.replication.backup.attempts", "{backup}",
                "The scheduled backups that this silo has tried, by 'result'."),
            meter.CreateCounter<long>(
                "orleans.replication.backup.point.attempts", "{point}",
                "The recovery points that this silo has tried, by 'result'."));
        var times = settings.Rules.DescribeNext(time.GetUtcNow());
        if (settings.Rules.NeedsDayAndWeekday)
            LogDayAndWeekday(settings.Options.Schedule, times);
        else
            LogSchedule(times);
        taker.DeleteScratch();
        var running = Task.Run(() => LoopAsync(attempts, stopping), CancellationToken.None);
        await running.WaitAsync(stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await running.WaitAsync(StopTimeout, time, CancellationToken.None).ConfigureAwait(false);
    }

    /// <summary>The age is infinite without a usable point. A missing value would end the alerts on it.</summary>
    private IEnumerable<Measurement<double>> MeasurePointAge() =>
        reader.Read() is { HasPointAgeTicks: true } status
            ? [new(status.Point is "" ? double.PositiveInfinity : TimeSpan.FromTicks(status.PointAgeTicks).TotalSeconds)]
            : [];

    private async Task LoopAsync(Counters attempts, CancellationToken stopping)
    {
        while (true)
        {
            try
            {
                var group = host.GetGroup(ReplicationGroups.Default);
                if (reader.ReadLedger() is var (version, ledger))
                    await StepAsync(group, version, ledger, attempts, stopping).ConfigureAwait(false);
            }
            catch (ReplicationException error)
            {
                LogUnavailable(error);
            }

            await Task.Delay(Interval, time, stopping).ConfigureAwait(false);
        }
    }

    private async Task StepAsync(
        RaftGroup group, long version, BackupLedger ledger, Counters attempts, CancellationToken stopping)
    {
        var (now, leads) = (time.GetUtcNow(), group.GetStatus().Leader == host.PeerId);
        _claim = leads ? _claim ?? new(time) : null;
        if (ledger.Running is { } running && (running.Silo == host.PeerId || _claim?.SilenceAt(version) > TakeoverTimeout))
        {
            var abandoned = ledger.Clone();
            ScheduleRules.Fail(abandoned, $"Silo {running.Silo} has stopped or lost the cluster during the backup.", now);
            await ledgers.TryWriteAsync(abandoned, version, stopping).ConfigureAwait(false);
            return;
        }

        // First, because the next backup may need the space.
        await discarded.DeleteSomeAsync(group, ledger, leads, stopping).ConfigureAwait(false);
        if (!leads || reader.ReadLedger() is not (var current, { Running: null } idle))
            return;

        // A lower retention is the remedy for a full store, so it cannot wait for the next good backup. The ledger of
        // discarded backups is limited, so a much lower retention takes several steps.
        if (idle is { Failures: > 0 } or { Chain.Failures: > 1 } && idle.Discarded.Count < ScheduleRules.MaxDiscarded / 2
            && idle.Clone() is var smaller && settings.Rules.Expire(smaller, now))
        {
            // Each silo deletes its own files first.
            if (await ledgers.TryWriteAsync(smaller, current, stopping).ConfigureAwait(false))
                _earlyRetry = now + (TakeoverTimeout / 6);
            return;
        }

        var points = settings.Points;
        if (await TryClaimAsync(idle, points, stopping).ConfigureAwait(false) is not { } claimed)
            return;
        var attempt = new Attempt(
            claimed.Running.Clone(), claimed.Running.IsPoint ? claimed.Chain : null, points is not null)
        {
            Origin = points is null ? null : PointRules.OriginOf(claimed),
        };
        var isGood = await AttemptAsync(attempt, stopping).ConfigureAwait(false);
        (attempt.After is null ? attempts.Backups : attempts.Points)
            .Add(1, new KeyValuePair<string, object?>("result", isGood ? "good" : "failed"));
    }

    /// <summary>Records the file that is due now as the running one, and returns that ledger; null if there is none.</summary>
    private async Task<BackupLedger?> TryClaimAsync(BackupLedger idle, PointRules? points, CancellationToken stopping)
    {
        var now = time.GetUtcNow();
        var continues = points is not null && PointRules.CanContinue(idle, Store.Location);
        var needsBackup = reader.Due(idle, now) <= now
            || (idle.Failures > 0 ? _earlyRetry <= now : points is not null && !continues);
        var needsPoint = continues && (points!.Due(idle.Chain, now) <= now || _earlyRetry <= now);
        if (!needsBackup && !needsPoint)
            return null;

        // Also before a backup, because one is due at once if the disk is from yesterday.
        var next = continues ? await foreign.CheckNextAsync(idle, stopping).ConfigureAwait(false) : null;

        // Other silos record their deletions meanwhile. With a slow store, the former version would never be current.
        if (reader.ReadLedger() is not (var version, { Running: null } ledger) || ledger.Failures != idle.Failures
            || !Equals(ledger.Chain, idle.Chain) || !ledger.Good.Equals(idle.Good))
            return null;
        if (next?.Unknown is { } unknown)
        {
            var ended = ledger.Clone();
            PointRules.Abandon(ended, unknown, time.GetUtcNow());
            if (await ledgers.TryWriteAsync(ended, version, stopping).ConfigureAwait(false))
                LogUnknown(PointRules.DescribeUnknown(ended));
            return null;
        }

        var claimed = Claim(ledger, points, needsBackup ? null : next);
        if (!await ledgers.TryWriteAsync(claimed, version, stopping).ConfigureAwait(false))
            return null;
        if (needsBackup || _earlyRetry <= now)
            _earlyRetry = null;
        return claimed;
    }

    /// <summary>Returns the ledger with a new running file.</summary>
    /// <param name="point">Null for a backup.</param>
    private BackupLedger Claim(BackupLedger idle, PointRules? points, NextName? point)
    {
        var now = time.GetUtcNow();
        var file = new ScheduledBackup { Location = Store.Location, Silo = host.PeerId, StartedTicks = now.UtcTicks };
        var since = idle.SinceTicks > 0 ? idle.SinceTicks : now.UtcTicks;
        var claimed = new BackupLedger(idle) { Running = file, SinceTicks = since };
        if (point is not null)
        {
            file.Name = point.IsFree ? PointRules.Claim(claimed) : PointRules.CreateProbeName(idle.Good[^1].Name);
            file.IsPoint = true;
            return claimed;
        }

        file.Name = ScheduleRules.CreateName(options.Value.ClusterId ?? cluster.Value.ClusterId, now);
        file.MovesIn = reader.MovesIn;
        file.RestartsChain = points is not null && reader.Due(new(idle) { Failures = 0 }, now) > now;
        return claimed;
    }

    /// <summary>Takes a claimed file, and records the result.</summary>
    private async Task<bool> AttemptAsync(Attempt attempt, CancellationToken stopping)
    {
        var (file, began) = (attempt.File, time.GetTimestamp());
        try
        {
            await TakeWhileClaimedAsync(attempt, stopping).ConfigureAwait(false);
        }
        catch (Exception error) when (!stopping.IsCancellationRequested)
        {
            if (file.IsPoint)
                LogPointFailed(error, file.Name, file.Location);
            else
                LogFailed(error, file.Name, file.Location);
            var reason = $"Silo {file.Silo}, {file.Location}: {error.Message}";
            await RecordAsync(file.Name, ledger => Fail(ledger, reason), stopping).ConfigureAwait(false);
            return false;
        }

        var duration = time.GetElapsedTime(began);
        file.DurationTicks = duration.Ticks;
        await RecordAsync(
            file.Name, ledger => settings.Rules.Succeed(ledger, file.Clone(), time.GetUtcNow(), attempt.Chain), stopping)
            .ConfigureAwait(false);
        var recorded = reader.ReadLedger()?.Ledger;
        var isGood = file.IsPoint
            ? recorded?.Chain?.File == file.Name
            : recorded?.Good.Any(good => good.Name == file.Name) == true;
        if (isGood)
            LogTaken(file.IsPoint ? LogLevel.Debug : LogLevel.Information, file.Name, file.Location, file.Bytes, duration);
        return isGood;

        void Fail(BackupLedger ledger, string reason)
        {
            ledger.Running.Id = attempt.Chain?.Id ?? "";
            ScheduleRules.Fail(ledger, reason, time.GetUtcNow(), attempt.BreaksChain);
        }
    }

    private async Task TakeWhileClaimedAsync(Attempt attempt, CancellationToken stopping)
    {
        using var over = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        var taking = TakeAsync(attempt, over.Token);
        try
        {
            while (true)
            {
                await taking.WaitAsync(TakeoverTimeout / 6, time, stopping)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                stopping.ThrowIfCancellationRequested();
                if (taking.IsCompleted)
                    break;
                if (!await RecordAsync(attempt.File.Name, static _ => { }, stopping).ConfigureAwait(false))
                    throw new InvalidOperationException("The leader has given this backup up, because this silo was silent.");
            }

            await taking.ConfigureAwait(false);
        }
        finally
        {
            await over.CancelAsync().ConfigureAwait(false);
            await taking.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private async Task TakeAsync(Attempt attempt, CancellationToken cancellationToken)
    {
        var file = attempt.File;
        (file.Bytes, file.OnlyCompared) = await taker.TakeAsync(Store, file.Name, WriteAsync, cancellationToken)
            .ConfigureAwait(false);

        if (attempt.After is { } chain
            && await chains.FindMissingAsync(file.Name, chain, cancellationToken).ConfigureAwait(false) is { } missing)
        {
            attempt.BreaksChain = true;
            throw new IOException(
                $"An earlier file, {missing}, is not there, so a full backup follows. All silos should share one store.");
        }

        if (PointRules.IsProbe(file.Name))
        {
            _earlyRetry = time.GetUtcNow() + (TakeoverTimeout / 6);
            throw new IOException($"The previous file, {attempt.After!.File}, could not be read. The store works again.");
        }

        async Task<ClusterBackupInfo> WriteAsync(Stream destination, CancellationToken token)
        {
            ClusterBackupInfo? written = null;
            await backups.WriteAsync(destination, attempt.After, attempt.Origin, NoteCutAsync, token).ConfigureAwait(false);
            return written!;

            // A checkpoint can take hours, and the replicas would drop the entries that the next point needs.
            Task NoteCutAsync(ClusterBackupInfo cut, HashSet<string> continued)
            {
                written = cut;
                attempt.Chain = attempt.HasPoints ? PointRules.Follow(attempt.After, file.Name, cut, continued) : null;
                return attempt.Chain is { Groups: var groups } && continued.Count < groups.Count
                    ? RecordAsync(
                        file.Name, ledger => ledger.RunningCut.Add(ledger.RunningCut.Count > 0 ? [] : groups), token)
                    : Task.CompletedTask;
            }
        }
    }

    /// <summary>Changes the ledger, if a backup is still the running one. Waits while the group is unavailable.</summary>
    private async Task<bool> RecordAsync(string name, Action<BackupLedger> change, CancellationToken stopping)
    {
        while (true)
        {
            try
            {
                var (ledger, version) = await ledgers.ReadAsync(stopping).ConfigureAwait(false);
                if (ledger.Running?.Name != name)
                    return false;
                change(ledger);
                if (await ledgers.TryWriteAsync(ledger, version, stopping).ConfigureAwait(false))
                    return true;
            }
            catch (ReplicationException error)
            {
                LogUnavailable(error);
                await Task.Delay(Interval, time, stopping).ConfigureAwait(false);
            }
        }
    }

    [LoggerMessage(Level = LogLevel.Information, Message = "The next times of the backup schedule are {Times}.")]
    private partial void LogSchedule(string times);

    [LoggerMessage(
        Level = LogLevel.Warning,
        Message = "The backup schedule '{Schedule}' runs only when both its day of the month and its weekday match, unlike Unix cron. "
            + "The next times are {Times}. If that is too rare, write * for one of the two.")]
    private partial void LogDayAndWeekday(string? schedule, string times);

    [LoggerMessage(Message = "The backup {Name} in {Location} is good: {Bytes} bytes in {Duration}.")]
    private partial void LogTaken(LogLevel level, string name, string location, long bytes, TimeSpan duration);

    [LoggerMessage(Level = LogLevel.Error, Message = "The backup {Name} in {Location} has failed. It is tried again. The good backups stay.")]
    private partial void LogFailed(Exception exception, string name, string location);

    [LoggerMessage(
        Level = LogLevel.Warning,
        Message = "The recovery point {Name} in {Location} has failed. The next one will have its changes too.")]
    private partial void LogPointFailed(Exception exception, string name, string location);

    [LoggerMessage(Level = LogLevel.Debug, Message = "The record of the scheduled backups cannot be read or written now.")]
    private partial void LogUnavailable(Exception exception);

    [LoggerMessage(Level = LogLevel.Error, Message = "{Problem}")]
    private partial void LogUnknown(string problem);

    private sealed record Counters(Counter<long> Backups, Counter<long> Points);

    /// <param name="After">The chain that a recovery point continues; null for a backup.</param>
    /// <param name="HasPoints">True if points will follow the file.</param>
    private sealed record Attempt(ScheduledBackup File, PointChain? After, bool HasPoints)
    {
        public BackupOrigin? Origin { get; init; }

        /// <summary>The chain with the file at its end, once the cut is made.</summary>
        public PointChain? Chain { get; set; }

        /// <summary>True if the store lacks the previous file.</summary>
        public bool BreaksChain { get; set; }
    }
}
