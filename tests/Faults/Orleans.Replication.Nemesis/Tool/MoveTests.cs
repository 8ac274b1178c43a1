namespace Orleans.Replication.Nemesis.Tool;

/// <summary>The command <c>move</c>, against a silo without a shard set.</summary>
public sealed class MoveTests(OperatedSilo fixture) : IClassFixture<OperatedSilo>
{
    private const string Name = "states/default";

    [Fact]
    public async Task An_operator_moves_the_states_to_shards_with_one_command()
    {
        var cancelled = TestContext.Current.CancellationToken;
        await fixture.Silo.Client.PutAsync("key", [1, 2], cancelled);

        var wrong = await RunAsync("storage/none", "--shards", "2", "--yes");
        var moved = (await RunAsync(Name, "--shards", "2", "--yes", "--json")).Done();
        var late = await RunAsync(Name, "--cancel");

        Assert.Equal((2, 2), (wrong.ExitCode, late.ExitCode));
        Assert.Contains(Name, wrong.Errors, StringComparison.Ordinal);
        Assert.Contains("no transactions over any keys", moved.Errors, StringComparison.Ordinal);
        Assert.Equal(("done", "default-2"), (moved.Json.GetProperty("phase").GetString(), moved.Json.GetProperty("to").GetString()));
        Assert.Equal([1, 2], (await fixture.Silo.Client.GetAsync("key", cancelled)).Value!);
    }

    private Task<ToolRun> RunAsync(params string[] arguments) =>
        ToolRun.StartAsync(["move", .. arguments, "--at", fixture.Address, "--identity", fixture.Identity]);
}
