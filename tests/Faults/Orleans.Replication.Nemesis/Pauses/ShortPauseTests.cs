using System.Collections.Concurrent;
using Orleans.Replication.Nemesis.Processes;
using Orleans.Replication.Nemesis.Shards;
using Orleans.Replication.Nemesis.Workloads;

namespace Orleans.Replication.Nemesis.Pauses;

/// <summary>A silo with the only replica of a shard pauses (SIGSTOP), as in a long garbage collection.</summary>
public sealed class ShortPauseTests
{
    private const int Counters = 12;

    /// <summary>Longer than the time limits of a read and of a write, and shorter than Orleans' probes allow.</summary>
    private static readonly TimeSpan PausesFor = TimeSpan.FromSeconds(10.5);

    private readonly ConcurrentQueue<string> _failures = [];
    private readonly int[] _calls = new int[Counters];

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    [Trait("Takes", "longest")]
    public async Task A_short_pause_of_a_silo_makes_calls_late_and_fails_none()
    {
        await using var cluster = new ShardedSilos(count: 3)
        {
            HasDefaultTimeouts = true,
            GracePeriod = TimeSpan.FromMinutes(10),
            Arguments = ["--transport", "libp2p", "--Orleans:Replication:Shards:orders:Replicas", "1"],
        };
        await cluster.AddAsync(3, Cancelled);
        await WaitForOneShardOnEachSiloAsync(cluster);
        var paused = await cluster.FindLeaderAsync(Cancelled);
        using var stop = new CancellationTokenSource();
        var load = Task.WhenAll(Enumerable.Range(0, Counters).Select(i => CountAsync(cluster.Silos[i % 3], i, stop.Token)));
        await WaitForCallsAsync();

        await PauseAsync(paused);
        await WaitForCallsAsync();
        await stop.CancelAsync();
        await load;

        Assert.Empty(_failures);
        Assert.All(cluster.Silos, silo => Assert.DoesNotContain("The peer did not answer", silo.LogTail(), StringComparison.Ordinal));
        cluster.IsDone = true;
    }

    /// <summary>
    /// The first silos to answer may get all shards, and pass some on later. A shard that moves has two voters, so a pause of
    /// one of them would take its majority. An even placement does not change.
    /// </summary>
    private static Task WaitForOneShardOnEachSiloAsync(ShardedSilos cluster) => Eventually.PollAsync(
        async token => (await cluster.LookAsync(token)).All(silo => silo?.Others is [{ Leads: true, MemberCount: 1 }]),
        "each silo to have the only replica of one shard",
        Cancelled,
        ShardedSilos.Patience);

    /// <summary>Uses a thread of its own. Other drills can block the thread pool, which would lengthen the pause.</summary>
    private static Task PauseAsync(KeyValueSilo silo) => Task.Factory.StartNew(
        () =>
        {
            silo.Pause();
            Thread.Sleep(PausesFor);
            silo.Resume();
        },
        Cancelled,
        TaskCreationOptions.LongRunning,
        TaskScheduler.Default);

    /// <summary>Increments a counter of its own. Each answer must be the number of calls.</summary>
    private async Task CountAsync(KeyValueSilo silo, int counter, CancellationToken stop)
    {
        using var client = new HttpClient { BaseAddress = new Uri($"http://127.0.0.1:{silo.HttpPort}") };
        var pace = new Pace();
        while (!stop.IsCancellationRequested)
        {
            using var one = new StringContent("1");
            using var response = await client.PostAsync($"/counters/counter-{counter}/add", one, Cancelled);
            var answer = await response.Content.ReadAsStringAsync(Cancelled);
            if (answer != $"{Interlocked.Increment(ref _calls[counter])}")
                _failures.Enqueue($"{silo}, call {_calls[counter]} of counter {counter}: {answer}");
            await pace.WaitAsync(stop);
        }
    }

    private Task WaitForCallsAsync()
    {
        var before = _calls.ToArray();
        return Eventually.HoldsAsync(() => _calls.Zip(before).All(calls => calls.First >= calls.Second + 5), "five calls of each counter", Cancelled);
    }
}
