using System.CommandLine;
using System.Diagnostics;
using System.Diagnostics.Metrics;
using System.Text.Json;
using Orleans.Replication.Benchmarks.Load;
using Orleans.Replication.Benchmarks.Silos;
using Spectre.Console;

namespace Orleans.Replication.Benchmarks.Growth;

/// <summary>
/// <c>growth</c>: what each operation of a collection costs at several sizes. Each size has three silos of its own in this process, and the
/// sizes take turns. The last line is one JSON object.
/// </summary>
internal sealed class GrowthCommand : Command
{
    private readonly WorkOption _work = new();
    private readonly Option<int> _rounds = new("--rounds") { Description = "Rounds of each operation and size.", DefaultValueFactory = _ => 7 };
    private readonly Option<int> _calls = new("--calls") { Description = "Calls in a round.", DefaultValueFactory = _ => 100 };
    private readonly Argument<int[]> _sizes = new("sizes") { Description = "Numbers of items.", DefaultValueFactory = _ => [10_000, 100_000, 1_000_000] };
    private long _loggedBytes;

    public GrowthCommand() : base("growth", "Measures each operation of a collection at several sizes.")
    {
        foreach (var option in (Option[])[_work, _rounds, _calls])
            Options.Add(option);
        Arguments.Add(_sizes);
        Validators.Add(result =>
        {
            if (result.GetRequiredValue(_sizes).Any(size => size < GrownCollections.BatchItems) || result.GetValue(_rounds) < 1 || result.GetValue(_calls) < 1)
                result.AddError($"Each size must be at least {GrownCollections.BatchItems}, and rounds and calls at least 1.");
        });
        SetAction(RunAsync);
    }

    private async Task<int> RunAsync(ParseResult arguments, CancellationToken cancellationToken)
    {
        var (work, sizes) = (_work.Empty(arguments), arguments.GetRequiredValue(_sizes));
        using var listener = ListenToLog();
        var clusters = new List<ThreeLocalSilos>();
        try
        {
            var grown = new List<GrownCollections>();
            foreach (var size in sizes)
            {
                clusters.Add(await ThreeLocalSilos.StartAsync(Path.Combine(work.FullName, $"{clusters.Count}"), cancellationToken));
                grown.Add(new(clusters[^1].GroupOn(clusters[^1].FindLeader()), size));
                var began = Stopwatch.GetTimestamp();
                await grown[^1].FillAsync(cancellationToken);
                await Console.Error.WriteLineAsync($"filled {size} items in {Stopwatch.GetElapsedTime(began).TotalSeconds:F0} s");
            }

            var results = new List<Result>();
            foreach (var (name, _) in grown[0].Operations)
                results.Add(await CompareAsync(name, grown, arguments.GetValue(_rounds), arguments.GetValue(_calls), cancellationToken));
            await WriteAsync(sizes, results);
            return 0;
        }
        finally
        {
            foreach (var silos in clusters)
                await silos.DisposeAsync();
        }
    }

    private static async Task WriteAsync(int[] sizes, List<Result> results)
    {
        var table = new Table().Border(TableBorder.Simple).AddColumn(new TableColumn("operation") { NoWrap = true });
        foreach (var column in (string[])[.. sizes.Select(size => $"ms at {size}"), "ratio", .. sizes.Select(size => $"bytes at {size}"), "ratio"])
            table.AddColumn(new TableColumn(column) { Alignment = Justify.Right, NoWrap = true });
        foreach (var (name, times, timeRatio, bytes, bytesRatio) in results)
            table.AddRow((string[])[name, .. times.Select(time => $"{time:F3}"), $"{timeRatio:F2}", .. bytes.Select(one => $"{one:F0}"), $"{bytesRatio:F2}"]);
        WideTable.Write(table);
        await Console.Out.WriteLineAsync(JsonSerializer.Serialize(new { sizes, operations = results }, JsonSerializerOptions.Web));
    }

    /// <summary>The first round only warms up. A ratio is the median of the rounds, for the size that is worst beside the first one.</summary>
    private async Task<Result> CompareAsync(string name, List<GrownCollections> grown, int rounds, int calls, CancellationToken cancellationToken)
    {
        var costs = grown.ConvertAll(_ => new List<(double Milliseconds, double Bytes)>());
        for (var round = 0; round <= rounds; round++)
        {
            for (var turn = 0; turn < grown.Count; turn++)
            {
                cancellationToken.ThrowIfCancellationRequested();
                var i = (turn + round) % grown.Count;
                var cost = await MeasureAsync(grown[i].Operations.Single(operation => operation.Name == name).Run, calls);
                if (round > 0)
                    costs[i].Add(cost);
            }
        }

        var bytes = costs.ConvertAll(size => size.Select(cost => cost.Bytes).Median());
        return new(
            name,
            costs.ConvertAll(size => size.Select(cost => cost.Milliseconds).Median()),
            costs.Max(size => size.Zip(costs[0], (cost, first) => cost.Milliseconds / first.Milliseconds).Median()),
            bytes,
            bytes[0] == 0 ? 1 : bytes.Max() / bytes[0]);
    }

    /// <summary>Returns the medians, so that other writes of the silos do not count.</summary>
    private async Task<(double Milliseconds, double Bytes)> MeasureAsync(Func<Task> run, int calls)
    {
        var (times, bytes) = (new double[calls], new double[calls]);
        for (var i = 0; i < calls; i++)
        {
            var (before, start) = (Interlocked.Read(ref _loggedBytes), Stopwatch.GetTimestamp());
            await run();
            (times[i], bytes[i]) = (Stopwatch.GetElapsedTime(start).TotalMilliseconds, Interlocked.Read(ref _loggedBytes) - before);
        }

        return (times.Median(), bytes.Median());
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

    private sealed record Result(string Name, List<double> P50Ms, double TimeRatio, List<double> LoggedBytes, double BytesRatio);
}
