using System.Diagnostics.Metrics;
using System.Globalization;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Options;
using Orleans.Hosting;
using Orleans.Replication.Cluster.Administration;
using Orleans.Replication.Hosting.Health;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Tests.Architecture;
using Orleans.Replication.Tests.Cluster.Administration;

namespace Orleans.Replication.Tests.Hosting.Health;

/// <summary>Holds what derives from <see cref="Alarms"/>. With UPDATE_DOCS=1, it rewrites the files in docs/.</summary>
public sealed class AlarmListTests
{
    private static readonly string Docs = Path.Combine(PackageLayers.FindRepository(), "docs");

    [Fact]
    public void The_rules_for_Prometheus_are_those_of_the_list() => AssertPart(
        "alerts.yml", "    rules:\n", null, string.Join('\n', Alarms.All.SelectMany(RulesOf, (alarm, rule) => $$"""
                  - alert: Replication{{rule.Name}}
                    expr: {{rule.Expression}}{{(rule.For is null ? "" : $"\n        for: {rule.For}")}}
                    labels: { severity: {{rule.Severity}} }
                    annotations:
                      summary: "{{rule.Summary}}"
                      description: "{{alarm.Remedy}} See docs/{{alarm.Manual}}"

            """)));

    [Fact]
    public void The_table_in_the_manual_is_that_of_the_list() => AssertPart(
        "reference/metrics.md", "| alarm | health check | raised while | rules |\n|---|---|---|---|\n", "\n\n",
        string.Join('\n', Alarms.All.Select(alarm =>
            $"| [{alarm.Title}](../{alarm.Manual}) | {CheckOf(alarm)} | {alarm.When}{(alarm.IsOfCluster ? ". Asks all silos" : "")} "
            + $"| {Code(RulesOf(alarm).Select(rule => rule.Name))} |")));

    [Fact]
    public void The_checks_of_the_releases_keep_their_names_and_tags()
    {
        var tags = Alarms.Checked.Select(alarm => alarm.ToRegistration()).ToDictionary(check => check.Name, check => check.Tags.Order());
        foreach (var name in "live ready progress equal catalog stores backups clocks shards settings identity tasks".Split(' '))
            Assert.Equal([name], tags[$"raft-replication-{name}"]);
        Assert.Equal(["ready"], tags["raft-replication-serving"]);
        Assert.Equal(["live", "ready"], tags["raft-replication-disk"]);
    }

    [Fact]
    public async Task Every_registered_check_has_a_runner_that_outlasts_a_probe()
    {
        await using var services = Silo(() => []);
        await using var probe = services.CreateAsyncScope();
        Assert.All(
            services.GetRequiredService<IOptions<HealthCheckServiceOptions>>().Value.Registrations,
            check => Assert.Same(Assert.IsType<CheckRunner>(check.Factory(services)), check.Factory(probe.ServiceProvider)));
    }

    [Theory]
    [InlineData("ready", true, "A silo is not ready")]
    [InlineData("ready", false, "A disk is nearly full")]
    [InlineData("backups", false, "Backups have a problem")]
    [InlineData("later", true, "The health check 'later' reports a problem")]
    public void The_report_of_any_release_finds_its_alarm(string check, bool isFailure, string title) =>
        Assert.Equal(title, RaisedAlarm.Of(check, isFailure, "").Title);

    [Fact]
    public async Task The_checks_of_a_starting_silo_do_not_speak_of_a_write()
    {
        await using var services = Silo(() => throw new ReplicationUnavailableException("Nothing was written."));
        var report = await services.GetRequiredService<HealthCheckService>().CheckHealthAsync(check => !check.Tags.Contains("shards"));
        Assert.All(report.Entries.Values, entry => Assert.DoesNotContain("written", $"{entry.Description}", StringComparison.Ordinal));
        Assert.Equal(Alarm.Starting, report.Entries["raft-replication-ready"].Description);
    }

    [Fact]
    public async Task The_gauge_follows_the_checks_that_have_no_other_metric()
    {
        var group = new RaftGroupStatus
        {
            Name = "default",
            Role = RaftRole.Follower,
            Term = 1,
            Leader = "other",
            CommitIndex = 1,
            AppliedIndex = 1,
            Members = [],
        };
        await using var services = Silo(() => [group]);
        using var gauge = new AlarmGauge(services);
        await gauge.StartingAsync(CancellationToken.None);
        var levels = new Dictionary<object, int>();
        using var listener = new MeterListener();
        listener.InstrumentPublished = (instrument, _) =>
        {
            if (instrument.Meter.Scope == services)
                listener.EnableMeasurementEvents(instrument);
        };
        listener.SetMeasurementEventCallback<int>((_, level, tags, _) => levels[tags[0].Value!] = level);
        listener.Start();

        listener.RecordObservableInstruments();
        Assert.All(levels.Values, level => Assert.Equal(0, level));
        group = group with { Clock = "It is wrong.", FailedTasks = "One has failed." };
        listener.RecordObservableInstruments();
        Assert.Equal((0, 1, 2), (levels["reach"], levels["clocks"], levels["tasks"]));
    }

    private static ServiceProvider Silo(Func<IReadOnlyList<RaftGroupStatus>> groups) => new ServiceCollection().AddLogging()
        .AddSingleton<ReplicationManager>(new StatusManager(groups)).AddSingleton<Replication.Groups.KnownSets>()
        .AddHealthChecks().AddRaftReplicationHealthChecks().Services.BuildServiceProvider();

    private static IReadOnlyList<AlertRule> RulesOf(Alarm alarm) => !alarm.HasGauge ? alarm.Rules :
    [
        new($"Check{CultureInfo.InvariantCulture.TextInfo.ToTitleCase(alarm.Name)}", "warning", "2m",
            $"{AlarmGauge.Name.Replace('.', '_')}{{check=\"{alarm.Name}\"}} > {(DegradedOf(alarm) is { Rules: [_, ..] } ? 1 : 0)}",
            "{{ $labels.instance }}: " + alarm.Title + (DegradedOf(alarm) is { Rules: [] } other ? $", or: {other.Title}." : ".")),
    ];

    /// <summary>The entry for a degraded result of the same check, if it has one.</summary>
    private static Alarm? DegradedOf(Alarm alarm) => Alarms.All.SingleOrDefault(other => other.Name == alarm.Name && other != alarm);

    private static string CheckOf(Alarm alarm) => Alarms.Checked.All(other => other.Name != alarm.Name) ? "none"
        : $"`{alarm.Name}` {(alarm.IsFailure ? "fails" : "is degraded")}"
            + (alarm.Tags.SequenceEqual([alarm.Name]) ? "" : $"; tagged {Code(alarm.Tags)}");

    private static string Code(IEnumerable<string> names) => string.Join(", ", names.Select(name => $"`{name}`"));

    private static void AssertPart(string file, string after, string? before, string expected)
    {
        var text = File.ReadAllText(Path.Combine(Docs, file));
        Assert.Contains(after, text, StringComparison.Ordinal);
        var start = text.IndexOf(after, StringComparison.Ordinal) + after.Length;
        var end = before is null ? text.Length : text.IndexOf(before, start, StringComparison.Ordinal);
        if (Environment.GetEnvironmentVariable("UPDATE_DOCS") == "1")
            File.WriteAllText(Path.Combine(Docs, file), text[..start] + expected + text[end..]);
        else
            Assert.True(expected == text[start..end], $"docs/{file} differs from Alarms.cs. Run this test with UPDATE_DOCS=1.");
    }
}
