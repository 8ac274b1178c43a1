using System.CommandLine;
using System.Diagnostics;
using System.Text.Json;
using Orleans.Replication.Benchmarks.Load;
using Orleans.Replication.Nemesis.Processes;

namespace Orleans.Replication.Benchmarks.Dashboard;

/// <summary>
/// <c>dashboard</c>: the processor time that open pages cost three silos with 16 shards. Each silo is a process, and the first one
/// serves the pages. Rounds with and without pages alternate. The last line is one JSON object.
/// </summary>
internal sealed class DashboardCommand : Command
{
    private const int Pages = 5;
    private const int UpdatesInRound = 4;

    /// <summary>A page asks 3 s after its last answer. So each of its requests makes the silo gather the data again.</summary>
    private static readonly TimeSpan Refresh = TimeSpan.FromSeconds(3);

    private readonly WorkOption _work = new();
    private readonly Option<int> _rounds = new("--rounds") { Description = "Rounds of each kind, 12 s each.", DefaultValueFactory = _ => 5 };

    public DashboardCommand() : base("dashboard", "Measures what open pages of the dashboard cost.")
    {
        Options.Add(_work);
        Options.Add(_rounds);
        SetAction(RunAsync);
    }

    /// <returns>For each silo, the percentage of a core.</returns>
    private static async Task<double[]> MeasureAsync(KeyValueCluster cluster, HttpClient http, int pages, CancellationToken cancellationToken)
    {
        var data = new Uri($"http://127.0.0.1:{cluster.Silos[0].HttpPort}/replication?data");
        var (before, clock) = (Now(), Stopwatch.StartNew());
        for (var update = 0; update < UpdatesInRound; update++)
        {
            await Task.WhenAll(Enumerable.Range(0, pages).Select(_ => http.GetByteArrayAsync(data, cancellationToken)));
            await Task.Delay(Refresh, cancellationToken);
        }

        return [.. Now().Zip(before, (end, start) => Math.Round(100 * ((end - start) / clock.Elapsed), 2))];

        List<TimeSpan> Now() => [.. cluster.Silos.Select(silo => ProcessorTime.Now([silo.ProcessId]).Servers)];
    }

    private async Task<int> RunAsync(ParseResult arguments, CancellationToken cancellationToken)
    {
        // The silos inherit these. With tiers, the compiler would work in some rounds and not in others.
        Environment.SetEnvironmentVariable("DOTNET_TieredCompilation", "0");
        Environment.SetEnvironmentVariable("DOTNET_ENVIRONMENT", "Development");
        Environment.SetEnvironmentVariable("Orleans__Replication__Shards__orders__Count", "16");
        await using var cluster = await KeyValueCluster.StartAsync(_work.Empty(arguments).FullName, cancellationToken: cancellationToken);
        using var http = new HttpClient();

        // Round 0 warms up, and has the measurement of the disk use.
        var costs = new List<double[]>();
        for (var round = 0; round <= Math.Max(1, arguments.GetValue(_rounds)); round++)
        {
            var open = await MeasureAsync(cluster, http, Pages, cancellationToken);
            var closed = await MeasureAsync(cluster, http, 0, cancellationToken);
            await Console.Out.WriteLineAsync(
                $"round {round}, % of a core: {string.Join(" | ", open)} with {Pages} pages, {string.Join(" | ", closed)} without");
            if (round > 0)
                costs.Add([.. open.Zip(closed, (with, without) => with - without)]);
        }

        var result = new { PercentOfCore = cluster.Silos.Select((_, i) => Math.Round(costs.Select(cost => cost[i]).Median(), 2)) };
        await Console.Out.WriteLineAsync(JsonSerializer.Serialize(result, JsonSerializerOptions.Web));
        return 0;
    }
}
