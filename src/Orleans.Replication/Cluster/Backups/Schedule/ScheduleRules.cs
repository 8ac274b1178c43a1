using System.Globalization;
using Cronos;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Model;
using Orleans.Replication.Raft.Time;

namespace Orleans.Replication.Cluster.Backups.Schedule;

/// <summary>The rules of scheduled backups, without I/O: when one is due or overdue, and which ones are kept.</summary>
internal sealed class ScheduleRules
{
    /// <summary>Bounds the ledger while a store refuses all deletions. The files beyond it stay in the store.</summary>
    public const int MaxDiscarded = MaxKept;

    private const int MaxKept = 400;

    /// <summary>The most backups that stay because they have restarted a chain of points.</summary>
    private const int MaxRestarts = 100;

    /// <summary>A recorded time further in the future comes from a wrong clock. It must not stop the backups.</summary>
    private static readonly TimeSpan MaxClockDifference = TimeSpan.FromMinutes(5);
    private static readonly TimeSpan LongestRetryDelay = TimeSpan.FromMinutes(30);
    private static readonly TimeSpan GracePeriod = TimeSpan.FromHours(1);

    private readonly RaftBackupOptions _options;
    private readonly CronExpression _schedule;
    private readonly TimeZoneInfo _zone;

    /// <exception cref="ReplicationConfigurationException">An option is invalid.</exception>
    public ScheduleRules(RaftBackupOptions options)
    {
        _options = options;
        _zone = ParseZone(string.IsNullOrWhiteSpace(options.TimeZone) ? "UTC" : options.TimeZone);
        _schedule = ParseSchedule(string.IsNullOrWhiteSpace(options.Schedule) ? "0 3 * * *" : options.Schedule);
        RequireCount(nameof(options.KeepLast), options.KeepLast, min: 1);
        RequireCount(nameof(options.KeepDaily), options.KeepDaily, min: 0);
        RequireCount(nameof(options.KeepWeekly), options.KeepWeekly, min: 0);
        RequireCount(nameof(options.KeepMonthly), options.KeepMonthly, min: 0);
        if (options.MaxAge < TimeSpan.FromSeconds(1) || options.MaxAge > TimeSpan.FromDays(400))
            throw Invalid(nameof(options.MaxAge), $"is {options.MaxAge}. Write 1 s to 400 days, or remove it.");
    }

    /// <summary>True if the schedule needs both a day of the month and a weekday. Unix cron would run on either.</summary>
    public bool NeedsDayAndWeekday => _options.Schedule?.Split((char[]?)null, StringSplitOptions.RemoveEmptyEntries)
        is [.., [not ('*' or '?'), ..], _, [not ('*' or '?'), ..]];

    public static DateTimeOffset TimeOf(long ticks) => new(ticks, TimeSpan.Zero);

    public static ReplicationConfigurationException Invalid(string option, string problem) =>
        new($"{nameof(RaftReplicationOptions)}.{nameof(RaftReplicationOptions.Backups)}.{option} {problem}");

    /// <summary>
    /// Returns the time of the next attempt. It is in the past before the first backup, and after a missed time. One backup makes
    /// up for all missed times.
    /// </summary>
    public DateTimeOffset Due(BackupLedger ledger, DateTimeOffset now)
    {
        if (ledger.Failures > 0 && Believe(ledger.FailedTicks, now) is { } failed)
        {
            // The delay starts at 10 s and doubles, because each attempt holds writes for a moment.
            var delay = new Backoff(_options.TakeoverTimeout / 6, LongestRetryDelay).At(ledger.Failures);
            return new[] { failed + delay, Next(failed) }.Min();
        }

        var last = ledger.Good.LastOrDefault(good => !good.RestartsChain);
        return ledger.Failures == 0 && Believe(last?.StartedTicks ?? 0, now) is { } started ? Next(started) : now;
    }

    /// <summary>Lists the next three times of the schedule, in its time zone.</summary>
    public string DescribeNext(DateTimeOffset now) => string.Join(", ", Enumerable.Range(0, 3).Select(_ =>
        TimeZoneInfo.ConvertTime(now = Next(now), _zone).ToString("ddd yyyy-MM-dd HH:mm:ss zzz", CultureInfo.InvariantCulture)));

    /// <summary>Returns the age of the last good backup, and whether it is too old.</summary>
    /// <param name="since">The time from which a backup is expected, if the ledger has no believable time.</param>
    public (TimeSpan Age, bool IsOverdue) Judge(BackupLedger ledger, DateTimeOffset since, DateTimeOffset now)
    {
        var last = ledger.Good.LastOrDefault(backup => Believe(backup.StartedTicks, now) is not null);
        var from = Believe(last?.StartedTicks ?? ledger.SinceTicks, now) ?? since;
        var limit = _options.MaxAge is { } maxAge ? from + maxAge
            : last is null ? from + GracePeriod
            : Next(from) + GracePeriod + TimeSpan.FromTicks(2 * last.DurationTicks);
        return (now > from ? now - from : TimeSpan.Zero, now > limit);
    }

    /// <summary>Records the running file as good. After a backup, discards the backups that are no longer kept.</summary>
    /// <param name="chain">The chain that ends with the file; null without recovery points.</param>
    public void Succeed(BackupLedger ledger, ScheduledBackup file, DateTimeOffset now, PointChain? chain = null)
    {
        (ledger.Running, ledger.Chain) = (null, chain);
        ledger.RunningCut.Clear();
        if (file.IsPoint)
            return;
        (ledger.Failures, ledger.FailedTicks, ledger.Failure) = (0, 0, "");
        ledger.Good.Add(file);
        Expire(ledger, now);
    }

    /// <summary>Discards the good backups and the points that no option keeps. The newest backup always stays.</summary>
    /// <returns>True if there were any.</returns>
    public bool Expire(BackupLedger ledger, DateTimeOffset now)
    {
        // The order of the ledger counts, and only periods with a backup. So neither a wrong clock nor an outage expires all.
        var newestFirst = ledger.Good.Where(good => !good.RestartsChain).Reverse().ToList();

        // With one backup, the minutes before it could not be reached any more as soon as it is taken.
        var hasPoints = _options.PointEvery is not null;
        var last = newestFirst.Take(Math.Max(_options.KeepLast, hasPoints ? 2 : 1)).ToList();
        var withoutPoints = ledger.Good.TakeWhile(good => good.Name != last.LastOrDefault()?.Name).ToList();
        var restarts = ledger.Good.Skip(withoutPoints.Count).Where(good => good.RestartsChain);
        var kept = last.Concat(ledger.Good.TakeLast(1)).Concat(restarts.TakeLast(hasPoints ? MaxRestarts : 0))
            .Concat(newestFirst.DistinctBy(DayOf).Take(_options.KeepDaily))
            .Concat(newestFirst.DistinctBy(good => DayOf(good).DayNumber / 7).Take(_options.KeepWeekly)) // Day 0 is a Monday.
            .Concat(newestFirst.DistinctBy(good => (DayOf(good).Year, DayOf(good).Month)).Take(_options.KeepMonthly))
            .Select(good => good.Name)
            .ToHashSet();

        // After a much lower retention, the rest expires with the next backups.
        var expired = ledger.Good.Where(good => !kept.Contains(good.Name)).Take(MaxDiscarded / 2).ToList();
        foreach (var backup in expired)
        {
            ledger.Good.Remove(backup);
            Discard(ledger, backup, now);
        }

        var trimmed = withoutPoints.FindAll(good => good.Points > 0 && kept.Contains(good.Name));
        foreach (var backup in trimmed)
        {
            Discard(ledger, new(backup) { OnlyPoints = true }, now);
            backup.Points = 0;
        }

        return expired.Count + trimmed.Count > 0;
    }

    /// <summary>
    /// Records that the running file has failed, and discards it. A failed point never makes a backup due by itself.
    /// </summary>
    /// <param name="breaksChain">True if the store lacks the file before a point.</param>
    public static void Fail(BackupLedger ledger, string reason, DateTimeOffset now, bool breaksChain = false)
    {
        const int MaxReasonChars = 1000;

        reason = string.Concat(reason.Take(MaxReasonChars).Select(character => char.IsControl(character) ? ' ' : character));
        if (ledger is { Running.IsPoint: true, Chain: { } chain })
            (chain.Failures, chain.FailedTicks, chain.Failure, chain.IsBroken) =
                (chain.Failures + 1, now.UtcTicks, reason, chain.IsBroken || breaksChain);
        else
            (ledger.Failures, ledger.FailedTicks, ledger.Failure) = (ledger.Failures + 1, now.UtcTicks, reason);
        Discard(ledger, ledger.Running, now);
        ledger.Running = null;
        ledger.RunningCut.Clear();
    }

    /// <summary>Returns a recorded time; null if there is none, or if it comes from a clock that was far ahead.</summary>
    public static DateTimeOffset? Believe(long ticks, DateTimeOffset now) =>
        ticks > 0 && ticks <= (now + MaxClockDifference).UtcTicks ? TimeOf(ticks) : null;

    /// <summary>Creates a unique file name. The names of one cluster sort by their time.</summary>
    public static string CreateName(string cluster, DateTimeOffset now)
    {
        var name = string.Concat(cluster.Take(64).Select(character => char.IsAsciiLetterOrDigit(character) ? character : '_'));
        var unique = Guid.NewGuid().ToString("N")[..8];
        return string.Create(CultureInfo.InvariantCulture, $"{name}-{now.UtcDateTime:yyyyMMdd'T'HHmmss'Z'}-{unique}.backup");
    }

    private static void Discard(BackupLedger ledger, ScheduledBackup backup, DateTimeOffset now)
    {
        if (ledger.Discarded.FirstOrDefault(one => one.OnlyPoints && one.Name == backup.Name) is { } points)
        {
            points.OnlyPoints = false;
            return;
        }

        backup.DiscardedTicks = now.UtcTicks;
        ledger.Discarded.Add(backup);

        // The oldest one stays, because its age raises the alarm. A failed point is also deleted with its backup.
        if (ledger.Discarded.Count > MaxDiscarded)
            ledger.Discarded.Remove(ledger.Discarded.Skip(1).FirstOrDefault(one => one.IsPoint) ?? ledger.Discarded[1]);
    }

    private static void RequireCount(string option, int count, int min)
    {
        if (count < min || count > MaxKept)
            throw Invalid(option, $"is {count}. Write {min} to {MaxKept}.");
    }

    private static TimeZoneInfo ParseZone(string id) => TimeZoneInfo.TryFindSystemTimeZoneById(id.Trim(), out var zone)
        ? zone
        : throw Invalid(
            nameof(RaftBackupOptions.TimeZone),
            $"is {SettingText.Show(id)}, which this machine does not know. Write a name such as Europe/Berlin, and install tzdata.");

    private static CronExpression ParseSchedule(string text)
    {
        const string Form = "Write minute, hour, day, month and weekday, such as '0 3 * * *' for each day at 03:00, or '@hourly'.";
        try
        {
            var fields = text.Split((char[]?)null, StringSplitOptions.RemoveEmptyEntries);
            var schedule = CronExpression.Parse(string.Join(' ', fields), fields.Length == 6 ? CronFormat.IncludeSeconds : CronFormat.Standard);
            return schedule.GetNextOccurrence(DateTime.UnixEpoch) is not null ? schedule : throw new FormatException("No day matches it.");
        }
        catch (Exception error) when (error is FormatException or MissingSeedException)
        {
            throw Invalid(nameof(RaftBackupOptions.Schedule), $"is {SettingText.Show(text)}. {error.Message} {Form}");
        }
    }

    private DateTimeOffset Next(DateTimeOffset after) => _schedule.GetNextOccurrence(after, _zone)?.ToUniversalTime() ?? after.AddDays(1);

    private DateOnly DayOf(ScheduledBackup backup) => DateOnly.FromDateTime(TimeZoneInfo.ConvertTime(TimeOf(backup.StartedTicks), _zone).DateTime);
}
