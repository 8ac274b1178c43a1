using System.Collections.Concurrent;
using System.Diagnostics;
using System.Text.Json;
using System.Text.RegularExpressions;
using Orleans.Replication.Benchmarks.Data;
using Orleans.Replication.Benchmarks.Shop;
using Orleans.Replication.Benchmarks.Silos;
using Orleans.Replication.Nemesis.Processes;

namespace Orleans.Replication.Benchmarks.Day;

/// <summary>The processes of the shop, and what an orchestrator with a load balancer does with them.</summary>
/// <param name="program">The build of the shop.</param>
internal sealed partial class ShopCluster(string program, ShopPlan plan, CancellationToken cancellationToken) : IAsyncDisposable
{
    public static readonly int[] All = [0, 1, 2];

    /// <summary>As in the Kubernetes sample. After it, a stopping silo is killed.</summary>
    private static readonly TimeSpan GracePeriod = TimeSpan.FromSeconds(45);

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(100);

    private readonly HttpClient _http = new() { Timeout = TimeSpan.FromMinutes(30) };
    private readonly ChildProcess?[] _silos = new ChildProcess?[All.Length];
    private readonly ConcurrentQueue<string> _warnings = [];
    private CallersProcess? _callers;

    public ShopPlan Plan => plan;

    public IEnumerable<int> ProcessIds => _silos.Select(silo => silo!.Id);

    public ChildProcess this[int silo] => _silos[silo]!;

    public CallersProcess Callers => _callers ??= new CallersProcess(program, plan, cancellationToken);

    public async Task LaunchAsync(int silo)
    {
        if (_silos[silo] is { } former)
            await former.DisposeAsync();
        _silos[silo] = ChildProcess.Start(
            "dotnet", [program, JsonSerializer.Serialize(plan), $"{silo}"], $"{plan.FolderOf(silo)}.log", onOutput: NoteWarning);
    }

    /// <summary>Starts a process again if it ends, as an orchestrator does.</summary>
    public async Task WaitUntilReadyAsync(int silo)
    {
        for (var waiting = Stopwatch.StartNew(); !await IsReadyAsync(silo); await Task.Delay(PollInterval, cancellationToken))
        {
            if (waiting.Elapsed > Eventually.StartLimit)
                throw new TimeoutException($"Silo {silo} is not ready. Its log ends with:\n{this[silo].LogTail()}");
            if (this[silo].HasExited)
            {
                await Console.Error.WriteLineAsync($"Silo {silo} has ended, and starts again.");
                await LaunchAsync(silo);
            }
        }
    }

    public async Task StartAsync(int silo)
    {
        await LaunchAsync(silo);
        await WaitUntilReadyAsync(silo);
    }

    public async Task StopAsync(int silo)
    {
        this[silo].Terminate();
        for (var waiting = Stopwatch.StartNew(); !this[silo].HasExited && waiting.Elapsed < GracePeriod;)
            await Task.Delay(PollInterval / 4, cancellationToken);
        this[silo].Kill();
    }

    public Task<string> GetAsync(int silo, string path) =>
        _http.GetStringAsync(new Uri($"http://127.0.0.1:{plan.Ports[silo].Http}/{path}"), cancellationToken);

    /// <summary>The peer id of a silo, which is the same at each call.</summary>
    public Task<string> PeerOfAsync(int silo) => Keygen.RunAsync(plan.FolderOf(silo), cancellationToken);

    /// <summary>Runs the tool against a silo until it succeeds.</summary>
    public async Task RunToolAsync(int silo, params string[] arguments)
    {
        var tool = new ToolProcess(DataCluster.FindTool(AppContext.BaseDirectory), $"127.0.0.1:{plan.Ports[silo].Raft}", plan.Token);
        for (var waiting = Stopwatch.StartNew(); ; await Task.Delay(TimeSpan.FromSeconds(2), cancellationToken))
        {
            try
            {
                await tool.RunAsync(arguments, output: null, cancellationToken);
                return;
            }
            catch (InvalidOperationException) when (waiting.Elapsed <= Eventually.StartLimit)
            {
                // The silo may still be starting.
            }
        }
    }

    /// <summary>Returns the warnings and errors of the silos since the previous call, by category and event id.</summary>
    public Dictionary<string, int> TakeWarnings()
    {
        List<string> sources = [];
        while (_warnings.TryDequeue(out var source))
            sources.Add(source);
        return sources.CountBy(source => source).ToDictionary();
    }

    public async ValueTask DisposeAsync()
    {
        if (_callers is not null)
            await _callers.DisposeAsync();
        foreach (var silo in _silos.OfType<ChildProcess>())
            await silo.DisposeAsync();
        _http.Dispose();
    }

    [GeneratedRegex(@"^\S+ (?:warn|fail|crit): (\S+)")]
    private static partial Regex Warning();

    /// <summary>Leaves out Orleans' advice on the garbage collector, which each start logs.</summary>
    private void NoteWarning(string line)
    {
        if (Warning().Match(line) is { Success: true } match && !line.Contains("ServerGC", StringComparison.Ordinal))
            _warnings.Enqueue(match.Groups[1].Value);
    }

    private async Task<bool> IsReadyAsync(int silo)
    {
        try
        {
            await GetAsync(silo, "ready");
            return true;
        }
        catch (HttpRequestException)
        {
            return false;
        }
    }
}

/// <summary>The users of the shop. They have a process of their own, so that its processor time does not count.</summary>
internal sealed class CallersProcess(string program, ShopPlan plan, CancellationToken cancellationToken)
    : AnsweringProcess([program, JsonSerializer.Serialize(plan)], Path.Combine(plan.Folder, "callers.log"))
{
    /// <summary>Sets the silos of the load balancer. Without any, the client pauses too.</summary>
    public Task UseAsync(params IEnumerable<int> silos) => SendLineAsync($"use {string.Join(' ', silos)}");

    /// <summary>Waits for the calls since the previous report.</summary>
    public Task<CallersReport> ReportAsync() => AskAsync<CallersReport>("report");

    public Task<Losses> CheckAsync() => AskAsync<Losses>("check");

    private async Task<T> AskAsync<T>(string command)
    {
        await SendLineAsync(command);
        return JsonSerializer.Deserialize<T>(await ReadAsync($"{command} ", cancellationToken))!;
    }
}
