using System.Diagnostics;
using Orleans.Replication.Tests.Samples;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Dashboard;

/// <summary>Three processes of the KeyValue sample.</summary>
internal sealed class MonitoredSilos : IAsyncDisposable
{
    private readonly TestFolder _folder = new();

    public List<KeyValueProcess> Processes { get; } = [];

    public List<string> Hosts { get; } = [];

    public HttpClient Http { get; } = new();

    public async Task StartAsync(Action<int, IDictionary<string, string?>> setVariables)
    {
        var peers = FreePorts.Take(3).Select((port, i) => TestSilo.MakePeer(_folder.Sub($"silo{i}"), port)).ToArray();
        for (var i = 0; i < peers.Length; i++)
        {
            var ports = FreePorts.Take(3);
            var start = new ProcessStartInfo("dotnet",
            [
                KeyValueProcess.Program, "--data", _folder.Sub($"silo{i}"), "--silo-port", $"{ports[0]}", "--gateway-port", $"{ports[1]}",
                "--http", $"{ports[2]}", "--listen", peers[i].Split("/p2p/")[0], "--peers", string.Join(',', peers),
            ]);
            start.Environment["Orleans__Replication__MinElectionTimeout"] = "00:00:02";
            start.Environment["Orleans__Replication__MaxElectionTimeout"] = "00:00:05";
            setVariables(i, start.Environment);
            Processes.Add(new(start));
            Hosts.Add($"127.0.0.1:{ports[2]}");
        }

        foreach (var host in Hosts)
            await UntilAsync($"{host} is ready", async () => await TryGetAsync($"{host}/health/ready") is not null);
    }

    /// <returns>Null without a successful answer.</returns>
    public async Task<string?> TryGetAsync(string url)
    {
        try
        {
            return await Http.GetStringAsync(new Uri($"http://{url}"), TestContext.Current.CancellationToken);
        }
        catch (HttpRequestException)
        {
            return null;
        }
    }

    public async Task UntilAsync(string what, Func<Task<bool>> condition)
    {
        for (var began = Stopwatch.StartNew(); !await condition(); await Task.Delay(500, TestContext.Current.CancellationToken))
            Assert.True(began.Elapsed < TimeSpan.FromMinutes(2), $"Waited until {what}.\n{string.Concat(Processes.Select(silo => silo.Output))}");
    }

    public async Task KillLastAsync()
    {
        await Processes[^1].DisposeAsync();
        Processes.RemoveAt(Processes.Count - 1);
    }

    public async ValueTask DisposeAsync()
    {
        while (Processes.Count > 0)
            await KillLastAsync();
        Http.Dispose();
        _folder.Dispose();
    }
}
