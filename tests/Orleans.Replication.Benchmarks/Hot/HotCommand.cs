using System.CommandLine;
using System.Diagnostics;
using Orleans.Replication.Benchmarks.Load;
using Orleans.Replication.Benchmarks.Storage;
using Orleans.Runtime;
using Spectre.Console;

namespace Orleans.Replication.Benchmarks.Hot;

/// <summary>
/// <c>hot</c>: callers in three silos change one state, with and without <see cref="BatchedOperationsAttribute"/>,
/// beside a grain that batches its writes to Redis by hand.
/// </summary>
internal sealed class HotCommand : Command
{
    private const int WarmUpCallers = 24;

    private static readonly TimeSpan WarmUpStep = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan NeighbourPause = TimeSpan.FromMilliseconds(10);

    private readonly Option<string[]> _sides = Choice(
        "--sides", "The first is compared with the others. redis3 has two replicas.", ["batched", "single", .. RivalStores.Names]);

    private readonly Option<string[]> _states = Choice("--states", "The seats, and 256 bytes.", ["seats", "bytes"]);
    private readonly Option<int> _seats = Setting("--seats", "The number of seats.", 2000);
    private readonly Option<int[]> _callers = Setting<int[]>("--callers", "Numbers of concurrent callers.", [1, 16, 256]);
    private readonly Option<int> _rounds = Setting("--rounds", "Rounds of each measurement.", 5);
    private readonly Option<double> _seconds = Setting("--seconds", "Seconds of a round.", 0.6);
    private readonly Option<double> _warmUp = Setting("--warm-up-seconds", "The warm-up of all sides together.", 60d);
    private readonly WorkOption _work = new();
    private readonly Dictionary<DelayKind, Option<double>> _delays = new()
    {
        [DelayKind.RoundTrip] = new("--round-trip-ms") { Description = "Delays the links between all servers." },
        [DelayKind.Flush] = new("--flush-ms") { Description = "Replaces each flush by a wait." },
    };

    public HotCommand() : base("hot", "Measures one state that all callers change, beside a batching grain on Redis.")
    {
        Option[] options = [_sides, _states, _seats, _callers, _rounds, _seconds, _warmUp, _work, .. _delays.Values];
        foreach (var option in options)
            Options.Add(option);
        SetAction(RunAsync);
    }

    private static Option<T> Setting<T>(string name, string description, T standard) => new(name)
    {
        Description = description,
        DefaultValueFactory = _ => standard,
        AllowMultipleArgumentsPerToken = typeof(T).IsArray,
    };

    private static Option<string[]> Choice(string name, string description, string[] all) =>
        Setting(name, description, all).AcceptOnlyFromAmong(all);

    private async Task<int> RunAsync(ParseResult arguments, CancellationToken stop)
    {
        var work = _work.Empty(arguments).FullName;
        var fsyncMs = DiskProbe.MedianFsyncMs(work);
        var plan = Plan(arguments);
        plan.Delays.Install(work);
        await using var systems = new StorageSystems(work, new LoadSettings(), plan.Delays, Console.Error);
        var stores = RivalStores.Names.Intersect(arguments.GetRequiredValue(_sides));
        var cluster = await systems.StartWithRivalsAsync(stores, stop);
        var silos = await CallersGrain.PlaceAsync(cluster.Grains);
        var sides = Sides(arguments, cluster, silos).ToList();
        var neighbour = new HotSide(cluster, silos, GrainId.Create("single-bytes", "neighbour"), 0) { Pause = NeighbourPause };
        await neighbour.FillAsync(stop);
        await WarmUpAsync(sides, TimeSpan.FromSeconds(arguments.GetValue(_warmUp)), stop);

        var comparisons = sides.GroupBy(side => side.State)
            .Select(alike => new StorageComparison(alike.Key, [.. alike], QuietSteps: 0));
        var measurements = await new StorageRounds(plan, [.. comparisons], work, Console.Error).RunAsync(stop);
        StorageReport.WriteTable(AnsiConsole.Console, measurements);
        StorageReport.WriteDelays(AnsiConsole.Console, plan.Delays, measurements);
        await MeasureNeighbourAsync(neighbour, silos.Count, sides, plan);

        var isRight = measurements.All(measurement => measurement.Rounds.All(round => round.Errors == 0));
        foreach (var side in sides.Append(neighbour))
            isRight &= await side.CheckCountAsync(Console.Out);
        await Console.Out.WriteLineAsync(StorageReport.Json(plan, fsyncMs, measurements));
        return isRight ? 0 : 1;
    }

    private StoragePlan Plan(ParseResult arguments)
    {
        var delays = _delays.Select(delay => (delay.Key, Ms: arguments.GetValue(delay.Value)));
        return new()
        {
            Callers = arguments.GetRequiredValue(_callers),
            Rounds = arguments.GetValue(_rounds),
            RoundTime = TimeSpan.FromSeconds(arguments.GetValue(_seconds)),
            Delays = new(delays.Where(delay => delay.Ms > 0).ToDictionary()),
        };
    }

    private IEnumerable<HotSide> Sides(ParseResult arguments, SiloCluster cluster, IReadOnlyList<ICallersGrain> silos) =>
        from state in arguments.GetRequiredValue(_states).Distinct()
        from side in arguments.GetRequiredValue(_sides).Distinct()
        let kind = RivalStores.Names.Contains(side) ? "rival" : side
        let seats = state == "seats" ? arguments.GetValue(_seats) : 0
        select new HotSide(cluster, silos, GrainId.Create($"{kind}-{state}", side), seats);

    /// <summary>The sides share their silos. They take turns, so that the compiler optimizes for all of them.</summary>
    private static async Task WarmUpAsync(List<HotSide> sides, TimeSpan time, CancellationToken stop)
    {
        await Console.Error.WriteLineAsync($"Warming up for {time.TotalSeconds} s …");
        foreach (var side in sides)
            await side.FillAsync(stop);
        var clock = Stopwatch.StartNew();
        for (var step = 0; clock.Elapsed < time; step++)
            await sides[step % sides.Count].CallAsync(WarmUpCallers, WarmUpStep).WaitAsync(stop);
    }

    /// <summary>Prints the latency of a small replicated grain. It has its own rounds, so it changes no rate.</summary>
    private static async Task MeasureNeighbourAsync(HotSide neighbour, int silos, List<HotSide> sides, StoragePlan plan)
    {
        var callers = plan.Callers.Max();
        var time = 2 * plan.RoundTime;
        var table = new Table().Border(TableBorder.Simple).AddColumns("a small grain beside", "calls", "p50 ms", "p99 ms");
        plan.Delays.Switch(on: true);

        // This activates the grain on each silo.
        await neighbour.CallAsync(silos, WarmUpStep);
        await AddRowAsync("no load");
        foreach (var side in sides)
            await Task.WhenAll(side.CallAsync(callers, time), AddRowAsync($"{side.State}, {side.Name}, {callers} callers"));
        plan.Delays.Switch(on: false);
        WideTable.Write(table);

        async Task AddRowAsync(string load)
        {
            var latencies = (await neighbour.CallAsync(silos, time)).Latencies;
            table.AddRow(load, $"{latencies.Count}", $"{latencies.Percentile(0.5):F1}", $"{latencies.Percentile(0.99):F1}");
        }
    }
}
