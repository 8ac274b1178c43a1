using Microsoft.Extensions.Logging;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Backups;

namespace Orleans.Replication.Cluster.Backups.Schedule;

/// <summary>
/// Deletes the files that the <see cref="BackupLedger"/> has discarded, so never a good one, and never one of anybody else. The
/// points of a backup go newest first, and before it. So the files that are left can always be merged.
/// </summary>
internal sealed partial class DiscardedFiles(
    IReplicationHost host, LedgerClient ledgers, BackupSettings settings, ForeignFiles foreign,
    [SiloClock] TimeProvider time, ILoggerFactory loggers)
{
    /// <summary>
    /// A silo deletes its own files, because the folder may be local, and only it knows that it has stopped writing. After this time,
    /// the leader does it.
    /// </summary>
    private static readonly TimeSpan OwnDeletionTime = TimeSpan.FromDays(1);

    /// <summary>A backup can have thousands of points. Deleting them must not delay the next one for longer.</summary>
    private static readonly TimeSpan TimeForPoints = TimeSpan.FromSeconds(2);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.Backups);
    private long? _failedAt;

    private IBackupStore Store => settings.Store!;

    private TimeSpan TakeoverTimeout => settings.Options.TakeoverTimeout;

    /// <summary>Deletes some files, and records that.</summary>
    public async Task DeleteSomeAsync(RaftGroup group, BackupLedger ledger, bool leads, CancellationToken stopping)
    {
        if (_failedAt is { } failedAt && time.GetElapsedTime(failedAt) < 10 * TakeoverTimeout)
            return;
        var old = (time.GetUtcNow() - OwnDeletionTime).UtcTicks;
        var began = time.GetTimestamp();
        var changed = new Dictionary<string, (ScheduledBackup Left, bool IsDone)>();
        var unknown = new List<string>();
        foreach (var backup in ledger.Discarded.Where(backup =>
            backup.Silo == host.PeerId || (leads && (backup.DiscardedTicks < old || !group.IsMember(backup.Silo)))))
        {
            // One file that is locked must not keep the others. A store that is down must not delay the next backup for long.
            var left = backup.Clone();
            var isDone = await TryDeleteAsync(left, began, unknown, stopping).ConfigureAwait(false);
            if (isDone || left.Points < backup.Points)
                changed[backup.Name] = (left, isDone);
            if (time.GetElapsedTime(began) > TakeoverTimeout)
                break;
        }

        if (changed.Count == 0)
            return;
        var (current, version) = await ledgers.ReadAsync(stopping).ConfigureAwait(false);
        foreach (var backup in current.Discarded.Where(backup => changed.ContainsKey(backup.Name)).ToList())
        {
            // The backup may have expired while its points were deleted.
            var (left, isDone) = changed[backup.Name];
            backup.Points = Math.Min(backup.Points, left.Points);
            if (isDone && backup.OnlyPoints == left.OnlyPoints)
                current.Discarded.Remove(backup);
        }

        if (unknown.Count > 0)
            PointRules.Abandon(current, unknown[0], time.GetUtcNow());
        if (await ledgers.TryWriteAsync(current, version, stopping).ConfigureAwait(false) && unknown.Count > 0)
            LogUnknown(PointRules.DescribeUnknown(current));
    }

    /// <param name="backup">Its number of points falls with each one that is deleted.</param>
    /// <param name="unknown">Receives a point that needs the backup, although the ledger has not claimed it.</param>
    private async Task<bool> TryDeleteAsync(
        ScheduledBackup backup, long began, List<string> unknown, CancellationToken stopping)
    {
        if (backup.Location != Store.Location)
        {
            LogLeft(backup.Name, backup.Location);
            return true;
        }

        try
        {
            // Retention deletes such a point with its backup.
            if (backup.IsPoint && !await foreign.MayDeleteAsync(backup, stopping).ConfigureAwait(false))
                return true;
            if (await foreign.FindFollowerAsync(backup, stopping).ConfigureAwait(false) is { } follower)
            {
                unknown.Add(follower);
                return true;
            }

            for (; backup.Points > 0; backup.Points--)
            {
                if (time.GetElapsedTime(began) > TimeForPoints)
                    return false;
                await Store.DeleteAsync(PointFolder.NameOf(backup.Name, backup.Points), stopping).ConfigureAwait(false);
            }

            if (backup.OnlyPoints)
                return true;
            await Store.DeleteAsync(backup.Name, stopping).ConfigureAwait(false);
            LogDeleted(backup.Name, backup.Location);
            return true;
        }
        catch (Exception error) when (!stopping.IsCancellationRequested)
        {
            var isRepeated = _failedAt is { } at && time.GetElapsedTime(at) < TakeoverTimeout;
            LogNotDeleted(isRepeated ? LogLevel.Debug : LogLevel.Warning, error, backup.Name, backup.Location);
            _failedAt = time.GetTimestamp();
            return false;
        }
    }

    [LoggerMessage(
        Level = LogLevel.Information, Message = "The expired or failed backup {Name} was deleted from {Location}.")]
    private partial void LogDeleted(string name, string location);

    [LoggerMessage(Message = "The expired or failed backup {Name} cannot be deleted from {Location}. It is tried again.")]
    private partial void LogNotDeleted(LogLevel level, Exception exception, string name, string location);

    [LoggerMessage(Level = LogLevel.Information,
        Message = "The expired backup {Name} stays in {Location}: backups go to another place now.")]
    private partial void LogLeft(string name, string location);

    [LoggerMessage(Level = LogLevel.Error, Message = "{Problem}")]
    private partial void LogUnknown(string problem);
}
