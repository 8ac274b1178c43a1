using System.Text.Json;
using Orleans.Replication.Nemesis.Workloads;

namespace Orleans.Replication.Nemesis.Shards;

/// <summary>Six silos share the shards of a set. Then one joins, and another is lost for good.</summary>
public sealed class ShardBalanceTests(ITestOutputHelper output)
{
    private const int Shards = 24;
    private const int FirstWrites = 3000;
    private const int Counters = 2 * Shards;

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    [Trait("Takes", "longest")]
    public async Task Each_silo_has_its_share_also_after_one_joins_and_one_is_lost_under_load()
    {
        output.WriteLine($"NEMESIS_SEED={NemesisSettings.Seed}");
        await using var cluster = new ShardedSilos(Shards);
        await cluster.AddAsync(6, Cancelled);
        await cluster.WaitUntilSettledAsync(Cancelled);
        var writes = new UniqueWrites("unique");
        await writes.UntilAsync(cluster.Silos, FirstWrites, () => { }, Cancelled);

        // Each counter has one client, so its pauses are those of one key.
        var pauses = new PauseWatch();
        pauses.Begin("before");
        var interval = TimeSpan.FromMilliseconds(NemesisSettings.IsLong ? 250 : 1000);
        var counters = Enumerable.Range(0, Counters).Select(i => new Increments($"counter-{i}", pauses, interval)).ToArray();
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(Cancelled);
        var load = Task.WhenAll(counters.Select((counter, i) => counter.RunAsync(cluster.Silos, clients: 1, stop.Token, first: i)).Append(writes.RunAsync(cluster.Silos, writers: 2, stop.Token)));
        var (_, before) = await cluster.WaitUntilSettledAsync(Cancelled);

        pauses.Begin("changes");
        await cluster.AddAsync(1, Cancelled);
        var lostSilo = cluster.Silos[new Random(NemesisSettings.Seed).Next(6)];
        cluster.Lose(lostSilo);
        var (time, after) = await cluster.WaitUntilSettledAsync(Cancelled);
        await stop.CancelAsync();
        await load;

        var lost = await writes.FindLostAsync(cluster.Silos, Cancelled);
        var json = JsonSerializer.Serialize(
            new
            {
                drill = "shard balance",
                seed = NemesisSettings.Seed,
                before,
                after,
                evenAgainSeconds = Math.Round(time.TotalSeconds),
                acknowledged = writes.AcknowledgedCount + counters.Sum(counter => counter.AcknowledgedCount),
                lost = lost.Count,
                longestPauseOfAKeyMedianMs = Math.Round(pauses.LongestOfEachClient[Counters / 2].TotalMilliseconds),
                longestPauseOfAKeyMaxMs = Math.Round(pauses.LongestOfOneClient.TotalMilliseconds),
            },
            JsonSerializerOptions.Web);
        output.WriteLine(json);
        await Console.Out.WriteLineAsync(json);
        Assert.True(lost.Count == 0, $"{lost.Count} of {writes.AcknowledgedCount} acknowledged writes are lost, among them: {string.Join(", ", lost.Take(10))}");
        foreach (var counter in counters)
            await counter.AssertAppliedExactlyOnceAsync(cluster.Silos, Cancelled);
        Assert.All([.. before, .. after], share =>
        {
            Assert.InRange(share.Data, 40, 60);
            Assert.InRange(share.Leads, 10, 25);
        });
        cluster.IsDone = true;
    }
}
