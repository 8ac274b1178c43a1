using System.Text.Json;
using Orleans.Replication.Docs.Tests;
using Orleans.Replication.Nemesis.Procedures;
using Orleans.Replication.Nemesis.Processes;
using Orleans.Replication.Nemesis.Shards;
using Orleans.Replication.Nemesis.Workloads;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Nemesis.Versions;

/// <summary>
/// A cluster of a release, with shards, under load and with scheduled backups, is upgraded one silo at a time (SAFETY 15).
/// If the release speaks the newest cluster version, the drill has no version upgrade.
/// </summary>
[Trait(Procedure.Trait, "operate/deploy.md#restart-one-silo-after-the-other")]
[Trait(Procedure.Trait, "operate/upgrades.md#a-new-release-of-orleansreplication")]
public sealed class ShardUpgradeTests(ITestOutputHelper output)
{
    private const int Shards = 8;

    private readonly PauseWatch _pauses = new();

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    public Task Silos_can_go_back_until_the_version_rises_and_no_write_is_lost() => UpgradeAsync(EarlierBuild.Last);

    /// <summary>The last release raises old data to its own oldest version, and keeps that for the hold time.</summary>
    [Fact]
    [Trait("Takes", "longest")]
    public Task A_cluster_below_the_oldest_version_refuses_this_release_until_its_version_is_raised() => UpgradeAsync(EarlierBuild.OfFormat2);

    [Fact]
    [Trait("Takes", "longest")]
    public async Task An_older_release_is_refused_beside_this_one_and_upgrades_with_a_full_stop()
    {
        var oldest = await EarlierBuild.GetAsync(EarlierBuild.OfFormat2, Cancelled);
        await using var cluster = Create(oldest);
        await cluster.AddAsync(3, Cancelled);
        await cluster.WaitUntilSettledAsync(Cancelled);
        var writes = new UniqueWrites("full-stop");
        await WriteSomeAsync(cluster, writes);
        var first = cluster.Silos[0];

        await first.StopAsync(Cancelled);
        first.Program = ShardedSilos.CurrentBuild;
        await first.StartAsync();
        await Eventually.HoldsAsync(
            () => HasLogged(cluster, first, "take a backup, stop all silos"), "the refusal", Cancelled, Eventually.StartLimit);

        await RestartAllAsync(cluster, ShardedSilos.CurrentBuild);
        Assert.Equal((ClusterVersions.Oldest, ClusterVersions.Newest), await ReadVersionAsync(cluster, first));
        Assert.Empty(await writes.FindLostAsync(cluster.Silos, Cancelled));
        cluster.IsDone = true;
    }

    private static ShardedSilos Create(EarlierBuild founder) => new(Shards)
    {
        Program = founder.Silo,
        HasDefaultTimeouts = true,
        GracePeriod = TimeSpan.FromMinutes(10),
    };

    private static async Task WriteSomeAsync(ShardedSilos cluster, UniqueWrites writes)
    {
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(Cancelled);
        var load = writes.RunAsync(cluster.Silos, writers: 4, stop.Token);
        await writes.WaitForAsync(500, Cancelled);
        await stop.CancelAsync();
        await load;
    }

    private static async Task RestartAllAsync(ShardedSilos cluster, string program)
    {
        await Task.WhenAll(cluster.Silos.Select(silo => silo.StopAsync(Cancelled)));
        foreach (var silo in cluster.Silos)
            silo.Program = program;
        await cluster.HealAsync(Cancelled);
    }

    private static bool HasLogged(ShardedSilos cluster, KeyValueSilo silo, string text, string after = "")
    {
        using var reader = new StreamReader(new FileStream(cluster[$"{silo.Name}.log"], FileMode.Open, FileAccess.Read, FileShare.ReadWrite));
        var all = reader.ReadToEnd();
        return all.IndexOf(text, Math.Max(0, all.IndexOf(after, StringComparison.Ordinal)), StringComparison.Ordinal) >= 0;
    }

    /// <param name="foundedBy">The release that founds the cluster. The last release then takes it over with a full stop.</param>
    private async Task UpgradeAsync(string foundedBy)
    {
        var earlier = await EarlierBuild.GetAsync(EarlierBuild.Last, Cancelled);
        await using var cluster = Create(await EarlierBuild.GetAsync(foundedBy, Cancelled));
        var backups = foundedBy == EarlierBuild.Last ? new ScheduledBackups(cluster) : null;
        await cluster.AddAsync(3, Cancelled);
        await cluster.WaitUntilSettledAsync(Cancelled);
        if (foundedBy != EarlierBuild.Last)
        {
            await RestartAllAsync(cluster, earlier.Silo);
            await AssertRefusedUntilRaisedAsync(cluster, earlier);
        }

        _pauses.Begin("all earlier");
        var writes = new UniqueWrites("upgrade", _pauses);
        var counters = Enumerable.Range(0, Shards).Select(i => new Increments($"counter-{i}", _pauses)).ToArray();
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(Cancelled);
        var load = Task.WhenAll(counters
            .Select((counter, i) => counter.RunAsync(cluster.Silos, clients: 1, stop.Token, first: i))
            .Append(writes.RunAsync(cluster.Silos, writers: 4, stop.Token)));
        var silos = cluster.Silos.ToArray();
        var manual = new Manual(cluster);

        await writes.WaitForAsync(100, Cancelled);
        await BackUpAsync("all earlier");
        await ReplaceAsync("upgrade", silos[..2], ShardedSilos.CurrentBuild);
        await BackUpAsync("upgrade of two silos");
        var held = await ReadVersionAsync(cluster, silos[0]);
        Assert.True(held.Current >= ClusterVersions.Oldest, "The version has not risen to the oldest one.");
        var rises = held.Current < held.Speaks;
        if (rises)
            await AssertUpgradeIsRefusedAsync(cluster, silos[0]);
        await ReplaceAsync("upgrade", silos[2..], ShardedSilos.CurrentBuild);
        Assert.True(held == await ReadVersionAsync(cluster, silos[0]), "The version has risen by itself.");
        await BackUpAsync("upgrade");
        await (backups?.AssertLastIsIntactForAsync(earlier.Tool) ?? Task.CompletedTask);

        // Exit code 4 asks for a retry. A backup needs a leader, and an election may run.
        await Eventually.HoldsAsync(
            async token => await cluster.AskAsync(silos[0], ["backup", cluster["held.backup"]], earlier.Tool, token) is { ExitCode: not 4 } run
                && run.Done().ExitCode == 0,
            "a backup with the earlier tool",
            Cancelled);

        await ReplaceAsync("going back", silos, earlier.Silo);
        await BackUpAsync("going back");
        foreach (var silo in silos)
        {
            // Only an upgraded silo can answer.
            if (silo != silos[0])
                await manual.RunAsync("can-stop", ("SILO", silo.Name));
            await ReplaceAsync($"second upgrade of {silo}", [silo], ShardedSilos.CurrentBuild);
        }

        Assert.Contains($"Cluster version {held.Current}", await manual.RunAsync("status"), StringComparison.Ordinal);
        _pauses.Begin("version upgrade");
        await manual.RepeatAsync("raise-version");
        await Eventually.HoldsAsync(
            async _ => await ReadVersionAsync(cluster, silos[2]) == (held.Speaks, held.Speaks), $"{silos[2]} to apply the upgrade", Cancelled);
        await writes.WaitForAsync(writes.AcknowledgedCount + 100, Cancelled);
        await BackUpAsync("second upgrade");
        await stop.CancelAsync();
        await load;

        if (rises)
            await AssertEarlierIsRefusedAsync(cluster, silos[2], earlier, held.Speaks);
        var lost = await writes.FindLostAsync(cluster.Silos, Cancelled);
        await ReportAsync(writes.AcknowledgedCount + counters.Sum(counter => counter.AcknowledgedCount), lost.Count);
        Assert.True(lost.Count == 0, $"{lost.Count} acknowledged writes are lost, among them: {string.Join(", ", lost.Take(10))}");
        foreach (var counter in counters)
            await counter.AssertAppliedExactlyOnceAsync(cluster.Silos, Cancelled);
        await (backups?.StopAndCheckAsync(Cancelled) ?? Task.CompletedTask);
        manual.Finish();

        Task BackUpAsync(string phase) => backups?.WaitForNextAsync(phase, writes, Cancelled) ?? Task.CompletedTask;

        async Task ReplaceAsync(string phase, KeyValueSilo[] some, string program)
        {
            _pauses.Begin(phase);
            foreach (var silo in some)
            {
                await silo.StopAsync(Cancelled);
                silo.Program = program;
                await cluster.HealAsync(Cancelled);
                await writes.WaitForAsync(writes.AcknowledgedCount + 100, Cancelled);
            }
        }
    }

    /// <summary>Follows the step in the message of the refused silo.</summary>
    private static async Task AssertRefusedUntilRaisedAsync(ShardedSilos cluster, EarlierBuild earlier)
    {
        var silo = cluster.Silos[0];
        await silo.StopAsync(Cancelled);
        var files = DescribeFiles();

        silo.Program = ShardedSilos.CurrentBuild;
        await silo.StartAsync();

        await Eventually.HoldsAsync(
            () => !silo.IsRunning && HasLogged(cluster, silo, "update the Orleans clients"), "the refusal", Cancelled, Eventually.StartLimit);
        Assert.Equal(files, DescribeFiles());
        silo.Program = earlier.Silo;
        await cluster.HealAsync(Cancelled);
        Assert.Equal(ClusterVersions.Oldest - 1, (await ReadVersionAsync(cluster, silo)).Current);
        await Eventually.HoldsAsync(
            async token => (await cluster.AskAsync(silo, ["raise-version"], earlier.Tool, token)).ExitCode == 0, "raise-version", Cancelled);

        string[] DescribeFiles() =>
        [
            .. new DirectoryInfo(cluster[silo.Name]).EnumerateFiles("*", SearchOption.AllDirectories)
                .Select(file => $"{file.FullName} {file.Length} {file.LastWriteTimeUtc:O}").Order(),
        ];
    }

    /// <summary>An election or a slow silo can cause a refusal with another reason. No attempt may succeed.</summary>
    private static Task AssertUpgradeIsRefusedAsync(ShardedSilos cluster, KeyValueSilo silo) => Eventually.HoldsAsync(
        async token =>
        {
            var refused = await cluster.AskAsync(silo, ["raise-version"], token);
            Assert.NotEqual(0, refused.ExitCode);
            return refused.Errors.Contains("speaks versions up to", StringComparison.Ordinal);
        },
        "the refusal to name the silo of the earlier release",
        Cancelled,
        Eventually.StartLimit);

    /// <summary>After the version upgrade, the earlier release gets a reason: as a tool, on its former folder, and on an empty one.</summary>
    private static async Task AssertEarlierIsRefusedAsync(ShardedSilos cluster, KeyValueSilo silo, EarlierBuild earlier, int version)
    {
        const string Reason = "the cluster has risen to version";
        var backup = await cluster.AskAsync(silo, ["backup", cluster["risen.backup"]], earlier.Tool, Cancelled);
        Assert.Contains(Reason, backup.Errors, StringComparison.Ordinal);

        var data = cluster[silo.Name];
        var format = Path.Combine(data, "format");
        await Eventually.HoldsAsync(
            () => File.Exists(format) && File.ReadAllText(format).Trim() == $"{version}", "the folder to have the version", Cancelled);
        await silo.StopAsync(Cancelled);
        silo.Program = earlier.Silo;
        await silo.StartAsync();
        await Eventually.HoldsAsync(
            () => !silo.IsRunning && Logged("a newer release"), "the earlier release to refuse the folder", Cancelled, Eventually.StartLimit);

        Directory.Move(data, data + "-kept");
        Directory.CreateDirectory(data);
        File.Copy(Path.Combine(data + "-kept", "identity.key"), Path.Combine(data, "identity.key"));
        await silo.StartAsync();
        await Eventually.HoldsAsync(
            () => Logged(Reason, after: "a newer release"), "the earlier release to log the refusal", Cancelled, Eventually.StartLimit);
        silo.Kill();
        await Eventually.HoldsAsync(() => !silo.IsRunning, $"{silo} to end", Cancelled);

        Directory.Delete(data, recursive: true);
        Directory.Move(data + "-kept", data);
        silo.Program = ShardedSilos.CurrentBuild;
        await cluster.HealAsync(Cancelled);

        bool Logged(string text, string after = "") => HasLogged(cluster, silo, text, after);
    }

    private static async Task<(int Current, int Speaks)> ReadVersionAsync(ShardedSilos cluster, KeyValueSilo silo)
    {
        var version = (await cluster.AskAsync(silo, ["status", "--json"], Cancelled)).Done().Json.GetProperty("clusterVersion");
        return (version.GetProperty("current").GetInt32(), version.GetProperty("speaks").GetInt32());
    }

    private async Task ReportAsync(long acknowledged, int lost)
    {
        var json = JsonSerializer.Serialize(new
        {
            drill = "shard upgrade",
            acknowledged,
            lost,
            longestPauseMs = _pauses.Pauses.ToDictionary(phase => phase.Phase, phase => Math.Round(phase.Pause.TotalMilliseconds)),
            longestPauseOfOneClientMs = Math.Round(_pauses.LongestOfOneClient.TotalMilliseconds),
        });
        output.WriteLine(json);
        await Console.Out.WriteLineAsync(json);
    }
}
