using System.CommandLine;
using System.Diagnostics;
using System.Text.Json;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Benchmarks.Load;
using Orleans.Replication.Benchmarks.Storage;
using Orleans.Replication.Nemesis.Processes;

namespace Orleans.Replication.Benchmarks.Silos;

/// <summary>
/// <c>start</c>: the time from the start of a process until its only silo has answered a write, beside plain Orleans with
/// memory storage. The rounds alternate. The last line is one JSON object.
/// </summary>
internal sealed class StartCommand : Command
{
    private readonly WorkOption _work = new();
    private readonly Option<int> _rounds =
        new("--rounds") { Description = "Starts of each kind.", DefaultValueFactory = _ => 7 };
    private readonly Option<string?> _serve = new("--serve") { Hidden = true };

    public StartCommand() : base("start", "Measures the first answer of a single silo beside plain Orleans.")
    {
        foreach (var option in (Option[])[_work, _rounds, _serve])
            Options.Add(option);
        SetAction((arguments, stop) =>
            arguments.GetValue(_serve) is { } data ? ServeAsync(data, stop) : RunAsync(arguments, stop));
    }

    /// <param name="data">The data folder; empty for plain Orleans.</param>
    /// <param name="cancellationToken">Ends the start.</param>
    private static async Task<int> ServeAsync(string data, CancellationToken cancellationToken)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Logging.SetMinimumLevel(LogLevel.Error).AddSimpleConsole();
        builder.UseOrleans(silo =>
        {
            var ports = FreePorts.Take(2);
            BenchSilo.ChooseGrains(silo);
            silo.Configure<Configuration.RaftReplicationOptions>(options => options.RequireExistingCluster = false);
            if (data.Length == 0)
                silo.UseLocalhostClustering(ports[0], ports[1]).AddMemoryGrainStorageAsDefault();
            else
                silo.AddRaftReplication(options => options.DataDirectory = data).UseRaftClustering();
            silo.ConfigureEndpoints(System.Net.IPAddress.Loopback, ports[0], ports[1]);
        });
        using var host = builder.Build();
        await host.StartAsync(cancellationToken);
        var grains = host.Services.GetRequiredService<IGrainFactory>();
        await (data.Length == 0 ? grains.GetGrain<IRememberingGrain>(0) : (IValueGrain)grains.GetGrain<IAppliedGrain>(0)).Put(
            [1]);
        await Console.Out.WriteLineAsync($"{Environment.CpuUsage.TotalTime.Ticks}");
        await host.StopAsync(cancellationToken);
        return 0;
    }

    private static async Task<(double Seconds, double Processor)> MeasureAsync(string data, CancellationToken cancellationToken)
    {
        var began = Stopwatch.GetTimestamp();
        using var process = Process.Start(
            new ProcessStartInfo(
                "dotnet", [AnsweringProcess.ThisProgram, "start", "--serve", data])
            { RedirectStandardOutput = true })!;
        var line = await process.StandardOutput.ReadLineAsync(cancellationToken);
        var seconds = Stopwatch.GetElapsedTime(began).TotalSeconds;
        line += await process.StandardOutput.ReadToEndAsync(cancellationToken);
        await process.WaitForExitAsync(cancellationToken);
        return long.TryParse(line, out var ticks)
            ? (seconds, TimeSpan.FromTicks(ticks).TotalSeconds)
            : throw new InvalidOperationException($"The silo has failed: {line}");
    }

    private async Task<int> RunAsync(ParseResult arguments, CancellationToken cancellationToken)
    {
        string[] kinds = ["plain Orleans", "new folder", "second start"];
        List<(double Seconds, double Processor)[]> rounds = [];
        while (rounds.Count < Math.Max(1, arguments.GetValue(_rounds)))
        {
            var data = _work.Empty(arguments).FullName;
            rounds.Add(
            [
                await MeasureAsync("", cancellationToken), await MeasureAsync(data, cancellationToken),
                await MeasureAsync(data, cancellationToken),
            ]);
            await Console.Error.WriteLineAsync(
                string.Join(", ", kinds.Select((kind, i) => $"{kind} {rounds[^1][i].Seconds:F2} s")));
        }

        var result = kinds.Select((kind, i) => new
        {
            kind,
            seconds = Math.Round(rounds.Select(round => round[i].Seconds).Median(), 2),
            processorSeconds = Math.Round(rounds.Select(round => round[i].Processor).Median(), 2),
            overPlain = Math.Round(rounds.Select(round => round[i].Seconds / round[0].Seconds).Median(), 2),
        });
        await Console.Out.WriteLineAsync(JsonSerializer.Serialize(new { starts = result }));
        return 0;
    }
}
