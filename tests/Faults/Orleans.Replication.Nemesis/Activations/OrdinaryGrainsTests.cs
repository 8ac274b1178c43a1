using System.Collections.Concurrent;
using System.Diagnostics;
using Orleans.Replication.Nemesis.Processes;
using Orleans.Replication.Nemesis.Silo;
using Orleans.Replication.Nemesis.Silo.Activations;

namespace Orleans.Replication.Nemesis.Activations;

/// <summary>All grains use the Raft directory. All silos call them all the time, while silos stop and fail.</summary>
public sealed class OrdinaryGrainsTests(ITestOutputHelper output)
{
    private readonly ConcurrentQueue<TallyAnswer> _answers = [];
    private readonly ConcurrentDictionary<(string Caller, int Grain), TallyAnswer> _lastWrites = [];

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    public async Task No_call_misses_an_acknowledged_one_through_a_rollout_a_kill_and_a_pause()
    {
        // With patient probes, the paused silo returns with its outdated activations.
        await using var silos = await WorkingSilos.PrepareAsync(
            "ordinary", NemesisSettings.Lease, Keep, Cancelled, network: null, WorkingSilo.PatientProbes);
        foreach (var silo in silos.All)
            await silo.StartAsync();
        await WaitForWritesAsync(silos);

        // The first silo that serves may get all grains. So each restart takes the fullest of the remaining silos.
        var remaining = silos.All.ToList();
        while (remaining.MaxBy(CountGrains) is { } next)
        {
            remaining.Remove(next);
            RequireGrains(next, "stop").Terminate();
            await silos.WaitForAsync(() => next.IsRunning ? null : next, $"the end of {next}", Cancelled);
            await WaitForWritesAsync(silos, without: next);
            await next.StartAsync();
            await WaitForWritesAsync(silos);
        }

        var killed = RequireGrains(silos.All.MaxBy(CountGrains)!, "kill");
        killed.Kill();
        await WaitForWritesAsync(silos, without: killed);
        await killed.StartAsync();
        await WaitForWritesAsync(silos);

        var paused = RequireGrains(silos.All.MaxBy(CountGrains)!, "pause");
        paused.Pause();
        await WaitForWritesAsync(silos, without: paused);
        paused.Resume();
        await WaitForWritesAsync(silos);

        output.WriteLine($"{_answers.Count} answers");
        Assert.Empty(_answers.GroupBy(answer => answer.Grain).SelectMany(FindStale));
        var writes = _answers.Where(answer => answer.Adds);
        Assert.Distinct(writes.Select(answer => (answer.Grain, answer.Count)));
    }

    private static IEnumerable<TallyAnswer> FindStale(IEnumerable<TallyAnswer> ofGrain) => ofGrain.Where(answer =>
    {
        var found = answer.Adds ? answer.Count - 1 : answer.Count;
        return ofGrain.Any(earlier => earlier.Ended < answer.Began && earlier.Count > found);
    });

    private int CountGrains(WorkingSilo silo) =>
        _lastWrites.Values.Count(answer => answer.Caller == silo.Name && answer.Host == silo.Name);

    private WorkingSilo RequireGrains(WorkingSilo silo, string fault)
    {
        var grains = CountGrains(silo);
        output.WriteLine($"{fault} of {silo}, which has {grains} grains");
        Assert.True(grains > 0, $"{silo} has no grain, so its {fault} would show nothing.");
        return silo;
    }

    /// <summary>Waits until each silo has changed each grain, by a call that began after now.</summary>
    private async Task WaitForWritesAsync(WorkingSilos silos, WorkingSilo? without = null)
    {
        var now = Stopwatch.GetTimestamp();
        var expected = silos.All.Count(silo => silo != without) * OrdinaryCalls.Grains;
        await silos.WaitForAsync(() => CountWrites() == expected ? silos : null, "writes of all grains", Cancelled);

        int CountWrites() => _lastWrites.Values.Count(answer => answer.Began > now && answer.Caller != without?.Name);
    }

    private void Keep(string line)
    {
        if (Report.Read<TallyAnswer>(line) is not { } answer)
            return;
        _answers.Enqueue(answer);
        if (answer.Adds)
            _lastWrites[(answer.Caller, answer.Grain)] = answer;
    }
}
