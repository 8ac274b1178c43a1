using Orleans.Replication.Benchmarks.Load;

namespace Orleans.Replication.Benchmarks.Storage;

/// <summary>How long the measurement takes.</summary>
internal sealed record StoragePlan
{
    /// <summary>Numbers of concurrent callers, one measurement each.</summary>
    public required IReadOnlyList<int> Callers { get; init; }

    /// <summary>Rounds of each measurement and system.</summary>
    public required int Rounds { get; init; }

    /// <summary>The measured time of a round.</summary>
    public required TimeSpan RoundTime { get; init; }

    /// <summary>The longest warm-up of a system for one operation; null for the default.</summary>
    public TimeSpan? MaxWarmUp { get; init; }

    /// <summary>The delays during the rounds.</summary>
    public required Delays Delays { get; init; }
}

/// <summary>One operation, on the systems that are compared. The first is the one that the others are compared with.</summary>
/// <param name="QuietSteps">See <see cref="WarmUp.WarmUpAsync"/>.</param>
internal sealed record StorageComparison(
    string Operation, IReadOnlyList<ILoadedSystem> Systems, int MaxCallers = int.MaxValue, bool Writes = true,
    int QuietSteps = 1);

/// <summary>All rounds of one system with one number of callers. Its figures are the medians over the rounds.</summary>
internal sealed record StorageMeasurement(string Operation, int Callers, string System)
{
    public List<LoadRound> Rounds { get; } = [];

    /// <summary>The delays that happened in each round.</summary>
    public List<Dictionary<DelayKind, DelayTotal>> Delays { get; } = [];

    /// <summary>Synchronous writes of all processes together, per operation; null where they cannot be counted.</summary>
    public double? SynchronousWritesPerOp { get; set; }

    public DelayTotal Total(DelayKind kind) =>
        new(Delays.Sum(round => round[kind].Count), Delays.Sum(round => round[kind].Microseconds));

    public double DelaysPerOp(DelayKind kind) => Total(kind).Count / Math.Max(1d, Rounds.Sum(round => round.Latencies.Count));

    public double Median(Func<LoadRound, double> figure) => Rounds.Select(figure).Median();

    public double? Median(Func<LoadRound, double?> figure) => Rounds.Select(figure).Any(value => value is null) ? null : Rounds.Select(round => figure(round)!.Value).Median();

    /// <summary>The median of the ratios within the same round: a slow minute of the machine slows both sides of a ratio.</summary>
    public double RateOver(StorageMeasurement other) => Rounds.Zip(other.Rounds, (mine, its) => mine.OpsPerSecond / its.OpsPerSecond).Median();
}

/// <summary>Puts the same load on running systems in alternating rounds. All systems run all the time; one at a time has load.</summary>
internal sealed class StorageRounds(StoragePlan plan, IReadOnlyList<StorageComparison> comparisons, string folder, TextWriter progress)
{
    // A delayed flush does not reach the file system.
    private bool _countsWrites = !plan.Delays.WantedMs.ContainsKey(DelayKind.Flush);

    /// <summary>
    /// Measures one operation after the other. So the work that an operation leaves behind, such as merging files, delays its
    /// own rounds and not those of the others.
    /// </summary>
    public async Task<IReadOnlyList<StorageMeasurement>> RunAsync(CancellationToken cancellationToken)
    {
        List<StorageMeasurement> measurements = [];
        foreach (var comparison in comparisons)
        {
            await WarmUpAsync(comparison, cancellationToken);
            plan.Delays.Switch(on: true);
            measurements.AddRange(await CompareAsync(comparison, cancellationToken));
            plan.Delays.Switch(on: false);
        }

        return measurements;
    }

    private async Task WarmUpAsync(StorageComparison comparison, CancellationToken cancellationToken)
    {
        foreach (var system in comparison.Systems)
        {
            await progress.WriteLineAsync($"Filling and warming up {system.Name} …");
            await system.FillAsync(cancellationToken);
            await system.WarmUpAsync(Math.Min(64, comparison.MaxCallers), cancellationToken, comparison.QuietSteps, plan.MaxWarmUp);
            if (comparison.Writes)
                await plan.Delays.CheckAsync(system, progress, cancellationToken);
        }
    }

    private async Task<IEnumerable<StorageMeasurement>> CompareAsync(StorageComparison comparison, CancellationToken cancellationToken)
    {
        var measurements = plan.Callers.Where(callers => callers <= comparison.MaxCallers)
            .Select(callers => comparison.Systems
                .Select(system => (System: system, Measurement: new StorageMeasurement(comparison.Operation, callers, system.Name)))
                .ToArray())
            .ToArray();
        foreach (var (system, measurement) in measurements.SelectMany(group => group))
            await CountWritesAsync(system, measurement, cancellationToken);
        for (var round = 0; round < plan.Rounds; round++)
        {
            await progress.WriteLineAsync($"Round {round + 1} of {plan.Rounds}");
            foreach (var group in measurements)
            {
                // Another system goes first in each round, so that what one leaves behind (dirty pages, a busy disk) meets each of them as often.
                for (var turn = 0; turn < group.Length; turn++)
                    await MeasureAsync(group[(turn + round) % group.Length], cancellationToken);
            }
        }

        return measurements.SelectMany(group => group).Select(pair => pair.Measurement);
    }

    private async Task MeasureAsync((ILoadedSystem System, StorageMeasurement Measurement) pair, CancellationToken cancellationToken)
    {
        var (system, measurement) = pair;
        plan.Delays.Take();
        var result = await system.RunAsync(measurement.Callers, plan.RoundTime, cancellationToken);
        measurement.Rounds.Add(result);
        measurement.Delays.Add(plan.Delays.Take());
        await progress.WriteLineAsync(
            $"{measurement.Operation,-24} {measurement.Callers,3} callers  {system.Name,-24} {result.OpsPerSecond,9:F0}/s "
            + $" p50 {result.P50Ms:F2} ms  p99 {result.P99Ms:F2} ms"
            + (result.Errors > 0 ? $"  {result.Errors} errors: {result.FirstError}" : ""));
    }

    /// <summary>A round that is not timed. It also warms the system up for this number of callers.</summary>
    private async Task CountWritesAsync(ILoadedSystem system, StorageMeasurement measurement, CancellationToken cancellationToken)
    {
        if (!_countsWrites)
            return;
        try
        {
            await using var counter = await SynchronousWrites.StartAsync(system.ProcessIds, Path.Combine(folder, "perf.log"), cancellationToken);
            var before = await counter.ReadAsync(cancellationToken);
            var round = await system.RunAsync(measurement.Callers, plan.RoundTime / 2, cancellationToken);
            measurement.SynchronousWritesPerOp = (await counter.ReadAsync(cancellationToken) - before) / (round.OpsPerSecond * plan.RoundTime.TotalSeconds / 2);
        }
        catch (InvalidOperationException error)
        {
            _countsWrites = false;
            await progress.WriteLineAsync($"Synchronous writes are not counted. That needs perf (apt-get install linux-perf) and the right to trace: {error.Message}");
        }
    }
}
