using System.Diagnostics;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Orleans.Replication.Raft.Tests.Architecture;
using Orleans.Replication.Tests.Samples;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Dashboard;

/// <summary>docs/alerts.yml in a real Prometheus. Only the times for which a condition must hold are shortened.</summary>
[Trait("Takes", "longest")]
[Collection(nameof(PrometheusAlertTests))]
[CollectionDefinition(nameof(PrometheusAlertTests), DisableParallelization = true)] // A flush also waits for a processor.
public sealed partial class PrometheusAlertTests
{
    /// <summary>
    /// A preloaded library. A flush takes 150 ms while the file in SLOW_FILE exists, and otherwise no time. The real disk may
    /// be slow too, beside other tests.
    /// </summary>
    private const string Library = """
        #define _GNU_SOURCE
        #include <stdlib.h>
        #include <unistd.h>
        static void slow(void) { if (access(getenv("SLOW_FILE"), F_OK) == 0) usleep(150000); }
        int fsync(int file) { slow(); return 0; }
        int fdatasync(int file) { slow(); return 0; }
        """;

    [Fact]
    public async Task The_alerts_are_silent_on_a_healthy_cluster_and_fire_for_a_slow_disk_and_without_a_leader()
    {
        Assert.SkipUnless(OperatingSystem.IsLinux(), "It needs LD_PRELOAD.");
        var (program, compiler) = (Programs.Require("prometheus"), Programs.Require("cc"));
        using var folder = new TestFolder();
        var root = Directory.CreateDirectory(folder.Sub("monitoring")).FullName;
        await File.WriteAllTextAsync($"{root}/slow.c", Library);
        using (var compiling = Process.Start(compiler, ["-shared", "-fPIC", "-o", $"{root}/slow.so", $"{root}/slow.c"]))
            await compiling.WaitForExitAsync();
        await using var silos = new MonitoredSilos();
        await silos.StartAsync((silo, variables) =>
        {
            (variables["LD_PRELOAD"], variables["SLOW_FILE"], variables["KEYVALUE_METRICS"]) = ($"{root}/slow.so", $"{root}/slow{silo}", "true");
            variables["Orleans__Replication__Backups__Folder"] = folder.Sub("backups");
            variables["Orleans__Replication__Backups__PointEvery"] = "1h";
            variables["Orleans__GrainDirectory__leased__ProviderType"] = "Raft";
            variables["Orleans__Streaming__events__ProviderType"] = variables["Orleans__GrainStorage__PubSubStore__ProviderType"] = "Raft";
        });
        var rules = await File.ReadAllTextAsync(Path.Combine(PackageLayers.FindRepository(), "docs", "alerts.yml"));
        var address = $"127.0.0.1:{FreePorts.Take(1)[0]}";
        await using var prometheus = await StartPrometheusAsync(program, root, address, rules, silos.Hosts);

        // A rule with a wrong name would be silent too.
        foreach (var metric in MetricNames().Matches(rules).Select(match => match.Value).Distinct())
            await silos.UntilAsync($"Prometheus has {metric}", async () => await WriteAsync() && (await QueryAsync(metric)).Length > 0);
        await silos.UntilAsync("the rules have had their time", async () =>
            await WriteAsync() && (await QueryAsync("count_over_time(up[5m]) > 25")).Length == 3);
        Assert.Empty(await QueryAsync("count_over_time(ALERTS{alertstate='firing'}[5m])", "alertname"));
        Assert.DoesNotContain("\"health\":\"err\"", await silos.TryGetAsync($"{address}/api/v1/rules"), StringComparison.Ordinal);

        await File.WriteAllTextAsync($"{root}/slow1", "");
        await silos.UntilAsync("the slow disk is reported", async () => await WriteAsync() && (await FiringAsync("SlowDisk")).Length > 0);
        Assert.Equal([silos.Hosts[1]], await FiringAsync("SlowDisk"));

        await silos.KillLastAsync();
        await silos.KillLastAsync();
        await silos.UntilAsync("the missing leader is reported", async () => (await FiringAsync("NoLeader")).Contains(silos.Hosts[0]));

        Task<string[]> FiringAsync(string alert) => QueryAsync($"ALERTS{{alertstate='firing', alertname='Replication{alert}'}}");

        async Task<string[]> QueryAsync(string query, string label = "instance") =>
            await silos.TryGetAsync($"{address}/api/v1/query?query={Uri.EscapeDataString(query)}") is { } answer
                ? [.. JsonNode.Parse(answer)!["data"]!["result"]!.AsArray().Select(series => $"{series!["metric"]![label]}")]
                : [];

        async Task<bool> WriteAsync()
        {
            for (var i = 0; i < 10; i++)
            {
                using var content = new StringContent("value");
                using var response = await silos.Http.PutAsync(new Uri($"http://{silos.Hosts[0]}/kv/key"), content);
                if (!response.IsSuccessStatusCode)
                    return false;
            }

            return true;
        }
    }

    private static async Task<KeyValueProcess> StartPrometheusAsync(string program, string root, string address, string rules, List<string> hosts)
    {
        await File.WriteAllTextAsync($"{root}/alerts.yml", HoldTimes().Replace(rules, "for: 15s"));
        await File.WriteAllTextAsync($"{root}/prometheus.yml", $$"""
            global: { scrape_interval: 1s, evaluation_interval: 1s }
            rule_files: [alerts.yml]
            scrape_configs: [{ job_name: silos, static_configs: [{ targets: ["{{string.Join("\", \"", hosts)}}"] }] }]
            """);
        return new(new(program, [$"--config.file={root}/prometheus.yml", $"--storage.tsdb.path={root}/data", $"--web.listen-address={address}"]));
    }

    [GeneratedRegex(@"orleans_replication_\w+")]
    private static partial Regex MetricNames();

    [GeneratedRegex(@"for: \d+[sm]")]
    private static partial Regex HoldTimes();
}
