using System.CommandLine;
using System.Text.Json;
using Orleans.Replication.Benchmarks.Load;
using Spectre.Console;

namespace Orleans.Replication.Benchmarks.Jobs;

/// <summary><c>jobs</c>: work over all states, and what the other writes feel meanwhile. With two builds, these take turns.</summary>
internal sealed class JobsCommand : Command
{
    private readonly Option<FileInfo[]> _archives = new("--archive") { Description = "A build of the archive; once or twice.", Required = true };
    private readonly Option<FileInfo[]> _tools = new("--tool") { Description = "The tool for each archive.", Required = true };
    private readonly Option<int> _states = new("--states") { Description = "The number of states.", DefaultValueFactory = _ => 200_000 };
    private readonly Option<int> _rounds = new("--rounds") { Description = "New clusters for each part.", DefaultValueFactory = _ => 3 };
    private readonly WorkOption _work = new();
    private readonly Option<JobPart[]> _parts = new("--parts")
    {
        Description = "The parts.",
        AllowMultipleArgumentsPerToken = true,
        DefaultValueFactory = _ => Enum.GetValues<JobPart>(),
    };

    public JobsCommand() : base("jobs", "Measures imports, builds of indexes, deletions, queues, triggers and the start of a silo.")
    {
        foreach (var option in (Option[])[_archives, _tools, _states, _rounds, _parts, _work])
            Options.Add(option);
        SetAction(RunAsync);
    }

    private static Row Summarize(IGrouping<string, Figure> figures)
    {
        var own = figures.Where(figure => figure.Build == 0).Select(figure => figure.Value).ToList();
        var other = figures.Where(figure => figure.Build == 1).Select(figure => figure.Value).ToList();
        double? ratio = other.Count == 0 || other.Contains(0) ? null : own.Zip(other, (one, theirs) => one / theirs).Median();
        return new(figures.Key, own.Median(), other.Count == 0 ? null : other.Median(), ratio);
    }

    private async Task<int> RunAsync(ParseResult arguments, CancellationToken cancellationToken)
    {
        var builds = arguments.GetRequiredValue(_archives).Zip(arguments.GetRequiredValue(_tools)).Index().ToList();
        var states = arguments.GetValue(_states);
        var rounds = arguments.GetValue(_rounds);
        if (states < 1 || rounds < 1)
        {
            await Console.Error.WriteLineAsync("It needs at least a state, and a round.", cancellationToken);
            return 2;
        }

        List<Figure> figures = [];
        var turns =
            from round in Enumerable.Range(0, rounds)
            from part in arguments.GetRequiredValue(_parts)
            from build in round % 2 == 0 ? builds : Enumerable.Reverse(builds)
            select (part, build.Index, build.Item.First, build.Item.Second);
        foreach (var (part, build, archive, tool) in turns)
        {
            await using var cluster = new ArchiveCluster(archive.FullName, tool.FullName, _work.Empty(arguments).FullName, cancellationToken);
            await new JobRound(cluster, states, Note, cancellationToken).RunAsync(part);

            void Note(string name, double value)
            {
                figures.Add(new(name, build, value));
                Console.Error.WriteLine($"{(build == 0 ? "this build" : "the other")}: {name} {value:0.##}");
            }
        }

        _work.Empty(arguments);
        var rows = figures.GroupBy(figure => figure.Name).Select(Summarize).ToList();
        var table = new Table().Border(TableBorder.Simple).AddColumns("median", "this build", "the other", "ratio");
        foreach (var row in rows)
            table.AddRow(row.Measurement, $"{row.Value:N2}", $"{row.Other:N2}", $"{row.Ratio:F2}");
        WideTable.Write(table);
        Console.WriteLine(JsonSerializer.Serialize(new { states, rounds, measurements = rows }, JsonSerializerOptions.Web));
        return 0;
    }

    private sealed record Figure(string Name, int Build, double Value);

    private sealed record Row(string Measurement, double Value, double? Other, double? Ratio);
}
