using System.Diagnostics;
using System.Security.Cryptography;
using System.Text.Json;
using Orleans.Replication.Benchmarks.Archive;
using Orleans.Replication.Benchmarks.Silos;

namespace Orleans.Replication.Benchmarks.Jobs;

/// <summary>Three silo processes of the archive, and the tool of the same commit.</summary>
internal sealed class ArchiveCluster(string program, string tool, string folder, CancellationToken cancellationToken) : IAsyncDisposable
{
    private static readonly int[] All = [0, 1, 2];

    private readonly Silo?[] _silos = new Silo?[All.Length];

    public ArchivePlan Plan { get; private set; } =
        new(folder, [.. FreePorts.Take(2 * All.Length).Chunk(2)], RandomNumberGenerator.GetHexString(32), Rules.None);

    /// <summary>The processor time of all silos since their start.</summary>
    public TimeSpan ProcessorTime => Load.ProcessorTime.Now(_silos.Select(silo => silo!.Id)).Servers;

    public long PeakMebibytes => _silos.Max(silo =>
    {
        using var process = Process.GetProcessById(silo!.Id);
        return process.PeakWorkingSet64 >> 20;
    });

    /// <summary>Stops all silos that run, and starts all with these rules.</summary>
    public async Task RestartAsync(Rules rules)
    {
        await Task.WhenAll(All.Select(StopAsync));
        Plan = Plan with { Rules = rules };
        await Task.WhenAll(All.Select(StartAsync));
    }

    /// <summary>Returns when the silo has answered its first call.</summary>
    public Task StartAsync(int silo)
    {
        Directory.CreateDirectory(folder);
        _silos[silo] = new(program, Plan, silo);
        return AskAsync(new(Work.FirstCall), silo);
    }

    public async Task StopAsync(int silo)
    {
        if (_silos[silo] is not { } running)
            return;
        await running.AskAsync("", cancellationToken);
        await running.DisposeAsync();
        _silos[silo] = null;
    }

    public Task<double> AskAsync(ArchiveRequest request, int silo = 0) =>
        _silos[silo]!.AskAsync(JsonSerializer.Serialize(request), cancellationToken);

    public async Task<double> CountSelectionsAsync() => (await Task.WhenAll(All.Select(silo => AskAsync(new(Work.CountSelections), silo)))).Sum();

    /// <exception cref="InvalidOperationException">The tool has failed, or has printed something else.</exception>
    public async Task RunToolAsync(string expected, params string[] arguments)
    {
        List<string> lines = [];
        await new ToolProcess(tool, $"127.0.0.1:{Plan.Ports[0][0]}", Plan.Token).RunAsync(arguments, lines.Add, cancellationToken);
        if (!lines.Exists(line => line.Contains(expected, StringComparison.Ordinal)))
            throw new InvalidOperationException($"'{string.Join(' ', arguments)}' has not printed '{expected}': {string.Join('\n', lines)}");
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var silo in _silos.OfType<Silo>())
            await silo.DisposeAsync();
    }

    private sealed class Silo(string program, ArchivePlan plan, int number)
        : AnsweringProcess([program, JsonSerializer.Serialize(plan), $"{number}"], Path.Combine(plan.Folder, $"silo{number}.log"))
    {
        public async Task<double> AskAsync(string line, CancellationToken cancellationToken)
        {
            await SendLineAsync(line);
            return JsonSerializer.Deserialize<double>(await ReadAsync(ArchivePlan.Answer, cancellationToken));
        }
    }
}
