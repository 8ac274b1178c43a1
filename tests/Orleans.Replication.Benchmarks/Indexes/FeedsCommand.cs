using System.CommandLine;
using System.Diagnostics;
using System.Text.Json;
using Orleans.Replication.Benchmarks.Load;
using Spectre.Console;

namespace Orleans.Replication.Benchmarks.Indexes;

/// <summary><c>feeds</c>: what a feed adds to a write, how soon a reader gets a change, and how fast it reads all states.</summary>
internal sealed class FeedsCommand : Command
{
    private const int Samples = 300;

    private static readonly TimeSpan RoundTime = TimeSpan.FromSeconds(1);

    private readonly WorkOption _work = new();

    /// <summary>The filled states share one version. So they arrive in one page, which must fit into the heap of a silo.</summary>
    private readonly Option<int> _states = new("--states") { Description = "The number of states.", DefaultValueFactory = _ => 20_000 };

    private readonly Option<int> _rounds = new("--rounds") { Description = "Rounds of each comparison.", DefaultValueFactory = _ => 11 };
    private readonly List<Row> _rows = [];

    public FeedsCommand() : base("feeds", "Measures a feed of changes.")
    {
        foreach (var option in (Option[])[_work, _states, _rounds])
            Options.Add(option);
        SetAction(RunAsync);
    }

    /// <returns>The microseconds of processor time that all silos take for one call.</returns>
    private static async Task<double> CostAsync(ProfileCluster cluster, ClosedLoop loop, int callers, CancellationToken cancellationToken)
    {
        var before = await cluster.GetProcessorTimeAsync();
        var began = Stopwatch.GetTimestamp();
        var round = await loop.RunAsync(callers, RoundTime, cancellationToken);
        var calls = round.OpsPerSecond * Stopwatch.GetElapsedTime(began).TotalSeconds;
        return round.Errors == 0
            ? (await cluster.GetProcessorTimeAsync() - before).TotalMicroseconds / calls
            : throw new InvalidOperationException($"{round.Errors} calls of '{loop.Name}' have failed: {round.FirstError}");
    }

    private async Task<int> RunAsync(ParseResult arguments, CancellationToken cancellationToken)
    {
        var count = arguments.GetValue(_states);
        var rounds = arguments.GetValue(_rounds);
        if (count < 1000 || rounds < 1)
        {
            await Console.Error.WriteLineAsync("It needs at least 1000 states, and a round.", cancellationToken);
            return 2;
        }

        await using (var cluster = await ProfileCluster.StartAsync(_work.Empty(arguments).FullName, (Profile.FeedVariable, "1"), cancellationToken))
        {
            await cluster.FillAsync(Profile.Indexed, count, cancellationToken);
            await cluster.FillAsync(Profile.Plain, count, cancellationToken);
            ClosedLoop[] writes = [cluster.Writes("without a feed", Profile.Plain, count), cluster.Writes("with a feed", Profile.Indexed, count)];
            foreach (var callers in (int[])[ProfileCluster.Callers, 1])
                await CompareAsync(cluster, writes, callers, rounds, cancellationToken);
            await FollowAsync(cluster, count, cancellationToken);
        }

        _work.Empty(arguments);
        var table = new Table().Border(TableBorder.Simple).AddColumns("measurement", "value", "beside the first case");
        foreach (var row in _rows)
            table.AddRow(row.Measurement, $"{row.Value:N1}", $"{row.Ratio:F2}");
        WideTable.Write(table);
        Console.WriteLine(JsonSerializer.Serialize(new { measurements = _rows }, JsonSerializerOptions.Web));
        return 0;
    }

    /// <summary>A ratio is the median of the rounds, in which the cases take turns.</summary>
    private async Task CompareAsync(ProfileCluster cluster, ClosedLoop[] loops, int callers, int rounds, CancellationToken cancellationToken)
    {
        var costs = Array.ConvertAll(loops, _ => new List<double>());
        foreach (var loop in loops)
            await loop.WarmUpAsync(callers, cancellationToken);
        foreach (var i in Enumerable.Range(0, rounds * loops.Length).Select(turn => (turn + (turn / loops.Length)) % loops.Length))
            costs[i].Add(await CostAsync(cluster, loops[i], callers, cancellationToken));
        foreach (var (loop, own) in loops.Zip(costs))
        {
            var ratio = own.Zip(costs[0], (one, first) => one / first).Median();
            _rows.Add(new($"processor µs of a write {loop.Name}, {callers} callers", own.Median(), ratio));
        }
    }

    /// <summary>Reads all states. Then measures the time from the acknowledgement of a write to the page of a waiting reader.</summary>
    private async Task FollowAsync(ProfileCluster cluster, int count, CancellationToken cancellationToken)
    {
        var began = Stopwatch.GetTimestamp();
        var page = await cluster.ReadFeedAsync(cursor: null);
        while (!page.IsAtEnd)
            page = await cluster.ReadFeedAsync(page.Cursor);
        _rows.Add(new("states/s of a reader from the start", count / Stopwatch.GetElapsedTime(began).TotalSeconds, null));

        List<double> delays = [];
        while (delays.Count < Samples)
        {
            var reading = cluster.ReadFeedAsync(page.Cursor);
            await Task.Delay(20, cancellationToken);
            await cluster.AddAsync(count + delays.Count);
            var written = Stopwatch.GetTimestamp();
            page = await reading;
            delays.Add(page.Changes == 1
                ? Stopwatch.GetElapsedTime(written).TotalMilliseconds
                : throw new InvalidOperationException($"The page has {page.Changes} changes."));
        }

        _rows.Add(new("ms until a waiting reader has a change, median", delays.Median(), null));
        _rows.Add(new("ms until a waiting reader has a change, 99th percentile", delays.Order().ElementAt(Samples * 99 / 100), null));
    }

    private sealed record Row(string Measurement, double Value, double? Ratio);
}
