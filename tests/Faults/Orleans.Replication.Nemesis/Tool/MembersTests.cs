using System.Diagnostics;
using System.Text.Json;
using Orleans.Replication.Nemesis.Processes;

namespace Orleans.Replication.Nemesis.Tool;

/// <summary>The members of a group of real processes, changed with the tool.</summary>
public sealed class MembersTests(OperatedSilo fixture) : IClassFixture<OperatedSilo>
{
    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    private string[] Remote => ["--at", fixture.Address, "--identity", fixture.Identity];

    [Fact]
    public async Task A_silo_is_added_as_a_learner_or_voter_moved_demoted_and_removed()
    {
        await using var silo = await JoiningSilo.PrepareAsync(fixture["."], "second", [fixture.Address], Cancelled);
        await silo.StartAsync();
        var added = (await ToolRun.StartAsync(["members", "add", silo.Address, "--learner", .. Remote, "--json"])).Done().Json;
        Assert.Equal((silo.PeerId, "addLearner"), (added.GetProperty("peerId").GetString(), added.GetProperty("change").GetString()));
        Assert.Equal("learner", await RoleAsync(silo.PeerId));

        // Asked again with more in mind, it goes on from there.
        Assert.Contains("is a voter of group 'default'", (await ChangeAsync("add", silo.Address)).Output, StringComparison.Ordinal);
        Assert.Equal("voter", await RoleAsync(silo.PeerId));
        await KeyValueCluster.WaitUntilReadyAsync([silo], Cancelled);
        await ChangeAsync("move", silo.Address);
        await ChangeAsync("demote", silo.PeerId);
        Assert.Equal("learner", await RoleAsync(silo.PeerId));
        await Eventually.HoldsAsync(
            async _ => await ToolRun.StartAsync(["members", "promote", silo.PeerId, .. Remote]) is { ExitCode: not 4 } run && run.Done().ExitCode == 0,
            "the learner to be promoted", Cancelled);
        Assert.Equal("voter", await RoleAsync(silo.PeerId));

        Assert.Contains("no longer a member of group 'default'", (await ChangeAsync("remove", silo.PeerId)).Output, StringComparison.Ordinal);
        Assert.Null(await RoleAsync(silo.PeerId));
        (await ToolRun.StartAsync(["members", "remove", silo.PeerId, .. Remote])).Done();
    }

    [Theory]
    [InlineData("add")]
    [InlineData("add --learner")]
    [InlineData("remove")]
    [InlineData("demote")]
    [InlineData("promote")]
    [InlineData("move")]
    public async Task An_unauthorized_caller_cannot_change_members(string change)
    {
        var words = change.Split(' ');
        var strangerId = await Keygen.RunAsync(fixture["stranger"], Cancelled);
        var target = words[0] switch { "add" => $"/ip4/127.0.0.1/tcp/1/p2p/{strangerId}", "move" => fixture.Address, _ => fixture.Silo.PeerId };
        string[] arguments = ["members", words[0], target, .. words[1..], "--at", fixture.Address];
        var before = (await MembersAsync()).ToString();

        var stranger = await ToolRun.StartAsync([.. arguments, "--identity", Path.Combine(fixture["stranger"], "identity.key")]);
        var wrong = await ToolRun.StartAsync("not the token of this silo", arguments);

        RequireRefusal(stranger, "nor in its Administrators");
        RequireRefusal(wrong, "The caller's AdminToken differs from the one of this silo");
        Assert.Equal(before, (await MembersAsync()).ToString());
    }

    [Fact]
    public async Task The_error_of_an_impossible_change_contains_the_next_step()
    {
        await RequireAsync(2, "is not an address of a silo", "add", "/ip4/10.0.0.4/tcp/4001");
        await RequireAsync(2, "is not a peer id", "remove", "second");
        await RequireAsync(2, "is not a member of group", "promote", await Keygen.RunAsync(fixture["nobody"], Cancelled));
        await RequireAsync(1, "Add another voter first", "remove", fixture.Silo.PeerId);
        await RequireAsync(1, "is already a Voter of group 'default'", "add", fixture.Address.Replace("127.0.0.1", "127.0.0.2", StringComparison.Ordinal), "--learner");

        // A silo that does not run is a learner that nobody waits for, until it does.
        var absent = $"/ip4/127.0.0.1/tcp/{FreePorts.Take(1)[0]}/p2p/{await Keygen.RunAsync(fixture["absent"], Cancelled)}";
        var late = await RepeatWhileAsync(
            run => run.ExitCode == 4 && !run.Errors.Contains("Repeat the command", StringComparison.Ordinal), // The tool has given up first.
            ["add", absent, "--timeout", "4"]);
        Assert.Equal(4, late.ExitCode);
        Assert.Contains("Repeat the command", late.Errors, StringComparison.Ordinal);
        (await ToolRun.StartAsync(["members", "remove", absent[(absent.LastIndexOf('/') + 1)..], .. Remote])).Done();
        Assert.Single((await MembersAsync()).EnumerateArray());
    }

    [Fact]
    public async Task The_tool_lists_the_incarnations_and_refuses_to_adopt_an_unknown_group()
    {
        var listed = (await ToolRun.StartAsync(["incarnations", "--json", .. Remote])).Done().Json[0];
        Assert.Equal(("default", "founded"), (listed.GetProperty("group").GetString(), listed.GetProperty("origin").GetString()));
        Assert.Contains("founded", (await ToolRun.StartAsync(["incarnations", .. Remote])).Done().Output, StringComparison.Ordinal);

        var refused = await ToolRun.StartAsync(["incarnations", "adopt", "unknown", "1", .. Remote]);
        Assert.Equal(2, refused.ExitCode);
        Assert.Contains("'unknown' is not a further group", refused.Errors, StringComparison.Ordinal);
    }

    private static void RequireRefusal(ToolRun run, string message)
    {
        Assert.True(run.ExitCode == 1, $"The tool ended with {run.ExitCode}: {run.Errors}{run.Output}");
        Assert.Contains(message, run.Errors, StringComparison.Ordinal);
    }

    private async Task RequireAsync(int exitCode, string message, params string[] change)
    {
        var run = await ToolRun.StartAsync(["members", .. change, .. Remote]);
        Assert.True(exitCode == run.ExitCode, $"'members {string.Join(' ', change)}' ended with {run.ExitCode}: {run.Errors}{run.Output}");
        Assert.Contains(message, run.Errors, StringComparison.Ordinal);
    }

    /// <summary>Makes a change. Exit code 4 asks for a retry: the other silo may still be starting, or an election may run.</summary>
    private async Task<ToolRun> ChangeAsync(params string[] change) => (await RepeatWhileAsync(run => run.ExitCode == 4, change)).Done();

    /// <returns>The last run, also if the time is over.</returns>
    private async Task<ToolRun> RepeatWhileAsync(Func<ToolRun, bool> isEarly, string[] change)
    {
        var waited = Stopwatch.StartNew();
        while (true)
        {
            var run = await ToolRun.StartAsync(["members", .. change, .. Remote]);
            if (!isEarly(run) || waited.Elapsed > Eventually.StartLimit)
                return run;
        }
    }

    private async Task<JsonElement> MembersAsync() => (await ToolRun.StartAsync(["members", .. Remote, "--json"])).Done().Json;

    private async Task<string?> RoleAsync(string peerId) =>
        (await MembersAsync()).EnumerateArray().Where(member => member.GetProperty("peerId").GetString() == peerId).Select(member => member.GetProperty("role").GetString()).SingleOrDefault();
}
