using System.Diagnostics;
using System.Text.Json;
using Orleans.Replication.Nemesis.Workloads;

namespace Orleans.Replication.Nemesis.Containers;

/// <summary>The life of a cluster in containers, under load. Each start of a silo has a new address.</summary>
public sealed class ContainerTests(ITestOutputHelper output)
{
    private readonly PauseWatch _pauses = new();
    private readonly Registers _registers = new("register", NemesisSettings.Seed);
    private readonly Dictionary<string, double> _seconds = [];

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    /// <summary>As often as <c>NEMESIS_KILLS</c> says.</summary>
    [Fact]
    [Trait("Takes", "longest")]
    public Task Writes_survive_restarts_with_new_addresses_and_the_loss_of_volumes() => RunAsync("containers", 3, async silos =>
    {
        for (var round = 0; round < NemesisSettings.Kills; round++)
        {
            await PhaseAsync("rolling restart", () => RestartOneByOneAsync(silos, 3));
            await PhaseAsync("restart of all", () => RestartAllAsync(silos));
            await PhaseAsync("new volumes", () => ReplaceAsync(silos));
        }
    });

    [Fact]
    [Trait("Takes", "longest")]
    public async Task Writes_survive_a_change_from_three_voters_to_five_and_back()
    {
        Assert.SkipUnless(NemesisSettings.Kills > 1, "A long drill. To run it, set NEMESIS_KILLS to 2 or more.");
        await RunAsync("containers, more voters", 5, async silos =>
        {
            await PhaseAsync("3 to 5", async () =>
            {
                silos.Voters = 5;
                await silos.StartAsync(3);
                await silos.StartAsync(4);
                await silos.WaitUntilReadyAsync([3, 4], Cancelled);
                await RestartOneByOneAsync(silos, 3);
                await silos.WaitForVotersAsync(5, Cancelled);
            });
            await PhaseAsync("5 to 3", async () =>
            {
                silos.Voters = 3;
                await Task.WhenAll(StopAsync(silos, 3), StopAsync(silos, 4));
                await silos.WaitForVotersAsync(3, Cancelled);
                await RestartOneByOneAsync(silos, 3);
            });
        });
    }

    /// <summary>Forms a cluster of three silos, changes it under load, and compares what is there with what was acknowledged.</summary>
    private async Task RunAsync(string drill, int hosts, Func<ContainerSilos, Task> change)
    {
        output.WriteLine($"NEMESIS_SEED={NemesisSettings.Seed}");
        await using var silos = new ContainerSilos(hosts, NemesisSettings.Seed);
        await MeasureAsync("formation", async () =>
        {
            for (var silo = 0; silo < 3; silo++)
                await silos.StartAsync(silo);
            await silos.WaitUntilReadyAsync([0, 1, 2], Cancelled);
        });

        var writes = new UniqueWrites("containers", _pauses);
        var increments = new Increments("containers", _pauses);
        var clients = silos.All.Take(3).ToList();
        _pauses.Begin("none");
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(Cancelled);
        var load = Task.WhenAll(
            writes.RunAsync(clients, writers: 4, stop.Token), increments.RunAsync(clients, clients: 2, stop.Token), _registers.RunAsync(clients, clients: 4, stop.Token));
        try
        {
            await change(silos);
        }
        finally
        {
            await stop.CancelAsync();
            await load;
        }

        var lost = await writes.FindLostAsync(clients, Cancelled);
        await _registers.ReadAllAsync(clients, Cancelled);
        var json = JsonSerializer.Serialize(new
        {
            drill,
            seed = NemesisSettings.Seed,
            acknowledged = writes.AcknowledgedCount,
            lost = lost.Count,
            increments = increments.AcknowledgedCount,
            registerCalls = _registers.AnsweredCount,
            seconds = _seconds,
            longestPauseMs = _pauses.Pauses.ToDictionary(pause => pause.Phase, pause => Math.Round(pause.Pause.TotalMilliseconds)),
        });
        await Console.Out.WriteLineAsync(json);
        output.WriteLine(json);
        Assert.True(lost.Count == 0, $"{lost.Count} of {writes.AcknowledgedCount} acknowledged writes are lost, among them: {string.Join(", ", lost.Take(10))}");
        await increments.AssertAppliedExactlyOnceAsync(clients, Cancelled);
        _registers.AssertLinearizable();
        silos.IsDone = true;
    }

    /// <summary>The next silo is stopped only when the one before is ready.</summary>
    private async Task RestartOneByOneAsync(ContainerSilos silos, int count)
    {
        for (var silo = 0; silo < count; silo++)
        {
            await StopAsync(silos, silo);
            await silos.StartAsync(silo);
            await silos.WaitUntilReadyAsync([silo], Cancelled);
        }
    }

    /// <summary>Each silo gets the address that another one had.</summary>
    private async Task RestartAllAsync(ContainerSilos silos)
    {
        int[] all = [0, 1, 2];
        await Task.WhenAll(all.Select(silo => StopAsync(silos, silo)));
        var addresses = all.Select(silos.AddressOf).ToArray();
        foreach (var silo in all)
            await silos.StartAsync(silo, addresses[(silo + 1) % all.Length]);
        await silos.WaitUntilReadyAsync(all, Cancelled);
    }

    /// <summary>
    /// Replaces two machines with their disks. The second is taken only when the silo on the first is ready: if it did not vote yet, the group would lose its majority for good.
    /// </summary>
    private static async Task ReplaceAsync(ContainerSilos silos)
    {
        foreach (var silo in (int[])[0, 1])
        {
            silos.Destroy(silo);
            await silos.StartAsync(silo);
            await silos.WaitUntilReadyAsync([silo], Cancelled);
        }
    }

    private async Task StopAsync(ContainerSilos silos, int silo)
    {
        var time = await silos.StopAsync(silo, Cancelled);
        Keep("longest stop", time);
    }

    private async Task PhaseAsync(string name, Func<Task> change)
    {
        _registers.BeginEra();
        _pauses.Begin(name);
        await MeasureAsync(name, change);
        await _registers.WaitForCallsAsync(after: name, Cancelled);
    }

    private async Task MeasureAsync(string name, Func<Task> action)
    {
        var began = Stopwatch.GetTimestamp();
        await action();
        Keep(name, Stopwatch.GetElapsedTime(began));
    }

    private void Keep(string name, TimeSpan time)
    {
        lock (_seconds)
            _seconds[name] = Math.Max(_seconds.GetValueOrDefault(name), Math.Round(time.TotalSeconds, 1));
    }
}
