using System.CommandLine;
using System.Diagnostics;
using System.Text.Json;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Configuration;
using Orleans.GrainDirectory;
using Orleans.Hosting;
using Orleans.Placement;
using Orleans.Replication.Benchmarks.Load;
using Orleans.Replication.Benchmarks.Silos;
using Spectre.Console;

namespace Orleans.Replication.Benchmarks.Leases;

/// <summary>A grain of the Raft directory that does nothing.</summary>
public interface IEmptyGrain : IGrainWithIntegerKey
{
    /// <summary>Returns at once, or after one more turn of its scheduler.</summary>
    ValueTask Call(bool yields);
}

/// <inheritdoc/>
[GrainDirectory(LeasesCommand.DirectoryName), PreferLocalPlacement]
public sealed class EmptyGrain : Grain, IEmptyGrain
{
    /// <inheritdoc/>
    public async ValueTask Call(bool yields)
    {
        if (yields)
            await Task.Yield();
    }
}

/// <summary>
/// <c>leases</c>: what the activation lease adds to a grain call. Three clusters run in this process: one without any call
/// filter, one with a filter that does nothing, and one with the lease. Many short rounds alternate, and neighbouring rounds
/// are compared, so that other work on the machine affects all sides alike. The last line is one JSON object.
/// </summary>
internal sealed class LeasesCommand : Command
{
    public const string DirectoryName = "raft";

    private const int Callers = 16;

    private static readonly (string Name, Action<ISiloBuilder> Configure)[] Sides =
    [
        ("no filter", WithoutLease),
        ("empty filter", static silo => WithoutLease(silo.AddIncomingGrainCallFilter(static call => call.Invoke()))),
        ("lease", static _ => { }),
    ];

    /// <summary>The grains are on silo 0.</summary>
    private static readonly (string Name, int Caller, bool Yields)[] Kinds =
        [("other silo", 1, false), ("other silo, awaits", 1, true), ("same silo", 0, false), ("same silo, awaits", 0, true)];

    private readonly WorkOption _work = new();
    private readonly Option<int> _rounds = new("--rounds") { Description = "Rounds of each side and kind.", DefaultValueFactory = _ => 200 };
    private readonly Option<int> _calls = new("--calls") { Description = "Calls of each caller in a round.", DefaultValueFactory = _ => 125 };

    public LeasesCommand() : base("leases", "Measures grain calls with and without the activation lease.")
    {
        foreach (var option in (Option[])[_work, _rounds, _calls])
            Options.Add(option);
        SetAction(RunAsync);
    }

    private async Task<int> RunAsync(ParseResult arguments, CancellationToken cancellationToken)
    {
        var (work, rounds, calls) = (_work.Empty(arguments).FullName, arguments.GetValue(_rounds), arguments.GetValue(_calls));
        var clusters = Sides.Select((side, i) => Build(Path.Combine(work, $"{i}"), side.Configure)).ToList();
        var hosts = clusters.SelectMany(cluster => cluster).ToList();
        try
        {
            await Task.WhenAll(hosts.Select(host => host.StartAsync(cancellationToken)));

            // The first call places each grain on its caller's silo.
            await Task.WhenAll(clusters.Select(cluster => MeasureAsync(cluster[0], yields: false, calls: 1)));
            var results = new List<Result>();
            foreach (var (name, caller, yields) in Kinds)
                results.AddRange(await CompareAsync(name, side => MeasureAsync(clusters[side][caller], yields, calls), rounds));
            await WriteAsync(results);
            return 0;
        }
        finally
        {
            await Task.WhenAll(hosts.Select(host => host.StopAsync(CancellationToken.None)));
            hosts.ForEach(host => host.Dispose());
        }
    }

    private static IHost[] Build(string folder, Action<ISiloBuilder> configure) =>
        [.. BenchSilo.Plan(folder, 3).Select(silo => silo.Build(builder => configure(builder.AddRaftGrainDirectory(DirectoryName))))];

    /// <summary>Also removes the lease's filter, which is the first. Orleans has a shorter path for a silo without filters.</summary>
    private static void WithoutLease(ISiloBuilder silo) => silo
        .Configure<RaftReplicationOptions>(options => options.ActivationLease = TimeSpan.Zero)
        .Services.Remove(silo.Services.First(service => service.ServiceType == typeof(IIncomingGrainCallFilter)));

    private static async Task<IEnumerable<Result>> CompareAsync(string call, Func<int, Task<Round>> measure, int rounds)
    {
        // The rounds before 0 warm up.
        var all = new List<Round[]>();
        for (var round = -rounds / 2; round < rounds; round++)
        {
            var sides = new Round[Sides.Length];
            foreach (var side in Enumerable.Range(round + rounds, Sides.Length).Select(turn => turn % Sides.Length))
                sides[side] = await measure(side);
            if (round >= 0)
                all.Add(sides);
        }

        return Sides.Select((side, i) => new Result(
            call, side.Name, Median(sides => sides[i].Time), Median(sides => 100 * ((sides[i].Time / sides[0].Time) - 1)),
            Median(sides => sides[i].Cpu), Median(sides => 100 * ((sides[i].Cpu / sides[0].Cpu) - 1))));

        double Median(Func<Round[], double> figure) => Math.Round(all.Select(figure).Median(), 2);
    }

    private static async Task<Round> MeasureAsync(IHost caller, bool yields, int calls)
    {
        var grains = caller.Services.GetRequiredService<IGrainFactory>();
        var (start, cpu) = (Stopwatch.GetTimestamp(), Environment.CpuUsage.TotalTime);
        await Task.WhenAll(Enumerable.Range(0, Callers).Select(async key =>
        {
            var grain = grains.GetGrain<IEmptyGrain>(key);
            for (var i = 0; i < calls; i++)
                await grain.Call(yields);
        }));
        var (time, used) = (Stopwatch.GetElapsedTime(start), Environment.CpuUsage.TotalTime - cpu);
        return new(time.TotalMicroseconds / (Callers * calls), used.TotalMicroseconds / (Callers * calls));
    }

    private static async Task WriteAsync(List<Result> results)
    {
        var table = new Table().Border(TableBorder.Simple);
        foreach (var column in (string[])["call", "silo with", "µs", "% more", "CPU µs", "% more CPU"])
            table.AddColumn(new TableColumn(column) { Alignment = table.Columns.Count < 2 ? Justify.Left : Justify.Right, NoWrap = true });
        foreach (var one in results)
            table.AddRow(one.Call, one.Side, $"{one.Microseconds:F2}", $"{one.PercentMore:F1}", $"{one.Cpu:F2}", $"{one.CpuPercentMore:F1}");
        WideTable.Write(table);
        await Console.Out.WriteLineAsync(JsonSerializer.Serialize(results, JsonSerializerOptions.Web));
    }

    /// <summary>Microseconds for a call: the round's time divided by its calls, and the processor time of caller and silos.</summary>
    private readonly record struct Round(double Time, double Cpu);

    private sealed record Result(string Call, string Side, double Microseconds, double PercentMore, double Cpu, double CpuPercentMore);
}
