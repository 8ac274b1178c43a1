using System.Diagnostics;
using Orleans.Replication.Benchmarks.Load;
using Spectre.Console;

namespace Orleans.Replication.Benchmarks.Growth;

/// <summary>
/// The rates of grain storage and the memory of a silo, with several numbers of states. Each number has three silo processes
/// of its own, and the numbers take turns.
/// </summary>
internal sealed class StateGrowth(int[] counts, int rounds, TimeSpan roundTime)
{
    /// <summary>Measures, and prints a table.</summary>
    /// <exception cref="InvalidOperationException">A call has failed.</exception>
    public async Task<List<Result>> RunAsync(string folder, CancellationToken cancellationToken)
    {
        var grown = new List<GrownStates>();
        try
        {
            // The largest is first, so that its databases can merge their files before the first round.
            foreach (var count in counts.Reverse())
            {
                grown.Insert(0, await GrownStates.StartAsync(Path.Combine(folder, $"{grown.Count}"), count, cancellationToken));
                var began = Stopwatch.GetTimestamp();
                await grown[0].FillAsync(cancellationToken);
                await Console.Error.WriteLineAsync(
                    $"filled {count} states in {Stopwatch.GetElapsedTime(began).TotalSeconds:F0} s: {await grown[0].GetMemoryAsync()}");
            }

            var writes = await CompareAsync(grown.ConvertAll(states => states.Writes), cancellationToken);
            var reads = await CompareAsync(grown.ConvertAll(states => states.Reads), cancellationToken);
            var memory = await Task.WhenAll(grown.Select(states => states.GetMemoryAsync()));
            List<Result> results = [.. counts.Select((count, i) => new Result(count, writes[i], reads[i], memory[i]))];
            Write(results);
            return results;
        }
        finally
        {
            await Task.WhenAll(grown.Select(states => states.DisposeAsync().AsTask()));
        }
    }

    private static void Write(List<Result> results)
    {
        var table = new Table().Border(TableBorder.Simple);
        foreach (var column in (string[])
            ["states", "writes/s", "ratio", "p99 ms", "reads/s", "ratio", "p99 ms", "largest silo: peak MiB", "at the end", "its heap"])
        {
            table.AddColumn(new TableColumn(column) { Alignment = Justify.Right, NoWrap = true });
        }

        foreach (var (count, writes, reads, memory) in results)
            table.AddRow((string[])[$"{count:N0}", .. Cells(writes), .. Cells(reads), $"{memory.Peak}", $"{memory.Resident}", $"{memory.Heap}"]);
        WideTable.Write(table);
        Console.WriteLine($"{GrownStates.Callers} callers. The peak is the resident memory since the start, with the fill. "
            + (results[0].Mebibytes.HeapLimit is > 0 and var limit
                ? $"The heap of each silo is LIMITED to {limit} MiB, as in a container."
                : "The silos have no heap limit."));

        static string[] Cells(Rate rate) => [$"{rate.PerSecond:N0}", $"{rate.Ratio:F2}", $"{rate.P99Ms:F1}"];
    }

    /// <summary>A ratio is the median of the rounds, beside the first number of states.</summary>
    private async Task<List<Rate>> CompareAsync(List<ClosedLoop> loops, CancellationToken cancellationToken)
    {
        var measured = loops.ConvertAll(_ => new List<LoadRound>());
        foreach (var loop in Enumerable.Reverse(loops))
            await loop.WarmUpAsync(GrownStates.Callers, cancellationToken);
        for (var round = 0; round < rounds; round++)
        {
            for (var turn = 0; turn < loops.Count; turn++)
            {
                var i = (turn + round) % loops.Count;
                var one = await loops[i].RunAsync(GrownStates.Callers, roundTime, cancellationToken);
                if (one.Errors > 0)
                    throw new InvalidOperationException($"{one.Errors} calls with {loops[i].Name} have failed: {one.FirstError}");
                await Console.Error.WriteLineAsync(
                    $"{loops[i].Name}: {one.OpsPerSecond:F0} calls/s, {one.ServerCpuMicrosecondsPerOp:F0} µs of the silos for each");
                measured[i].Add(one);
            }
        }

        return measured.ConvertAll(all => new Rate(
            Math.Round(all.Select(one => one.OpsPerSecond).Median()),
            Math.Round(all.Zip(measured[0], (one, first) => one.OpsPerSecond / first.OpsPerSecond).Median(), 2),
            all.Select(one => one.P99Ms).Median()));
    }

    internal sealed record Rate(double PerSecond, double Ratio, double P99Ms);

    internal sealed record Result(int States, Rate Writes, Rate Reads, SiloMemory Mebibytes);
}
