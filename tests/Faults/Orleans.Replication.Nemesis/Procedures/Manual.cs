using System.Text.RegularExpressions;
using Orleans.Replication.Docs.Tests;
using Orleans.Replication.Nemesis.Processes;
using Orleans.Replication.Nemesis.Shards;
using Orleans.Replication.Nemesis.Tool;

namespace Orleans.Replication.Nemesis.Procedures;

/// <summary>Runs the commands of the sections that the test's traits name, in a shell in the folder of the drill.</summary>
internal sealed class Manual(ShardedSilos cluster)
{
    private const int Refused = 1;
    private const int TryAgain = 4;

    private readonly Step[] _steps =
        [.. TestContext.Current.Test!.Traits[Procedure.Trait].SelectMany(section => Procedure.Steps[section])];

    private readonly HashSet<Step> _done = [];

    /// <summary>The silo that the tool asks; by default the first.</summary>
    public KeyValueSilo? At { get; set; }

    /// <summary>Also compares the output with the page. Numbers may differ, and "…" stands for any text.</summary>
    public bool ComparesOutput { get; init; }

    /// <summary>Runs the only command that matches <paramref name="part"/>, and requires its success.</summary>
    public Task<string> RunAsync(string part, params (string Word, string Value)[] values) => RunAsync(part, [TryAgain], values);

    /// <summary>Also repeats the command after a refusal, which a slow silo can cause.</summary>
    public Task<string> RepeatAsync(string part, params (string Word, string Value)[] values) => RunAsync(part, [TryAgain, Refused], values);

    /// <summary>Requires the exit code 1, with which a command reports the entries that it has left.</summary>
    public Task<string> RunPartlyAsync(string part, params (string Word, string Value)[] values) =>
        RunAsync(part, [TryAgain], values, expected: Refused);

    private async Task<string> RunAsync(string part, int[] repeated, (string Word, string Value)[] values, int expected = 0)
    {
        var step = Assert.Single(_steps, step => Regex.IsMatch(step.Command, part));
        var line = string.Join(' ', step.Fill([.. values.Select(one => (one.Word, $"'{one.Value}'"))]));

        // The addresses and folders of the examples do not belong to the test.
        Assert.DoesNotMatch(@":4001\b| /", line);
        ToolRun run = null!;
        await Eventually.HoldsAsync(
            async _ =>
            {
                run = await ToolRun.InShellAsync(line, cluster[""], (At ?? cluster.Silos[0]).Address, ShardedSilos.Token);
                TestContext.Current.TestOutputHelper!.WriteLine($"$ {line}\n{run.Output}{run.Errors}");

                // An election can change the output of 'status' for a moment.
                return run.ExitCode == expected
                    ? !ComparesOutput || step.Output.All(shown => Regex.IsMatch(run.Output, PatternOf(shown, values)))
                    : !repeated.Contains(run.ExitCode);
            },
            $"the documented result of {line}",
            TestContext.Current.CancellationToken,
            ShardedSilos.Patience);
        Assert.True(run.ExitCode == expected, $"The tool ended with {run.ExitCode}: {run.Errors}{run.Output}");
        _done.Add(step);
        return run.Output;
    }

    /// <summary>Ends a successful drill. Fails if it has left out a command.</summary>
    public void Finish()
    {
        Assert.Empty(_steps.Except(_done));
        cluster.IsDone = true;
    }

    private static string PatternOf(string shown, (string Word, string Value)[] values)
    {
        foreach (var (word, _) in values)
            shown = shown.Replace(word, "…", StringComparison.Ordinal);
        return Regex.Replace(Regex.Escape(shown), @"\d[\d,]*", @"[\d,]+").Replace("…", ".*", StringComparison.Ordinal);
    }
}
