using System.CommandLine;
using System.Globalization;
using System.Text.Json;
using Orleans.Replication.Benchmarks.Load;
using Orleans.Replication.Benchmarks.Silos;
using Orleans.Runtime;

namespace Orleans.Replication.Benchmarks.Data;

/// <summary><c>sql</c>: the time and the memory of a query over small states, beside an export of them. Each answer is checked.</summary>
internal sealed class SqlCommand : Command
{
    private const string Binary = "binaryticket";
    private const string Json = "jsonticket";

    private readonly WorkOption _work = new();
    private readonly Argument<int[]> _counts = new("COUNT")
    {
        Description = "The numbers of states for each serializer.",
        DefaultValueFactory = _ => [20_000, 200_000],
    };

    private readonly Option<int> _rounds = new("--rounds") { Description = "The runs of each command.", DefaultValueFactory = _ => 5 };

    public SqlCommand() : base("sql", "Measures 'sql' and 'export' of binary and JSON states, on three silos.")
    {
        Options.Add(_work);
        Options.Add(_rounds);
        Arguments.Add(_counts);
        SetAction(RunAsync);
    }

    private static decimal CostOf(int number) => number % 100_000 * 0.01m;

    private static string LineOf(string type, int number) => JsonSerializer.Serialize(new
    {
        grain = $"{type}/ticket-{number}",
        name = "ticket",
        value = new QueriedTicket
        {
            Title = $"The printer on floor {number % 40} does not print",
            Status = (DayOfWeek)(number % 3),
            Assignee = number % 4 == 0 ? null : $"agent-{number % 50}",
            Cost = CostOf(number),
            Created = DateTimeOffset.UnixEpoch.AddYears(50).AddMinutes(number),
            Tags = ["hardware", $"floor-{number % 40}"],
        },
    });

    /// <summary>The query reads each column, so that DuckDB parses all of them.</summary>
    private static async Task QueryAsync(DataCluster cluster, string type, int count, CancellationToken cancellationToken)
    {
        var query = "SELECT count(*), sum(Cost), count(Assignee), count(*) FILTER ('hardware' IN Tags AND Title <> _key AND Status <> '' "
            + $"AND Created > '2019-01-01') FROM {type}";
        var answer = "";
        await cluster.RunToolAsync(["sql", query, "--csv"], line => answer = line, cancellationToken);
        var sum = Enumerable.Range(1, count).Sum(CostOf);
        var expected = string.Create(CultureInfo.InvariantCulture, $"{count},{sum:F2},{count - (count / 4)},{count}");
        if (answer != expected)
            throw new InvalidOperationException($"The answer for {type} is {answer}, not {expected}.");
    }

    private static async Task<object> MeasureAsync(string work, int count, int rounds, CancellationToken cancellationToken)
    {
        var file = Path.Combine(work, "lines.jsonl");
        string[] types = [Binary, Json];
        await File.WriteAllLinesAsync(file, types.SelectMany(type => Enumerable.Range(1, count).Select(n => LineOf(type, n))), cancellationToken);
        await using var cluster = new DataCluster(Path.Combine(work, "silos"));
        await cluster.StartAsync(cancellationToken);
        await cluster.RunToolAsync(["import", file], null, cancellationToken);

        // The commands take turns, so that a machine that gets slower treats them alike.
        List<DataStep> steps = [];
        foreach (var type in Enumerable.Repeat(types, rounds).SelectMany(round => round))
        {
            File.Delete(file);
            steps.Add(await cluster.MeasureAsync(
                $"export {type}", count, () => cluster.RunToolAsync(["export", file, "--type", type], null, cancellationToken)));
            steps.Add(await cluster.MeasureAsync($"sql {type}", count, () => QueryAsync(cluster, type, count, cancellationToken)));
        }

        var writers = new CountingWriters();
        await writers.RunAsync(cluster, () => QueryAsync(cluster, Json, count, cancellationToken), cancellationToken);
        var medians = steps.GroupBy(step => step.Step).ToDictionary(same => same.Key, same => new
        {
            Seconds = Math.Round(same.Select(step => (double)count / step.StatesPerSecond).Median(), 2),
            ToolMebibytes = same.Max(step => step.ToolMebibytes),
            SiloMebibytes = same.Max(step => step.SiloMebibytes),
        });
        return new
        {
            States = count,
            Steps = medians,
            BinarySqlToBinaryExport = Math.Round(medians[$"sql {Binary}"].Seconds / medians[$"export {Binary}"].Seconds, 2),
            JsonSqlToBinaryExport = Math.Round(medians[$"sql {Json}"].Seconds / medians[$"export {Binary}"].Seconds, 2),
            WritesBesideQuery = new { writers.Writes, writers.Failures, LongestMilliseconds = (long)writers.LongestWrite.TotalMilliseconds },
        };
    }

    private async Task<int> RunAsync(ParseResult arguments, CancellationToken cancellationToken)
    {
        List<object> sizes = [];
        foreach (var count in arguments.GetRequiredValue(_counts))
        {
            var work = Directory.CreateDirectory(_work.Empty(arguments).FullName).FullName;
            sizes.Add(await MeasureAsync(work, count, arguments.GetValue(_rounds), cancellationToken));
        }

        Console.WriteLine(JsonSerializer.Serialize(new { Sizes = sizes }, JsonSerializerOptions.Web));
        _work.Empty(arguments);
        return 0;
    }
}

[GenerateSerializer]
public sealed class QueriedTicket
{
    [Id(0)] public string Title { get; set; } = "";
    [Id(1)] public DayOfWeek Status { get; set; }
    [Id(2)] public string? Assignee { get; set; }
    [Id(3)] public decimal Cost { get; set; }
    [Id(4)] public DateTimeOffset Created { get; set; }
    [Id(5)] public List<string> Tags { get; set; } = [];
}

public interface IQueriedGrain : IGrainWithStringKey
{
    Task<QueriedTicket> Read();
}

public sealed class JsonTicketGrain([PersistentState("ticket")] IPersistentState<QueriedTicket> state) : Grain, IQueriedGrain
{
    public Task<QueriedTicket> Read() => Task.FromResult(state.State);
}

public sealed class BinaryTicketGrain([PersistentState("ticket", BenchSilo.BinaryStorage)] IPersistentState<QueriedTicket> state)
    : Grain, IQueriedGrain
{
    public Task<QueriedTicket> Read() => Task.FromResult(state.State);
}
