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
/// <c>leases</c>: what the activation lease adds to a grain call. Two clusters of three silos run in this process. One has neither
/// the lease nor its call filter. Many short rounds alternate, and neighbouring rounds are compared, so that other work on the
/// machine affects both sides alike. The last line is one JSON object.
/// </summary>
internal sealed class LeasesCommand : Command
{
    public const string DirectoryName = "raft";

    private const int Callers = 16;

    private readonly WorkOption _work = new();
    private readonly Option<int> _rounds = new("--rounds") { Description = "Rounds of each side and kind of call.", DefaultValueFactory = _ => 200 };
    private readonly Option<int> _calls = new("--calls") { Description = "Calls of each of 16 callers in a round.", DefaultValueFactory = _ => 250 };

    public LeasesCommand() : base("leases", "Measures grain calls with and without the activation lease.")
    {
        foreach (var option in (Option[])[_work, _rounds, _calls])
            Options.Add(option);
        SetAction(RunAsync);
    }

    private async Task<int> RunAsync(ParseResult arguments, CancellationToken cancellationToken)
    {
        var work = _work.Empty(arguments).FullName;
        IHost[][] sides = [Build(Path.Combine(work, "without"), WithoutLease), Build(Path.Combine(work, "with"), static _ => { })];
        var hosts = sides.SelectMany(side => side).ToList();
        try
        {
            await Task.WhenAll(hosts.Select(host => host.StartAsync(cancellationToken)));

            // The first call places each grain on the first silo.
            await Task.WhenAll(sides.Select(side => MeasureAsync(side[0], yields: false, calls: 1)));
            var results = new List<Result>();
            foreach (var (name, caller, yields) in new[] { ("other silo", 1, false), ("same silo", 0, false), ("same silo, awaits", 0, true) })
                results.Add(await CompareAsync(name, side => MeasureAsync(sides[side][caller], yields, arguments.GetValue(_calls)), arguments.GetValue(_rounds)));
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

    /// <summary>Orleans takes a shorter path on a silo without any call filter. The lease's filter is the only one.</summary>
    private static void WithoutLease(ISiloBuilder silo) => silo
        .Configure<RaftReplicationOptions>(options => options.ActivationLease = TimeSpan.Zero)
        .Services.Remove(silo.Services.Single(service => service.ServiceType == typeof(IIncomingGrainCallFilter)));

    private static async Task<Result> CompareAsync(string name, Func<int, Task<Round>> measure, int rounds)
    {
        // The first half of the rounds warms up.
        var pairs = new List<Round[]>();
        for (var round = 0; round < rounds + (rounds / 2); round++)
        {
            var pair = new Round[2];
            pair[round % 2] = await measure(round % 2);
            pair[1 - (round % 2)] = await measure(1 - (round % 2));
            pairs.Add(pair);
        }

        pairs.RemoveRange(0, rounds / 2);
        return new(name, Of(0, round => round.Time), Of(1, round => round.Time), More(round => round.Time), Of(0, round => round.Cpu), Of(1, round => round.Cpu), More(round => round.Cpu));

        double Of(int side, Func<Round, double> figure) => Math.Round(pairs.Select(pair => figure(pair[side])).Median(), 2);

        double More(Func<Round, double> figure) => Math.Round(100 * (pairs.Select(pair => figure(pair[1]) / figure(pair[0])).Median() - 1), 1);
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
        return new(Stopwatch.GetElapsedTime(start).TotalMicroseconds / (Callers * calls), (Environment.CpuUsage.TotalTime - cpu).TotalMicroseconds / (Callers * calls));
    }

    private static async Task WriteAsync(List<Result> results)
    {
        var table = new Table().Border(TableBorder.Simple);
        foreach (var column in (string[])["call", "µs without", "µs with", "% more", "CPU µs without", "CPU µs with", "% more CPU"])
            table.AddColumn(new TableColumn(column) { Alignment = column == "call" ? Justify.Left : Justify.Right, NoWrap = true });
        foreach (var one in results)
            table.AddRow(one.Call, $"{one.Without:F2}", $"{one.With:F2}", $"{one.PercentMore:F1}", $"{one.CpuWithout:F2}", $"{one.CpuWith:F2}", $"{one.CpuPercentMore:F1}");
        WideTable.Write(table);
        await Console.Out.WriteLineAsync(JsonSerializer.Serialize(results, JsonSerializerOptions.Web));
    }

    /// <summary>Microseconds for a call: the round's time divided by its calls, and the processor time of caller and silos.</summary>
    private readonly record struct Round(double Time, double Cpu);

    private sealed record Result(string Call, double Without, double With, double PercentMore, double CpuWithout, double CpuWith, double CpuPercentMore);
}
