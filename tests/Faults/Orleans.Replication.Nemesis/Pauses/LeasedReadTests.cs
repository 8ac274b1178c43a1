using Orleans.Replication.Nemesis.Http;
using Orleans.Replication.Nemesis.Processes;
using Orleans.Replication.Nemesis.Shards;
using Orleans.Replication.Nemesis.Workloads;

namespace Orleans.Replication.Nemesis.Pauses;

/// <summary>Every silo reads a state with a read lease. One after the other is paused while it has a copy.</summary>
public sealed class LeasedReadTests
{
    private const string Counter = "leased";

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    public async Task A_paused_silo_never_answers_with_its_former_copy()
    {
        await using var cluster = new ShardedSilos(count: 1) { ArgumentsOf = _ => ["--leased", "true"] };
        await cluster.AddAsync(3, Cancelled);
        await cluster.WaitUntilSettledAsync(Cancelled);
        var increments = new Increments(Counter);
        var watch = new StaleReadWatch(Counter, increments);
        var leader = await cluster.FindLeaderAsync(Cancelled);
        for (var round = 0; round < NemesisSettings.Kills; round++)
        {
            foreach (var paused in (KeyValueSilo[])[cluster.Silos.First(silo => silo != leader), leader])
                await PauseAsync(paused, [.. cluster.Silos.Where(silo => silo != paused)]);
        }

        Assert.Empty(watch.Stale);
        await increments.AssertAppliedExactlyOnceAsync(cluster.Silos, Cancelled);
        cluster.IsDone = true;

        async Task PauseAsync(KeyValueSilo paused, KeyValueSilo[] others)
        {
            var before = await CountLocalReadsAsync(paused);
            await Eventually.HoldsAsync(
                async _ =>
                {
                    await Task.WhenAll(cluster.Silos.Select(silo => watch.BeginAsync(silo, reads: 3, Cancelled)));
                    return await CountLocalReadsAsync(paused) > before;
                },
                $"{paused} to read from its copy",
                Cancelled,
                Eventually.StartLimit);

            Task waiting;
            paused.Pause();
            try
            {
                using var stop = CancellationTokenSource.CreateLinkedTokenSource(Cancelled);
                var adding = increments.RunAsync(others, clients: 2, stop.Token);
                await Eventually.ReachesAsync(
                    () => increments.AcknowledgedCount, increments.AcknowledgedCount + 2, "increments", Cancelled);
                await stop.CancelAsync();
                await adding;
                waiting = Task.WhenAll(cluster.Silos.Select(silo => watch.BeginAsync(silo, reads: 5, Cancelled)));
            }
            finally
            {
                paused.Resume();
            }

            await waiting;
            await cluster.HealAsync(Cancelled);
        }
    }

    private static async Task<long> CountLocalReadsAsync(KeyValueSilo silo) =>
        await silo.Client.ReadCounterAsync("local-reads", Cancelled) is (CallOutcome.Acknowledged, var count) ? count : 0;
}
