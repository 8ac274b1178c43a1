using System.Diagnostics;
using System.Diagnostics.Metrics;
using Orleans.Replication.Benchmarks.Load;
using Orleans.Replication.Benchmarks.Silos;
using Spectre.Console;

namespace Orleans.Replication.Benchmarks.Growth;

/// <summary>
/// What each operation of a collection costs at several sizes. Each size has three silos of its own in this process, and the
/// sizes take turns.
/// </summary>
internal sealed class CollectionGrowth(int[] sizes, int rounds, int calls)
{
    private long _loggedBytes;

    /// <summary>Measures, and prints a table.</summary>
    public async Task<List<Result>> RunAsync(string folder, CancellationToken cancellationToken)
    {
        using var listener = ListenToLog();
        var clusters = new List<ThreeLocalSilos>();
        try
        {
            var grown = new List<GrownCollections>();
            foreach (var size in sizes)
            {
                clusters.Add(await ThreeLocalSilos.StartAsync(Path.Combine(folder, $"{clusters.Count}"), cancellationToken));
                grown.Add(new(clusters[^1].GroupOn(clusters[^1].FindLeader()), size));
                var began = Stopwatch.GetTimestamp();
                await grown[^1].FillAsync(cancellationToken);
                await Console.Error.WriteLineAsync($"filled {size} items in {Stopwatch.GetElapsedTime(began).TotalSeconds:F0} s");
            }

            // The records of the dequeued items are deleted in the background.
            await Task.Delay(TimeSpan.FromSeconds(3), cancellationToken);
            var results = new List<Result>();
            foreach (var (name, _) in grown[0].Operations)
                results.Add(await CompareAsync(name, grown, cancellationToken));
            Write(results);
            return results;
        }
        finally
        {
            foreach (var silos in clusters)
                await silos.DisposeAsync();
        }
    }

    private void Write(List<Result> results)
    {
        var table = new Table().Border(TableBorder.Simple).AddColumn(new TableColumn("operation") { NoWrap = true });
        foreach (var column in (string[])[.. sizes.Select(size => $"ms at {size}"), "ratio", .. sizes.Select(size => $"bytes at {size}"), "ratio"])
            table.AddColumn(new TableColumn(column) { Alignment = Justify.Right, NoWrap = true });
        foreach (var (name, times, timeRatio, bytes, bytesRatio) in results)
            table.AddRow((string[])[name, .. times.Select(time => $"{time:F3}"), $"{timeRatio:F2}", .. bytes.Select(one => $"{one:F0}"), $"{bytesRatio:F2}"]);
        WideTable.Write(table);
    }

    /// <summary>The first round only warms up. A ratio is the median of the rounds, for the size that is worst beside the first one.</summary>
    private async Task<Result> CompareAsync(string name, List<GrownCollections> grown, CancellationToken cancellationToken)
    {
        var costs = grown.ConvertAll(_ => new List<(double Milliseconds, double Bytes)>());
        var runs = grown.ConvertAll(size => size.Operations.Single(operation => operation.Name == name).Run);
        await MeasureAsync(runs);
        for (var round = 0; round < rounds; round++)
        {
            cancellationToken.ThrowIfCancellationRequested();
            foreach (var (size, cost) in costs.Zip(await MeasureAsync(runs)))
                size.Add(cost);
        }

        var bytes = costs.ConvertAll(size => size.Select(cost => cost.Bytes).Median());
        return new(
            name,
            costs.ConvertAll(size => size.Select(cost => cost.Milliseconds).Median()),
            costs.Max(size => size.Zip(costs[0], (cost, first) => cost.Milliseconds / first.Milliseconds).Median()),
            bytes,
            bytes[0] == 0 ? 1 : bytes.Max() / bytes[0]);
    }

    /// <summary>
    /// Runs a round. The sizes take turns after each call, because the speed of a machine changes within a second. Returns the
    /// medians of each size, so that other writes of the silos do not count.
    /// </summary>
    private async Task<IEnumerable<(double Milliseconds, double Bytes)>> MeasureAsync(List<Func<Task>> runs)
    {
        var costs = runs.ConvertAll(_ => new List<(double Milliseconds, double Bytes)>());
        for (var call = 0; call < calls; call++)
        {
            foreach (var i in Enumerable.Range(0, runs.Count).Shuffle())
            {
                var (before, start) = (Interlocked.Read(ref _loggedBytes), Stopwatch.GetTimestamp());
                await runs[i]();
                costs[i].Add((Stopwatch.GetElapsedTime(start).TotalMilliseconds, Interlocked.Read(ref _loggedBytes) - before));
            }
        }

        return costs.Select(size => (size.Select(cost => cost.Milliseconds).Median(), size.Select(cost => cost.Bytes).Median()));
    }

    private MeterListener ListenToLog()
    {
        var listener = new MeterListener
        {
            InstrumentPublished = (instrument, self) =>
            {
                if (instrument.Name == "orleans.replication.raft.batch.size")
                    self.EnableMeasurementEvents(instrument);
            },
        };
        listener.SetMeasurementEventCallback<long>((_, bytes, _, _) => Interlocked.Add(ref _loggedBytes, bytes));
        listener.Start();
        return listener;
    }

    internal sealed record Result(string Name, List<double> P50Ms, double TimeRatio, List<double> LoggedBytes, double BytesRatio);
}
