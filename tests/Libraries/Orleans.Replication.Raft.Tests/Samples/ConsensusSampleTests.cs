using System.Diagnostics;

namespace Orleans.Replication.Raft.Tests.Samples;

/// <summary>Runs samples/Consensus as a separate process, and samples/Nethermind with its script.</summary>
public sealed class ConsensusSampleTests
{
    private const int CannotRestore = 77;
    private static readonly string Tests = Path.Combine("tests", "Libraries", "Orleans.Replication.Raft.Tests");

    [Fact]
    [Trait("Takes", "long")]
    public async Task Three_peers_have_equal_states_and_continue_without_their_leader()
    {
        var program = Path.Combine(AppContext.BaseDirectory.Replace(Tests, Path.Combine("samples", "Consensus"), StringComparison.Ordinal), "Consensus.dll");
        var (exitCode, output, errors) = await RunAsync("dotnet", program);

        Assert.Equal((0, ""), (exitCode, errors));
        AssertAgreement(output.TrimEnd().Split('\n'));
    }

    /// <summary>Needs a package that not every package source has.</summary>
    [Fact]
    [Trait("Takes", "long")]
    public async Task Peers_agree_over_another_libp2p_library_and_in_a_mixed_group()
    {
        var script = Path.Combine(AppContext.BaseDirectory[..AppContext.BaseDirectory.IndexOf(Tests, StringComparison.Ordinal)], "samples", "Nethermind", "run.sh");
        var (exitCode, output, errors) = await RunAsync("bash", script);

        Assert.SkipWhen(exitCode == CannotRestore, output);
        Assert.True(exitCode == 0, $"{script} has failed with exit code {exitCode}:\n{output}\n{errors}");
        var groups = output.Split("== ", StringSplitOptions.RemoveEmptyEntries).Select(group => group.TrimEnd().Split('\n')[1..]).ToArray();
        Assert.Equal(2, groups.Length);
        Assert.All(groups, AssertAgreement);
        Assert.Equal([0, 1], groups.Select(group => group[..3].Count(line => line.Contains(" over Orleans.Replication.Libp2p: ", StringComparison.Ordinal))));
    }

    /// <summary>Three equal states, the end of the leader, and two equal states.</summary>
    private static void AssertAgreement(string[] lines)
    {
        Assert.Equal(8, lines.Length);
        AssertEqualStates(lines[..3], "revision 1000, 1000 updates, sum 500500, digest ");
        Assert.Equal("3 equal states after 1000 updates.", lines[3]);
        Assert.EndsWith(": killed while it was the leader", lines[4], StringComparison.Ordinal);
        AssertEqualStates(lines[5..7], "revision 1100, 1100 updates, sum 605550, digest ");
        Assert.Equal("2 equal states after 1100 updates.", lines[7]);
    }

    private static void AssertEqualStates(string[] lines, string expected)
    {
        var states = lines.Select(line => line.Split(": ", 2)).ToList();
        Assert.Equal(lines.Length, states.Select(state => state[0]).Distinct().Count());
        Assert.StartsWith(expected, Assert.Single(states.Select(state => state[1]).Distinct()), StringComparison.Ordinal);
    }

    private static async Task<(int ExitCode, string Output, string Errors)> RunAsync(string program, string argument)
    {
        var start = new ProcessStartInfo(program, [argument]) { RedirectStandardOutput = true, RedirectStandardError = true };
        // Otherwise, the build servers of the script would outlive the test.
        start.Environment["MSBUILDDISABLENODEREUSE"] = "1";
        start.Environment["UseSharedCompilation"] = "false";
        using var process = Process.Start(start)!;
        var errors = process.StandardError.ReadToEndAsync(TestContext.Current.CancellationToken);
        var output = await process.StandardOutput.ReadToEndAsync(TestContext.Current.CancellationToken);
        await process.WaitForExitAsync(TestContext.Current.CancellationToken);
        return (process.ExitCode, output, await errors);
    }
}
