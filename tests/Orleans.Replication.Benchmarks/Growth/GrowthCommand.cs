using System.CommandLine;
using System.Text.Json;
using Orleans.Replication.Benchmarks.Load;

namespace Orleans.Replication.Benchmarks.Growth;

/// <summary><c>growth</c>: <see cref="CollectionGrowth"/> and <see cref="StateGrowth"/>. The last line is one JSON object.</summary>
internal sealed class GrowthCommand : Command
{
    private const int MinSize = GrownCollections.BatchItems;

    private readonly WorkOption _work = new();
    private readonly Option<Part?> _only = new("--only") { Description = "Measures one part." };
    private readonly Option<int> _rounds = new("--rounds") { Description = "Rounds of each operation and size.", DefaultValueFactory = _ => 7 };
    private readonly Option<int> _calls = new("--calls") { Description = "Calls in a round of a collection.", DefaultValueFactory = _ => 60 };
    private readonly Option<double> _seconds = new("--seconds") { Description = "The time of a round of states.", DefaultValueFactory = _ => 1.5 };
    private readonly Argument<int[]> _sizes = new("sizes")
    {
        Description = "Numbers of items.",
        DefaultValueFactory = _ => [10_000, 100_000, 1_000_000],
    };

    private readonly Option<int[]> _states = new("--states")
    {
        Description = "Numbers of grain states.",
        DefaultValueFactory = _ => [200_000, 2_000_000],
        AllowMultipleArgumentsPerToken = true,
    };

    public GrowthCommand() : base("growth", "Measures collections and grain storage at several sizes.")
    {
        foreach (var option in (Option[])[_work, _only, _rounds, _calls, _seconds, _states])
            Options.Add(option);
        Arguments.Add(_sizes);
        SetAction(RunAsync);
    }

    private enum Part
    {
        Collections,
        States,
    }

    private async Task<int> RunAsync(ParseResult arguments, CancellationToken cancellationToken)
    {
        var (only, sizes, rounds) = (arguments.GetValue(_only), arguments.GetRequiredValue(_sizes), arguments.GetValue(_rounds));
        var (counts, calls, seconds) = (arguments.GetRequiredValue(_states), arguments.GetValue(_calls), arguments.GetValue(_seconds));
        if (sizes.Concat(counts).Any(size => size < MinSize) || rounds < 1 || calls < 1 || seconds <= 0)
        {
            await Console.Error.WriteLineAsync($"Each size must be at least {MinSize}. Rounds, calls and seconds must be positive.");
            return 2;
        }

        var operations = only == Part.States ? null : await new CollectionGrowth(sizes, rounds, calls)
            .RunAsync(_work.Empty(arguments).FullName, cancellationToken);
        var states = only == Part.Collections ? null : await new StateGrowth(counts, rounds, TimeSpan.FromSeconds(seconds))
            .RunAsync(_work.Empty(arguments).FullName, cancellationToken);
        _work.Empty(arguments);
        await Console.Out.WriteLineAsync(JsonSerializer.Serialize(new { sizes, operations, states }, JsonSerializerOptions.Web));
        return 0;
    }
}
