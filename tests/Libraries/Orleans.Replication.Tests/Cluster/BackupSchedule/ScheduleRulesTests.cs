using System.Globalization;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Backups.Schedule;
using Orleans.Replication.Cluster.Messages;

namespace Orleans.Replication.Tests.Cluster.BackupSchedule;

public sealed class ScheduleRulesTests
{
    private static readonly ScheduleRules Daily = new(new());

    [Theory]
    [InlineData("0 3 1 * 0", true, "Sun 2030-09-01 03:00:00 +00:00, Sun 2030-12-01 03:00:00 +00:00, Sun 2031-06-01")]
    [InlineData(" 0 0 3  1-7 * MON ", true, "Mon 2030-01-07")]
    [InlineData("0 3 ? * 0", false, "Sun 2030-01-06")]
    [InlineData("0 3 1 2 *", false, "Fri 2030-02-01")]
    [InlineData("@weekly", false, "Sun 2030-01-06")]
    public void A_schedule_lists_its_next_times_and_notices_a_day_with_a_weekday(string schedule, bool warns, string times)
    {
        var rules = new ScheduleRules(new() { Schedule = schedule });
        Assert.Equal(warns, rules.NeedsDayAndWeekday);
        Assert.StartsWith(times, rules.DescribeNext(new(2030, 1, 1, 0, 0, 0, TimeSpan.Zero)), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(null, "2030-01-10 12:00", "2030-01-10 12:00")] // The first one, at once.
    [InlineData("2030-01-10 03:00", "2030-01-10 12:00", "2030-01-11 03:00")]
    [InlineData("2030-01-01 03:00", "2030-01-10 12:00", "2030-01-02 03:00")] // Missed.
    [InlineData("2030-01-10 03:00", "2030-01-10 02:59", "2030-01-11 03:00")] // The clock of the next leader is a little behind.
    [InlineData("2099-01-01 03:00", "2030-01-10 12:00", "2030-01-10 12:00")] // The clock of the last leader was wrong.
    public void A_backup_is_due_at_the_first_time_after_the_last_good_one(string? last, string now, string due) =>
        Assert.Equal(At(due), Daily.Due(last is null ? new() : Take(Daily, At(last)), At(now)));

    [Fact]
    public void An_hour_that_repeats_at_the_end_of_summer_time_has_one_backup()
    {
        Assert.SkipUnless(TimeZoneInfo.TryFindSystemTimeZoneById("Europe/Berlin", out _), "This machine has no time zones.");
        var rules = new ScheduleRules(new() { Schedule = "30 2 * * *", TimeZone = "Europe/Berlin" });
        Assert.Equal(At("2030-10-28 01:30"), rules.Due(Take(rules, At("2030-10-27 00:30")), At("2030-10-27 00:31")));
    }

    [Fact]
    public void Failures_are_retried_with_a_growing_delay_and_expire_no_good_backup()
    {
        var (ledger, now) = (Take(Daily, At("2030-01-01 03:00")), At("2030-01-02 03:00"));
        var delays = new List<double>();
        for (var i = 0; i < 1000; i++)
        {
            ledger.Running = new() { Name = $"failed {i}" };
            ScheduleRules.Fail(ledger, "two\nlines", now);
            delays.Add((Daily.Due(ledger, now) - now).TotalSeconds);
        }

        Assert.Equal([10, 20, 40, 1800], [.. delays[..3], delays[^1]]);
        Assert.Equal((1, ScheduleRules.MaxDiscarded, "two lines"), (ledger.Good.Count, ledger.Discarded.Count, ledger.Failure));
    }

    [Fact]
    public void The_retention_keeps_the_newest_backup_of_each_period()
    {
        var rules = new ScheduleRules(new() { KeepLast = 2, KeepDaily = 3, KeepWeekly = 2, KeepMonthly = 3 });

        // Twice a day, until Thursday, March 14.
        var ledger = Take(rules, [.. Enumerable.Range(0, 146).Select(i => At("2030-01-01 00:00").AddHours(12 * i))]);
        Assert.Equal(["01-31 12", "02-28 12", "03-10 12", "03-12 12", "03-13 12", "03-14 00", "03-14 12"], ledger.Good.Select(good => good.Name));
        Assert.Equal(139, ledger.Discarded.Count);
    }

    [Fact]
    public void The_newest_backup_stays_even_if_its_clock_was_behind() =>
        Assert.Equal("05-05 05", Assert.Single(Take(new(new() { KeepLast = 1 }), At("2030-01-01 03:00"), At("2001-05-05 05:00")).Good).Name);

    [Theory]
    [InlineData(null, "2030-01-02 03:59", false)]
    [InlineData(null, "2030-01-02 04:01", true)]
    [InlineData(48, "2030-01-02 04:01", false)]
    [InlineData(2, "2030-01-01 05:01", true)]
    public void A_backup_is_overdue_an_hour_after_its_time_or_at_the_maximum_age(int? maxHours, string now, bool isOverdue)
    {
        var rules = new ScheduleRules(new() { MaxAge = maxHours is { } hours ? TimeSpan.FromHours(hours) : null });
        var last = At("2030-01-01 03:00");
        Assert.Equal((At(now) - last, isOverdue), rules.Judge(Take(rules, last), since: At(now), At(now)));
    }

    [Fact]
    public void Points_and_the_backups_that_restart_them_stay_with_the_last_two_scheduled_backups()
    {
        var rules = new ScheduleRules(new() { PointEvery = TimeSpan.FromMinutes(1), KeepLast = 1, KeepMonthly = 2 });
        var ledger = new BackupLedger();
        (string, string)[] backups =
            [("a", "01-31"), ("a2", "01-31"), ("b", "02-01"), ("b2", "02-01"), ("c", "02-02"), ("c2", "02-02")];
        foreach (var (name, day) in backups)
        {
            var time = At($"2030-{day} 03:00");
            rules.Succeed(ledger,
                new() { Name = name, StartedTicks = time.UtcTicks, RestartsChain = name.Length > 1, Points = 9 }, time);
        }

        Assert.Equal(["a 0", "b 9", "b2 9", "c 9", "c2 9"], ledger.Good.Select(good => $"{good.Name} {good.Points}"));
        Assert.Equal(
            [("a2", 9, false), ("a", 9, true)], ledger.Discarded.Select(one => (one.Name, one.Points, one.OnlyPoints)));
        Assert.Equal(At("2030-02-03 03:00"), rules.Due(ledger, At("2030-02-02 12:00")));
    }

    [Fact]
    public void Failed_points_make_no_backup_due_and_crowd_out_no_expired_backup()
    {
        var now = At("2030-01-10 12:00");
        var ledger = Take(Daily, At("2030-01-10 03:00"));
        (ledger.Chain, var expired) = (new(), new ScheduledBackup { Name = "expired" });
        ledger.Discarded.Add([new ScheduledBackup { Name = "oldest" }, expired]);
        for (var attempt = 0; attempt < 2 * ScheduleRules.MaxDiscarded; attempt++)
        {
            ledger.Running = new() { Name = PointRules.Claim(ledger), IsPoint = true };
            ScheduleRules.Fail(ledger, "down", now);
        }

        Assert.Equal(At("2030-01-11 03:00"), Daily.Due(ledger, now));
        Assert.Equal(At("2030-01-10 12:05"), new PointRules(TimeSpan.FromMinutes(1), new()).Due(ledger.Chain, now));
        Assert.Contains(expired, ledger.Discarded);
    }

    [Fact]
    public void A_restart_does_not_hide_that_there_never_was_a_backup() => Assert.True(
        Daily.Judge(new() { SinceTicks = At("2030-01-01 00:00").UtcTicks }, since: At("2030-01-05 00:00"), At("2030-01-05 00:00")).IsOverdue);

    [Fact]
    public void Invalid_options_are_refused_with_the_valid_values()
    {
        foreach (var (message, backups) in new (string, RaftBackupOptions)[]
        {
            ("Schedule is 'daily'.", new() { Folder = "b", Schedule = "daily" }),
            ("Schedule is '0 25 * * *'.", new() { Folder = "b", Schedule = "0 25 * * *" }),
            ("Schedule is 'H 3 * * *'.", new() { Folder = "b", Schedule = "H 3 * * *" }),
            ("Schedule is '0 0 30 2 *'. No day matches it.", new() { Folder = "b", Schedule = "0 0 30 2 *" }),
            ("Schedule is set, but the backups have no place.", new() { Schedule = "@daily" }),
            ("PointEvery is set, but the backups have no place.", new() { PointEvery = TimeSpan.FromMinutes(1) }),
            ("PointEvery is 00:00:01. Write 5 s to 1 day", new() { Folder = "b", PointEvery = TimeSpan.FromSeconds(1) }),
            ("TimeZone is 'Mars/Base'", new() { Folder = "b", TimeZone = "Mars/Base" }),
            ("KeepLast is 0. Write 1 to 400.", new() { Folder = "b", KeepLast = 0 }),
            ("KeepDaily is -1.", new() { Folder = "b", KeepDaily = -1 }),
            ("MaxAge is 00:00:00.", new() { Folder = "b", MaxAge = TimeSpan.Zero }),
            ("Folder is 's3://bucket'. Write a path of this machine", new() { Folder = "s3://bucket" }),
            ("Folder is 'https://store.invalid/a'. Write", new() { Folder = "https://store.invalid/a?sig=secret" }),
        })
        {
            var settings = new BackupSettings(Options.Create(new RaftReplicationOptions { Backups = backups }));
            var error = Assert.Throws<ReplicationConfigurationException>(settings.ValidateConfiguration);
            Assert.StartsWith($"RaftReplicationOptions.Backups.{message}", error.Message, StringComparison.Ordinal);
        }
    }

    private static DateTimeOffset At(string time) => DateTimeOffset.Parse(time + "Z", CultureInfo.InvariantCulture);

    private static BackupLedger Take(ScheduleRules rules, params DateTimeOffset[] times)
    {
        var ledger = new BackupLedger();
        foreach (var time in times)
            rules.Succeed(ledger, new() { Name = time.ToString("MM-dd HH", CultureInfo.InvariantCulture), StartedTicks = time.UtcTicks }, time);
        return ledger;
    }
}
