using System.Diagnostics;
using System.Text.Json;
using Orleans.Replication.Nemesis.Processes;
using Orleans.Replication.Nemesis.Versions;
using Orleans.Replication.Nemesis.Workloads;
using Orleans.Replication.Tests.Samples;

namespace Orleans.Replication.Nemesis.Mixed;

/// <summary>Random faults, one after the other, of three silos that reach each other over a network. The group recovers after each.</summary>
public sealed class MixedFaultsTests(ITestOutputHelper output)
{
    private const int Silos = 3;

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    public async Task Histories_are_linearizable_and_replicas_are_equal_after_crashes_pauses_and_partitions()
    {
        output.WriteLine($"NEMESIS_SEED={NemesisSettings.Seed}");
        using var network = new NetworkNamespaces(Silos);
        var hosts = Enumerable.Range(0, Silos).Select(i => new NetworkHost(network.Name(i), NetworkNamespaces.Address(i))).ToArray();
        var folder = Directory.CreateTempSubdirectory("orleans-replication-mixed-");
        try
        {
            await using var cluster = await KeyValueCluster.StartAsync(folder.FullName, Silos, hosts: hosts, cancellationToken: Cancelled);
            await RunAsync(cluster, network, Path.Combine(folder.FullName, "history.txt"));
        }
        catch
        {
            await Console.Out.WriteLineAsync($"The data, the logs and the history (NEMESIS_SEED={NemesisSettings.Seed}) are in {folder.FullName}.");
            throw;
        }

        folder.Delete(recursive: true);
    }

    private async Task RunAsync(KeyValueCluster cluster, NetworkNamespaces network, string historyFile)
    {
        var writes = new UniqueWrites("mixed");
        var registers = new Registers("register", NemesisSettings.Seed);
        var faults = new RandomFaults(network, cluster.Silos, new Random(NemesisSettings.Seed));
        var clock = Stopwatch.StartNew();
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(Cancelled);
        var load = Task.WhenAll(writes.RunAsync(cluster.Silos, writers: 2, stop.Token), registers.RunAsync(cluster.Silos, clients: 6, stop.Token));
        try
        {
            while (clock.Elapsed < NemesisSettings.Duration)
                await BreakAndHealAsync(cluster, faults, registers, clock);
        }
        finally
        {
            await stop.CancelAsync();
            await load;
            registers.Save(historyFile);
        }

        var seconds = (int)clock.Elapsed.TotalSeconds;
        var lost = await writes.FindLostAsync(cluster.Silos, Cancelled);
        await registers.ReadAllAsync(cluster.Silos, Cancelled);
        registers.Save(historyFile);
        var violations = registers.FindViolations();
        var replicas = await ReplicaComparison.OfAsync(cluster, Cancelled);
        var json = JsonSerializer.Serialize(new
        {
            drill = "mixed faults",
            seed = NemesisSettings.Seed,
            seconds,
            faults = faults.Counts,
            calls = registers.AnsweredCount,
            acknowledged = writes.AcknowledgedCount,
            lost = lost.Count,
            violations = violations.Count,
            differingKeys = replicas.Differing.Count,
        });
        await Console.Out.WriteLineAsync(json);
        output.WriteLine(json);
        Assert.True(lost.Count == 0, $"{lost.Count} of {writes.AcknowledgedCount} acknowledged writes are lost, among them: {string.Join(", ", lost.Take(10))}");
        Assert.True(violations.Count == 0, string.Join('\n', violations));
        Assert.True(replicas.Differing.Count == 0, $"{replicas.Differing.Count} keys differ between the replicas, among them: {string.Join(", ", replicas.Differing.Take(10))}");
    }

    private async Task BreakAndHealAsync(KeyValueCluster cluster, RandomFaults faults, Registers registers, Stopwatch clock)
    {
        var leader = await cluster.WaitForLeaderAsync(Cancelled);
        var fault = await faults.BreakAsync(leader, line => output.WriteLine($"{clock.Elapsed:mm\\:ss\\.f} {line}"), Cancelled);
        await cluster.HealAsync(Cancelled);
        await registers.WaitForCallsAsync(after: fault, Cancelled);
        registers.BeginEra();
    }
}
