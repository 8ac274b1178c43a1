using System.Diagnostics;
using System.Text.Json;
using Orleans.Replication.Nemesis.Mixed;
using Orleans.Replication.Nemesis.Processes;
using Orleans.Replication.Nemesis.Workloads;
using Orleans.Replication.Tests.Samples;

namespace Orleans.Replication.Nemesis.Shards;

/// <summary>Random faults of silos with a shard set, while an operator lets the replicas of one silo after the other move away and back.</summary>
public sealed class ShardFaultsTests(ITestOutputHelper output)
{
    private const int Silos = 4;
    private const int Shards = 8;

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    [Trait("Takes", "longest")]
    public async Task Histories_are_linearizable_and_increments_count_once_while_replicas_move()
    {
        output.WriteLine($"NEMESIS_SEED={NemesisSettings.Seed}");
        using var network = new NetworkNamespaces(Silos);
        await using var cluster = new ShardedSilos(Shards, network);
        await cluster.AddAsync(Silos, Cancelled);
        await cluster.WaitUntilSettledAsync(Cancelled);

        var random = new Random(NemesisSettings.Seed);
        var faults = new RandomFaults(network, cluster.Silos, random);
        var writes = new UniqueWrites("unique");
        var registers = new Registers("register", NemesisSettings.Seed);
        var counters = Enumerable.Range(0, Shards).Select(i => new Increments($"counter-{i}")).ToArray();
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(Cancelled);
        var load = Task.WhenAll([
            writes.RunAsync(cluster.Silos, writers: 2, stop.Token),
            registers.RunAsync(cluster.Silos, clients: 6, stop.Token),
            .. counters.Select((counter, i) => counter.RunAsync(cluster.Silos, clients: 2, stop.Token, first: i))]);
        var clock = Stopwatch.StartNew();
        var moved = 0;
        while (clock.Elapsed < NemesisSettings.Duration)
        {
            var leaving = cluster.Silos[random.Next(Silos)];
            var before = await VotersAsync(cluster);
            var leader = await cluster.FindLeaderAsync(Cancelled);
            Log($"the replicas of {leaving} move away: {await cluster.MoveAsync(leaving, leaves: true, Cancelled)}");
            var fault = await faults.BreakAsync(leader, Log, Cancelled);
            await cluster.HealAsync(Cancelled);
            moved += (await VotersAsync(cluster)).Except(before).Count();

            // The replicas return during the next fault.
            await Eventually.HoldsAsync(token => cluster.MoveAsync(leaving, leaves: false, token), $"the replicas of {leaving} to be allowed back", Cancelled);
            var answered = registers.AnsweredCount + 100;
            await Eventually.HoldsAsync(() => registers.AnsweredCount >= answered, $"100 more calls to be answered after '{fault}'", Cancelled);
            registers.BeginEra();
        }

        var seconds = (int)clock.Elapsed.TotalSeconds;
        await cluster.WaitUntilSettledAsync(Cancelled);
        await stop.CancelAsync();
        await load;

        var lost = await writes.FindLostAsync(cluster.Silos, Cancelled);
        await registers.ReadAllAsync(cluster.Silos, Cancelled);
        var violations = registers.FindViolations();
        var json = JsonSerializer.Serialize(
            new
            {
                drill = "shard faults",
                seed = NemesisSettings.Seed,
                seconds,
                faults = faults.Counts,
                moved,
                calls = registers.AnsweredCount,
                acknowledged = writes.AcknowledgedCount,
                lost = lost.Count,
                increments = counters.Sum(counter => counter.AcknowledgedCount),
                incrementsUnknown = counters.Sum(counter => counter.UnknownCount),
                violations = violations.Count,
            },
            JsonSerializerOptions.Web);
        output.WriteLine(json);
        await Console.Out.WriteLineAsync(json);
        Assert.True(lost.Count == 0, $"{lost.Count} of {writes.AcknowledgedCount} acknowledged writes are lost, among them: {string.Join(", ", lost.Take(10))}");
        Assert.True(violations.Count == 0, string.Join('\n', violations));
        foreach (var counter in counters)
            await counter.AssertAppliedExactlyOnceAsync(cluster.Silos, Cancelled);
        cluster.IsDone = true;

        void Log(string line) => output.WriteLine($"{clock.Elapsed:mm\\:ss\\.f} {line}");
    }

    /// <summary>The voters of all shards that have a leader.</summary>
    private static async Task<IReadOnlyList<(string Shard, string Silo)>> VotersAsync(ShardedSilos cluster) =>
        [.. (await cluster.LookAsync(Cancelled)).SelectMany(silo => silo?.Others ?? []).Where(replica => replica.Leads).SelectMany(shard => shard.Voters.Select(voter => (shard.Name, voter)))];
}
