using System.Diagnostics;
using System.Net;
using Microsoft.Extensions.Hosting;
using Orleans.Configuration;
using Orleans.Replication.Benchmarks.Silos;

namespace Orleans.Replication.Benchmarks.Data;

/// <summary>Three silo processes, and the real tool.</summary>
internal sealed class DataCluster(string folder, params string[] settings) : IAsyncDisposable
{
    private const string Token = "admin-token-of-the-measurement";

    private static readonly TimeSpan SampleInterval = TimeSpan.FromMilliseconds(50);

    private readonly List<SiloProcess> _silos = [];
    private long _toolBytes;

    public IReadOnlyList<BenchSilo> Plan { get; } = BenchSilo.Plan(folder, 3);

    /// <summary>The measuring program of the commit whose silos and tool run.</summary>
    public string Program { get; init; } = AnsweringProcess.ThisProgram;

    /// <summary>The limit for the heap of the tool; null for none.</summary>
    public long? ToolHeapBytes { get; init; }

    /// <summary>Returns the tool of a checkout. Its copy beside the benchmarks lacks the libraries that ASP.NET Core has.</summary>
    /// <param name="benchmarks">The folder with the build of the benchmarks.</param>
    public static string FindTool(string benchmarks) =>
        Path.GetFullPath("../../../../../src/Orleans.Replication.Cli/bin/Release/net11.0/orleans-replication.dll", benchmarks);

    /// <param name="more">Further settings, until the next start.</param>
    public async Task StartAsync(CancellationToken cancellationToken, params string[] more)
    {
        _silos.AddRange(Plan.Select(silo => SiloProcess.Start(
            silo with { Program = Program, Settings = [$"AdminToken={Token}", .. settings, .. more] })));
        await Task.WhenAll(_silos.Select(silo => silo.WaitUntilStartedAsync(cancellationToken)));
    }

    /// <summary>Starts a client. The caller stops it.</summary>
    public async Task<IHost> ConnectAsync(CancellationToken cancellationToken)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.UseOrleansClient(client => client
            .Configure<ClusterOptions>(options => options.ClusterId = options.ServiceId = BenchSilo.Cluster)
            .UseGatewayToken(BenchSilo.GatewayToken)
            .UseStaticClustering([.. Plan.Select(silo => new IPEndPoint(IPAddress.Loopback, silo.GatewayPort))]));
        var host = builder.Build();
        await host.StartAsync(cancellationToken);
        return host;
    }

    /// <summary>Runs the tool against the first silo, and passes each line of its output on.</summary>
    /// <exception cref="InvalidOperationException">The tool has failed.</exception>
    public async Task RunToolAsync(string[] arguments, Action<string>? output, CancellationToken cancellationToken)
    {
        var id = 0;
        var tool = new ToolProcess(FindTool(Path.GetDirectoryName(Program)!), Plan[0].Servers[0], Token)
        {
            HeapBytes = ToolHeapBytes,
            Started = started => id = started,
        };
        await SampleAsync(tool.RunAsync(arguments, output, cancellationToken), () => _toolBytes = Math.Max(_toolBytes, MemoryOf(id)));
    }

    /// <summary>Measures a step: its time, and the highest resident memory of the tool and of any silo meanwhile.</summary>
    public async Task<DataStep> MeasureAsync(string name, long states, Func<Task> step)
    {
        var (began, siloBytes) = (Stopwatch.GetTimestamp(), 0L);
        _toolBytes = 0;
        await SampleAsync(step(), () => siloBytes = _silos.Select(silo => MemoryOf(silo.Id)).Append(siloBytes).Max());
        var seconds = Stopwatch.GetElapsedTime(began).TotalSeconds;
        var result = new DataStep(name, Math.Round(seconds, 1), (long)(states / seconds), _toolBytes >> 20, siloBytes >> 20);
        await Console.Error.WriteLineAsync(result.ToString());
        return result;
    }

    public async ValueTask DisposeAsync()
    {
        await Task.WhenAll(_silos.Select(silo => silo.DisposeAsync().AsTask()));
        _silos.Clear();
    }

    private static async Task SampleAsync(Task work, Action sample)
    {
        do
            sample();
        while (await Task.WhenAny(work, Task.Delay(SampleInterval)) != work);
        await work;
    }

    private static long MemoryOf(int processId)
    {
        try
        {
            using var process = Process.GetProcessById(processId);
            return process.WorkingSet64;
        }
        catch (Exception error) when (error is ArgumentException or InvalidOperationException)
        {
            // The process has ended.
            return 0;
        }
    }
}

internal sealed record DataStep(string Step, double Seconds, long StatesPerSecond, long ToolMebibytes, long SiloMebibytes);
