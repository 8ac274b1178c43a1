using System.Diagnostics;
using Orleans.Replication.Benchmarks.Archive;
using Orleans.Replication.Benchmarks.Load;

namespace Orleans.Replication.Benchmarks.Jobs;

internal enum JobPart
{
    /// <summary>An import, the build of two indexes, their audit after a restart, and the deletion of all states.</summary>
    Data,

    /// <summary>Fills a queue by 1,000 items, and drains it by 100.</summary>
    Queue,

    /// <summary>Restarts one silo.</summary>
    Start,

    /// <summary>The processor time of writes with triggers and unique keys, and the delay of an outbox.</summary>
    Writes,

    /// <summary>A trigger converts all states.</summary>
    Conversion,
}

/// <summary>Runs one part on a new cluster.</summary>
/// <param name="note">Receives the name and the value of each figure.</param>
internal sealed class JobRound(ArchiveCluster cluster, int states, Action<string, double> note, CancellationToken cancellationToken)
{
    private const int QueueItems = 100_000;
    private const int WritesOfKind = 10_000;
    private const int Repetitions = 5;

    public async Task RunAsync(JobPart part)
    {
        await cluster.RestartAsync(part == JobPart.Writes ? Rules.Writes : Rules.None);
        await (part switch
        {
            JobPart.Data => RunDataAsync(),
            JobPart.Queue => RunQueueAsync(),
            JobPart.Start => RunStartsAsync(),
            JobPart.Writes => RunWritesAsync(),
            JobPart.Conversion => RunConversionAsync(),
            _ => throw new ArgumentOutOfRangeException(nameof(part)),
        });
    }

    private async Task RunDataAsync()
    {
        await cluster.AskAsync(new(Work.WriteLines, states));
        await TimeAsync("import", ImportAsync);

        await cluster.RestartAsync(Rules.Indexes);
        await TimeAsync("build", () => cluster.AskAsync(new(Work.AwaitIndexes, states)), hasBegun: true);
        var selections = await cluster.CountSelectionsAsync();
        await Task.Delay(TimeSpan.FromSeconds(3), cancellationToken);
        note("selections in the 3 s after the build", await cluster.CountSelectionsAsync() - selections);

        await cluster.RestartAsync(Rules.Indexes);
        await TimeAsync("audit", AwaitAuditAsync, hasBegun: true);
        await TimeAsync(
            "delete-all", () => cluster.RunToolAsync($"Deleted {states:N0} ", "state", "delete-all", "--type", ArchivePlan.DocumentType, "--yes"));
    }

    private Task ImportAsync() => cluster.RunToolAsync($"Imported {states:N0} ", "import", cluster.Plan.LinesFile);

    private async Task AwaitAuditAsync()
    {
        while (await cluster.CountSelectionsAsync() < 2.0 * states)
            await Task.Delay(TimeSpan.FromMilliseconds(250), cancellationToken);
    }

    private async Task RunQueueAsync()
    {
        // The first turn only lets the silos compile their code.
        await cluster.AskAsync(new(Work.BeginOtherWrites), silo: 1);
        await cluster.AskAsync(new(Work.FillQueue, QueueItems));
        await cluster.AskAsync(new(Work.DrainQueue, QueueItems));
        await cluster.AskAsync(new(Work.EndOtherWrites), silo: 1);
        await TimeAsync("fill a queue", () => cluster.AskAsync(new(Work.FillQueue, QueueItems)));
        await TimeAsync("drain a queue", () => cluster.AskAsync(new(Work.DrainQueue, QueueItems)));
    }

    private async Task RunStartsAsync()
    {
        List<double> seconds = [];
        while (seconds.Count < Repetitions)
        {
            await cluster.StopAsync(silo: 2);
            await Task.Delay(TimeSpan.FromSeconds(1), cancellationToken);
            var began = Stopwatch.GetTimestamp();
            await cluster.StartAsync(silo: 2);
            seconds.Add(Stopwatch.GetElapsedTime(began).TotalSeconds);
        }

        note("first answer of a restarted silo: s", seconds.Median());
    }

    /// <summary>The kinds take turns. The first two turns only let the silos compile their code.</summary>
    private async Task RunWritesAsync()
    {
        const int WarmUps = 2;
        var costs = Enum.GetValues<WriteKind>().ToDictionary(kind => kind, _ => new List<double>());
        for (var turn = 0; turn < WarmUps + Repetitions; turn++)
        {
            foreach (var (kind, own) in costs)
            {
                var before = cluster.ProcessorTime;
                await cluster.AskAsync(new(Work.Write, WritesOfKind, kind));
                own.Add((cluster.ProcessorTime - before).TotalSeconds);
            }
        }

        foreach (var (kind, own) in costs.Where(one => one.Key != WriteKind.Plain))
            note($"write with {kind}: processor time / plain", own.Zip(costs[WriteKind.Plain], (one, plain) => one / plain).Skip(WarmUps).Median());
        note("from a write to its outbox: ms", await cluster.AskAsync(new(Work.SendMessages, Count: 100)));
    }

    private async Task RunConversionAsync()
    {
        await cluster.AskAsync(new(Work.WriteLines, states));
        await ImportAsync();
        await cluster.RestartAsync(Rules.Conversion);
        await TimeAsync("conversion", () => cluster.AskAsync(new(Work.AwaitConversion)), hasBegun: true);
        note("conversion: peak MiB of a silo", cluster.PeakMebibytes);
    }

    /// <summary>Times a job beside other writes, which another silo makes.</summary>
    /// <param name="hasBegun">True for a job that the silos begin by themselves at their start.</param>
    private async Task TimeAsync(string name, Func<Task> job, bool hasBegun = false)
    {
        await cluster.AskAsync(new(Work.BeginOtherWrites), silo: 1);
        if (!hasBegun)
            await Task.Delay(TimeSpan.FromSeconds(ArchivePlan.WarmUpSeconds), cancellationToken);
        var before = cluster.ProcessorTime;
        var began = Stopwatch.GetTimestamp();
        await job();
        note($"{name}: s", Stopwatch.GetElapsedTime(began).TotalSeconds);
        note($"{name}: processor s of the silos", (cluster.ProcessorTime - before).TotalSeconds);
        note($"{name}: 99th percentile of other writes, ms", await cluster.AskAsync(new(Work.EndOtherWrites), silo: 1));
    }
}
