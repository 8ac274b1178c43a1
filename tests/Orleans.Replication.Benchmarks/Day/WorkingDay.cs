using System.Diagnostics;
using Orleans.Replication.Benchmarks.Load;
using Orleans.Replication.Benchmarks.Shop;
using static Orleans.Replication.Benchmarks.Day.ShopCluster;

namespace Orleans.Replication.Benchmarks.Day;

internal enum DayEvent
{
    /// <summary>All silos stop and start again, and then nothing happens for a minute. Meanwhile .NET compiles their code.</summary>
    FirstMinute,

    /// <summary>Nothing happens for 30 s. After <see cref="FirstMinute"/>, this is the steady state.</summary>
    Steady,

    /// <summary>A rolling restart, as the manual describes it.</summary>
    Deploy,

    /// <summary>A restart of a silo whose grains need 10 s to deactivate.</summary>
    SlowStop,

    /// <summary>A silo is killed, and starts a second later.</summary>
    Crash,

    /// <summary>A silo is killed, and starts 40 s later.</summary>
    Outage,

    /// <summary>A silo is silent for 75 s, as when its machine is gone, and is then restarted.</summary>
    Vanish,

    /// <summary>A silo stands still for 4 s.</summary>
    Pause,

    /// <summary>A silo is killed, and replaced by one with an empty folder.</summary>
    NewDisk,

    /// <summary>All silos stop, and start again. Nobody calls meanwhile.</summary>
    Cold,
}

/// <param name="Facts">What the event has measured, such as the seconds of a start.</param>
/// <param name="Warnings">The warnings and errors of the silos, by category and event id.</param>
internal sealed record EventResult(
    Side Side, DayEvent Event, Dictionary<string, double> Facts, CallReport Silos, CallReport Client, Losses Losses,
    Dictionary<string, int> Warnings)
{
    /// <summary>False after the loss of a write, or of a save that the side promises.</summary>
    public bool IsSound => Losses.LostWrites == 0 && (Losses.LostSaves == 0 || !PromisesSaves);

    /// <summary>With another directory, a grain may be active twice during a stop, and lose one of its saves.</summary>
    private bool PromisesSaves => Side is Side.Raft
        && Event is DayEvent.FirstMinute or DayEvent.Steady or DayEvent.Deploy or DayEvent.SlowStop or DayEvent.Cold;
}

/// <summary>Plays the events of a day while the users call.</summary>
/// <param name="database">Returns the processes of the database; none for a side without one.</param>
internal sealed class WorkingDay(ShopCluster cluster, Func<IEnumerable<int>> database, CancellationToken cancellationToken)
{
    private readonly Dictionary<string, List<double>> _facts = [];

    /// <summary>Starts the silos, and stores the carts.</summary>
    /// <returns>The seconds until the new cluster was ready.</returns>
    public async Task<double> BeginAsync()
    {
        var watch = Stopwatch.StartNew();
        await Task.WhenAll(All.Select(cluster.StartAsync));
        var firstStart = watch.Elapsed.TotalSeconds;
        await Task.WhenAll(All.Select(silo => cluster.GetAsync(silo, "create")));
        await cluster.Callers.ReportAsync();
        return firstStart;
    }

    public async Task<EventResult> PlayAsync(DayEvent dayEvent)
    {
        await Task.WhenAll(All.Select(silo => cluster.GetAsync(silo, "activate")));
        await cluster.Callers.UseAsync(All);
        await DelayAsync(8);
        await cluster.Callers.ReportAsync();
        cluster.TakeWarnings();
        _facts.Clear();

        await RunAsync(dayEvent);

        // The harm can last longer than the event.
        await cluster.Callers.UseAsync(All);
        await DelayAsync(dayEvent switch { DayEvent.FirstMinute or DayEvent.Steady => 0, DayEvent.Deploy or DayEvent.SlowStop => 5, _ => 15 });
        await cluster.Callers.UseAsync();
        var calls = await cluster.Callers.ReportAsync();
        var facts = _facts.ToDictionary(fact => fact.Key, fact => Math.Round(fact.Value.Median(), 2));
        var warnings = cluster.TakeWarnings();
        return new EventResult(cluster.Plan.Side, dayEvent, facts, calls.Silos, calls.Client, await cluster.Callers.CheckAsync(), warnings);
    }

    private Task RunAsync(DayEvent dayEvent) => dayEvent switch
    {
        DayEvent.FirstMinute => MeasureFirstMinuteAsync(),
        DayEvent.Steady => MeasureUsageAsync(seconds: 30),
        DayEvent.Deploy => DeployAsync(),
        DayEvent.SlowStop => StopSlowlyAsync(silo: 1),
        DayEvent.Crash => CrashAsync(silo: 1, seconds: 1),
        DayEvent.Outage => CrashAsync(silo: 2, seconds: 40),
        DayEvent.Vanish => VanishAsync(silo: 2),
        DayEvent.Pause => PauseAsync(silo: 1),
        DayEvent.NewDisk => ReplaceDiskAsync(silo: 0),
        DayEvent.Cold => RestartAllAsync(),
        _ => throw new ArgumentOutOfRangeException(nameof(dayEvent)),
    };

    private async Task MeasureFirstMinuteAsync()
    {
        await RestartAllAsync();
        Note("startProcessorSeconds", ProcessorTime.Now(cluster.ProcessIds).Servers.TotalSeconds);
        await cluster.Callers.UseAsync(All);
        await MeasureUsageAsync(seconds: 60);
    }

    private async Task MeasureUsageAsync(int seconds)
    {
        int[] servers = [.. cluster.ProcessIds, .. database()];
        var before = ProcessorTime.Now(servers);
        await DelayAsync(seconds);
        Note("cores", (ProcessorTime.Now(servers) - before).Servers.TotalSeconds / seconds);
        foreach (var id in cluster.ProcessIds)
        {
            using var process = Process.GetProcessById(id);
            Note("siloMiB", process.WorkingSet64 >> 20);
        }
    }

    private async Task DeployAsync()
    {
        foreach (var silo in All)
        {
            if (cluster.Plan.IsRaft)
                await cluster.RunToolAsync((silo + 1) % All.Length, "can-stop", await cluster.PeerOfAsync(silo), "--wait", "2m");
            else
                await DelayAsync(2);
            await DrainAsync(silo);
            await TimeAsync("stopSeconds", () => cluster.StopAsync(silo));
            await StartAsync(silo);
        }
    }

    /// <summary>Counts how often the other silos ask the directory, beside the same without a stop.</summary>
    private async Task StopSlowlyAsync(int silo)
    {
        await cluster.GetAsync(silo, "stop-slowly?seconds=10");
        await DrainAsync(silo);
        await NoteLookupsAsync("usualLookupsPerSecond", () => DelayAsync(5));
        await NoteLookupsAsync("lookupsPerSecond", () => TimeAsync("stopSeconds", () => cluster.StopAsync(silo)));
        await StartAsync(silo);

        async Task NoteLookupsAsync(string name, Func<Task> period)
        {
            var before = await CountAsync();
            var watch = Stopwatch.StartNew();
            await period();
            Note(name, (await CountAsync() - before) / watch.Elapsed.TotalSeconds);
        }

        async Task<long> CountAsync() =>
            (await Task.WhenAll(All.Except([silo]).Select(other => cluster.GetAsync(other, "misses")))).Sum(long.Parse);
    }

    private async Task CrashAsync(int silo, int seconds)
    {
        await DrainAsync(silo);
        cluster[silo].Kill();
        await DelayAsync(seconds);
        await StartAsync(silo);
    }

    private async Task VanishAsync(int silo)
    {
        await DrainAsync(silo);
        cluster[silo].Pause();
        await DelayAsync(75);
        cluster[silo].Kill();
        await StartAsync(silo);
    }

    private async Task PauseAsync(int silo)
    {
        cluster[silo].Pause();
        await DelayAsync(4);
        cluster[silo].Resume();
        await DelayAsync(5);
        await cluster.WaitUntilReadyAsync(silo);
    }

    private async Task ReplaceDiskAsync(int silo)
    {
        var former = cluster.Plan.IsRaft ? await cluster.PeerOfAsync(silo) : null;
        await DrainAsync(silo);
        cluster[silo].Kill();
        if (former is not null)
            Directory.Delete(cluster.Plan.FolderOf(silo), recursive: true);
        await DelayAsync(1);
        await TimeAsync("startSeconds", async () =>
        {
            await cluster.LaunchAsync(silo);
            if (former is not null)
                await cluster.RunToolAsync((silo + 1) % All.Length, "members", "remove", former);
            await cluster.WaitUntilReadyAsync(silo);
        });
    }

    private async Task RestartAllAsync()
    {
        await cluster.Callers.UseAsync();
        await DelayAsync(1);
        await TimeAsync("stopSeconds", () => Task.WhenAll(All.Select(cluster.StopAsync)));
        await TimeAsync("startSeconds", () => Task.WhenAll(All.Select(cluster.StartAsync)));
    }

    /// <summary>The load balancer is notified also of a kill, so that only the cluster's share of the harm counts.</summary>
    private async Task DrainAsync(int silo)
    {
        await cluster.Callers.UseAsync(All.Except([silo]));
        await DelayAsync(1);
    }

    private async Task StartAsync(int silo)
    {
        await TimeAsync("startSeconds", () => cluster.StartAsync(silo));
        await cluster.Callers.UseAsync(All);
    }

    private async Task TimeAsync(string name, Func<Task> step)
    {
        var watch = Stopwatch.StartNew();
        await step();
        Note(name, watch.Elapsed.TotalSeconds);
    }

    private void Note(string name, double value)
    {
        _facts.TryAdd(name, []);
        _facts[name].Add(value);
    }

    private Task DelayAsync(int seconds) => Task.Delay(TimeSpan.FromSeconds(seconds), cancellationToken);
}
