using System.Diagnostics.Metrics;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Cluster.BackupSchedule;

/// <summary>
/// Takes the scheduled backups, and deletes the expired ones. The leader of <c>default</c> claims a backup in the
/// <see cref="BackupLedger"/>, and finishes it even if another silo leads by then. A later leader gives the claim up only when its
/// silo is silent. A file is deleted only after the ledger has discarded it, so never a good one, and never one of anybody else.
/// </summary>
internal sealed partial class BackupScheduler(
    IReplicationHost host,
    [FromKeyedServices(ReplicationGroups.Default)] IGroupClient client,
    BackupSettings settings,
    BackupStatusReader reader,
    BackupTaker taker,
    IOptions<RaftReplicationOptions> options,
    IOptions<ClusterOptions> cluster,
    [SiloClock] TimeProvider time,
    ILoggerFactory loggers)
{
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(500);

    /// <summary>A stopping silo waits this long for a store that hangs.</summary>
    private static readonly TimeSpan StopTimeout = TimeSpan.FromSeconds(3);

    /// <summary>
    /// A silo deletes its own files, because the folder may be local, and only it knows that it has stopped writing. After this time,
    /// the leader does it.
    /// </summary>
    private static readonly TimeSpan OwnDeletionTime = TimeSpan.FromDays(1);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.Backups);

    /// <summary>Null while this silo does not lead. Without a leader, the silo of a backup cannot write.</summary>
    private ClaimWatch? _claim;
    private long? _deletionFailedAt;

    /// <summary>The next attempt after backups have expired to make room. It skips a long retry delay.</summary>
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
        var attempts = meter.CreateCounter<long>(
            "orleans.replication.backup.attempts", "{backup}", "The scheduled backups that this silo has tried, by 'result'.");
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

    private async Task LoopAsync(Counter<long> attempts, CancellationToken stopping)
    {
        while (true)
        {
            try
            {
                var group = host.GetGroup(ReplicationGroups.Default);
                if (group.ClusterVersion >= BackupLedgerTable.Since && reader.ReadLedger() is var (version, ledger))
                    await StepAsync(group, version, ledger, attempts, stopping).ConfigureAwait(false);
            }
            catch (ReplicationException error)
            {
                LogUnavailable(error);
            }

            await Task.Delay(Interval, time, stopping).ConfigureAwait(false);
        }
    }

    private async Task StepAsync(RaftGroup group, long version, BackupLedger ledger, Counter<long> attempts, CancellationToken stopping)
    {
        var (now, leads) = (time.GetUtcNow(), group.GetStatus().Leader == host.PeerId);
        _claim = leads ? _claim ?? new(time) : null;
        if (ledger.Running is { } running && (running.Silo == host.PeerId || _claim?.SilenceAt(version) > TakeoverTimeout))
        {
            var abandoned = ledger.Clone();
            ScheduleRules.Fail(abandoned, $"Silo {running.Silo} has stopped or lost the cluster during the backup.", now);
            await TryWriteAsync(abandoned, version, stopping).ConfigureAwait(false);
            return;
        }

        // First, because the next backup may need the space.
        await DeleteDiscardedAsync(group, ledger, leads, stopping).ConfigureAwait(false);
        if (!leads || reader.ReadLedger() is not (var current, { Running: null } idle))
            return;

        // A lower retention is the remedy for a full store, so it cannot wait for the next good backup. The ledger of
        // discarded backups is limited, so a much lower retention takes several steps.
        if (idle is { Failures: > 0, Discarded.Count: < ScheduleRules.MaxDiscarded / 2 }
            && idle.Clone() is var smaller && settings.Rules.Expire(smaller, now))
        {
            // Each silo deletes its own files first.
            if (await TryWriteAsync(smaller, current, stopping).ConfigureAwait(false))
                _earlyRetry = now + (TakeoverTimeout / 6);
            return;
        }

        if (reader.Due(idle, now) > now && !(idle.Failures > 0 && _earlyRetry <= now))
            return;
        (now, _earlyRetry) = (time.GetUtcNow(), null);
        var backup = new ScheduledBackup
        {
            Name = ScheduleRules.CreateName(options.Value.ClusterId ?? cluster.Value.ClusterId, now),
            Location = Store.Location,
            Silo = host.PeerId,
            StartedTicks = now.UtcTicks,
            MovesIn = reader.MovesIn,
        };
        var claimed = new BackupLedger(idle) { Running = backup.Clone(), SinceTicks = idle.SinceTicks > 0 ? idle.SinceTicks : now.UtcTicks };
        if (!await TryWriteAsync(claimed, current, stopping).ConfigureAwait(false))
            return;
        var isGood = await AttemptAsync(backup, stopping).ConfigureAwait(false);
        attempts.Add(1, new KeyValuePair<string, object?>("result", isGood ? "good" : "failed"));
    }

    /// <summary>Takes a claimed backup, and records the result.</summary>
    private async Task<bool> AttemptAsync(ScheduledBackup backup, CancellationToken stopping)
    {
        var began = time.GetTimestamp();
        try
        {
            (backup.Bytes, backup.OnlyCompared) = await TakeWhileClaimedAsync(backup.Name, stopping).ConfigureAwait(false);
        }
        catch (Exception error) when (!stopping.IsCancellationRequested)
        {
            LogFailed(error, backup.Name, backup.Location);
            var reason = $"Silo {backup.Silo}, {backup.Location}: {error.Message}";
            await RecordAsync(backup.Name, ledger => ScheduleRules.Fail(ledger, reason, time.GetUtcNow()), stopping).ConfigureAwait(false);
            return false;
        }

        var duration = time.GetElapsedTime(began);
        backup.DurationTicks = duration.Ticks;
        await RecordAsync(backup.Name, ledger => settings.Rules.Succeed(ledger, backup.Clone(), time.GetUtcNow()), stopping).ConfigureAwait(false);
        var isGood = reader.ReadLedger()?.Ledger.Good.Any(good => good.Name == backup.Name) == true;
        if (isGood)
            LogTaken(backup.Name, backup.Location, backup.Bytes, duration);
        return isGood;
    }

    private async Task<(long Bytes, bool OnlyCompared)> TakeWhileClaimedAsync(string name, CancellationToken stopping)
    {
        using var over = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        var taking = taker.TakeAsync(Store, name, over.Token);
        try
        {
            while (true)
            {
                await ((Task)taking).WaitAsync(TakeoverTimeout / 6, time, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                stopping.ThrowIfCancellationRequested();
                if (taking.IsCompleted)
                    return await taking.ConfigureAwait(false);
                if (!await RecordAsync(name, static _ => { }, stopping).ConfigureAwait(false))
                    throw new InvalidOperationException("The leader has given this backup up, because this silo was silent.");
            }
        }
        finally
        {
            await over.CancelAsync().ConfigureAwait(false);
            await ((Task)taking).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Changes the ledger, if a backup is still the running one. Waits while the group is unavailable.</summary>
    private async Task<bool> RecordAsync(string name, Action<BackupLedger> change, CancellationToken stopping)
    {
        while (true)
        {
            try
            {
                var (ledger, version) = await ReadAsync(stopping).ConfigureAwait(false);
                if (ledger.Running?.Name != name)
                    return false;
                change(ledger);
                if (await TryWriteAsync(ledger, version, stopping).ConfigureAwait(false))
                    return true;
            }
            catch (ReplicationException error)
            {
                LogUnavailable(error);
                await Task.Delay(Interval, time, stopping).ConfigureAwait(false);
            }
        }
    }

    private async Task DeleteDiscardedAsync(RaftGroup group, BackupLedger ledger, bool leads, CancellationToken stopping)
    {
        if (_deletionFailedAt is { } failedAt && time.GetElapsedTime(failedAt) < 10 * TakeoverTimeout)
            return;
        var old = (time.GetUtcNow() - OwnDeletionTime).UtcTicks;
        var began = time.GetTimestamp();
        var deleted = new HashSet<string>();
        foreach (var backup in ledger.Discarded.Where(backup =>
            backup.Silo == host.PeerId || (leads && (backup.DiscardedTicks < old || !group.IsMember(backup.Silo)))))
        {
            // One file that is locked must not keep the others. A store that is down must not delay the next backup for long.
            if (await TryDeleteAsync(backup, stopping).ConfigureAwait(false))
                deleted.Add(backup.Name);
            if (time.GetElapsedTime(began) > TakeoverTimeout)
                break;
        }

        if (deleted.Count == 0)
            return;
        var (current, version) = await ReadAsync(stopping).ConfigureAwait(false);
        foreach (var backup in current.Discarded.Where(backup => deleted.Contains(backup.Name)).ToList())
            current.Discarded.Remove(backup);
        await TryWriteAsync(current, version, stopping).ConfigureAwait(false);
    }

    private async Task<bool> TryDeleteAsync(ScheduledBackup backup, CancellationToken stopping)
    {
        if (backup.Location != Store.Location)
        {
            LogLeft(backup.Name, backup.Location);
            return true;
        }

        try
        {
            await Store.DeleteAsync(backup.Name, stopping).ConfigureAwait(false);
            LogDeleted(backup.Name, backup.Location);
            return true;
        }
        catch (Exception error) when (!stopping.IsCancellationRequested)
        {
            var isRepeated = _deletionFailedAt is { } at && time.GetElapsedTime(at) < TakeoverTimeout;
            LogNotDeleted(isRepeated ? LogLevel.Debug : LogLevel.Warning, error, backup.Name, backup.Location);
            _deletionFailedAt = time.GetTimestamp();
            return false;
        }
    }

    private async Task<(BackupLedger Ledger, long Version)> ReadAsync(CancellationToken cancellationToken) =>
        await client.FindAsync(BackupLedgerTable.TableName, BackupLedgerTable.Key, cancellationToken).ConfigureAwait(false) is { } record
            ? (BackupLedgerTable.Decode(record.Value), record.Version)
            : (new(), 0);

    private async Task<bool> TryWriteAsync(BackupLedger ledger, long version, CancellationToken cancellationToken)
    {
        var command = new Command(BackupLedgerTable.TableName, BackupLedgerTable.Key, BackupLedgerTable.Encode(ledger), version);
        return (await client.ProposeAsync(command, cancellationToken).ConfigureAwait(false)).Status == CommandStatus.Ok;
    }

    [LoggerMessage(Level = LogLevel.Information, Message = "The next times of the backup schedule are {Times}.")]
    private partial void LogSchedule(string times);

    [LoggerMessage(
        Level = LogLevel.Warning,
        Message = "The backup schedule '{Schedule}' runs only when both its day of the month and its weekday match, unlike Unix cron. "
            + "The next times are {Times}. If that is too rare, write * for one of the two.")]
    private partial void LogDayAndWeekday(string? schedule, string times);

    [LoggerMessage(Level = LogLevel.Information, Message = "The backup {Name} in {Location} is good: {Bytes} bytes in {Duration}.")]
    private partial void LogTaken(string name, string location, long bytes, TimeSpan duration);

    [LoggerMessage(Level = LogLevel.Error, Message = "The backup {Name} in {Location} has failed. It is tried again. The good backups stay.")]
    private partial void LogFailed(Exception exception, string name, string location);

    [LoggerMessage(Level = LogLevel.Information, Message = "The expired or failed backup {Name} was deleted from {Location}.")]
    private partial void LogDeleted(string name, string location);

    [LoggerMessage(Message = "The expired or failed backup {Name} cannot be deleted from {Location}. It is tried again.")]
    private partial void LogNotDeleted(LogLevel level, Exception exception, string name, string location);

    [LoggerMessage(Level = LogLevel.Information, Message = "The expired backup {Name} stays in {Location}: backups go to another place now.")]
    private partial void LogLeft(string name, string location);

    [LoggerMessage(Level = LogLevel.Debug, Message = "The record of the scheduled backups cannot be read or written now.")]
    private partial void LogUnavailable(Exception exception);
}
