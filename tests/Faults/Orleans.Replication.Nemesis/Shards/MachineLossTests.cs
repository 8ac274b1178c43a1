using Orleans.Replication.Docs.Tests;
using Orleans.Replication.Nemesis.Procedures;
using Orleans.Replication.Nemesis.Processes;
using Orleans.Replication.Nemesis.Workloads;

namespace Orleans.Replication.Nemesis.Shards;

/// <summary>Silos with shards lose their machines under load: a zone at once, or all of them in turn.</summary>
[Trait("Takes", "longest")]
public sealed class MachineLossTests(ITestOutputHelper output)
{
    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    public async Task Six_silos_lose_one_of_three_zones()
    {
        // The founders and the first replicas are in only two zones.
        await using var cluster = new ShardedSilos(16) { ArgumentsOf = index => ["--Orleans:Replication:Zone", $"zone-{index / 2}"] };
        await cluster.AddAsync(3, Cancelled);
        await RunUnderLoadAsync(cluster, async () =>
        {
            await cluster.AddAsync(3, Cancelled);
            await cluster.WaitUntilSettledAsync(Cancelled);
            cluster.Silos.Take(2).ToList().ForEach(cluster.Lose);
        });
    }

    [Theory]
    [InlineData(3)]
    [InlineData(5)]
    [Trait(Procedure.Trait, "repair/lost-silo.md#replace-a-silo")]
    public async Task All_machines_are_replaced_by_the_documented_steps(int silos)
    {
        await using var cluster = new ShardedSilos(8) { HasGrains = true, GracePeriod = TimeSpan.FromHours(1) };
        var manual = new Manual(cluster);
        await cluster.AddAsync(silos, Cancelled);
        await RunUnderLoadAsync(cluster, async () =>
        {
            foreach (var silo in cluster.Silos)
            {
                var old = await Keygen.RunAsync(cluster[silo.Name], Cancelled);
                manual.At = cluster.Silos.Last(one => one != silo);
                Assert.Contains(old, await manual.RunAsync("members$"), StringComparison.Ordinal);

                // The first machine fails. The others are replaced on purpose.
                if (silo == cluster.Silos[0])
                    silo.Kill();
                await manual.RunAsync("can-stop", ("OLD", old));
                silo.Kill();
                Directory.Delete(cluster[silo.Name], recursive: true);
                await silo.StartAsync();
                await manual.RepeatAsync("members remove", ("OLD", old));
                await cluster.HealAsync(Cancelled);
            }
        });
        manual.Finish();
    }

    private async Task RunUnderLoadAsync(ShardedSilos cluster, Func<Task> act)
    {
        var (writes, counter) = (new UniqueWrites("unique"), new Increments("counter", interval: TimeSpan.FromMilliseconds(100)));
        await writes.UntilAsync(cluster.Silos, 300, () => { }, Cancelled);
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(Cancelled);
        var load = Task.WhenAll(writes.RunAsync(cluster.Silos, writers: 1, stop.Token), counter.RunAsync(cluster.Silos, clients: 1, stop.Token));
        await act();
        await cluster.WaitUntilSettledAsync(Cancelled);
        await stop.CancelAsync();
        await load;

        Assert.Empty(await writes.FindLostAsync(cluster.Silos, Cancelled));
        await counter.AssertAppliedExactlyOnceAsync(cluster.Silos, Cancelled);
        output.WriteLine($"{writes.AcknowledgedCount + counter.AcknowledgedCount} writes were acknowledged.");
        cluster.IsDone = true;
    }
}
