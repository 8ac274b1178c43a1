using System.Text.Json;
using Orleans.Replication.Nemesis.Processes;

namespace Orleans.Replication.Nemesis.Tool;

/// <summary>The command <c>shards</c>, against a silo with a shard set.</summary>
public sealed class ShardsTests(ShardsTests.SiloWithShards fixture) : IClassFixture<ShardsTests.SiloWithShards>
{
    private string[] Remote => ["--at", fixture.Address, "--identity", fixture.Identity];

    [Fact]
    public async Task An_operator_sees_all_shards_and_marks_a_silo_that_will_leave()
    {
        await Eventually.HoldsAsync(
            async _ => (await RunAsync()).GetProperty("shards").EnumerateArray().All(shard => shard.GetProperty("state").GetString() == "ok"), "all shards to be ok", TestContext.Current.CancellationToken);
        var shards = (await RunAsync()).GetProperty("shards").EnumerateArray().ToList();
        Assert.Equal(["orders.0", "orders.1", "orders.2"], shards.Select(shard => shard.GetProperty("name").GetString()));
        Assert.All(shards, shard => Assert.Equal(fixture.Silo.PeerId, shard.GetProperty("leader").GetString()));

        Assert.Equal((3, "leaves"), Read(await RunAsync("--leave", fixture.Silo.PeerId)));
        Assert.Equal((3, "running"), Read(await RunAsync("--stay", fixture.Silo.PeerId)));

        var table = (await ToolRun.StartAsync(["shards", .. Remote])).Done().Output;
        Assert.Contains("orders.2", table, StringComparison.Ordinal);
        Assert.Contains(fixture.Silo.PeerId, table, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Only_a_silo_of_the_cluster_can_leave()
    {
        var stranger = await Keygen.RunAsync(fixture["stranger"], TestContext.Current.CancellationToken);
        var unknown = await ToolRun.StartAsync(["shards", "--leave", stranger, .. Remote]);
        Assert.Equal(2, unknown.ExitCode);
        Assert.Contains($"'{stranger}' is not a silo of this cluster.", unknown.Errors, StringComparison.Ordinal);
        var wrong = await ToolRun.StartAsync(["shards", "--leave", "somebody", .. Remote]);
        Assert.Equal(2, wrong.ExitCode);
        Assert.Contains("'somebody' is not a peer id or a known name", wrong.Errors, StringComparison.Ordinal);
    }

    private async Task<JsonElement> RunAsync(params string[] arguments) => (await ToolRun.StartAsync(["shards", .. arguments, .. Remote, "--json"])).Done().Json;

    private static (int Replicas, string? State) Read(JsonElement answer)
    {
        var silo = Assert.Single(answer.GetProperty("silos").EnumerateArray());
        return (silo.GetProperty("replicas").GetInt32(), silo.GetProperty("state").GetString());
    }

    /// <summary>A silo with three shards.</summary>
    public sealed class SiloWithShards : OperatedSilo
    {
        private protected override Dictionary<string, string> Settings => new()
        {
            ["Orleans__Replication__Shards__orders__Count"] = "3",
            ["Orleans__Replication__Shards__orders__Replicas"] = "1",
        };

        /// <summary>The silo serves before its shards are founded, so this also waits for them.</summary>
        public override async ValueTask InitializeAsync()
        {
            await base.InitializeAsync();
            string[] status = ["status", "--at", Address, "--identity", Identity];
            await Eventually.HoldsAsync(
                async _ => (await ToolRun.StartAsync(status)).Output.Contains("3 of 3 shards", StringComparison.Ordinal),
                "all shards to be ok",
                TestContext.Current.CancellationToken,
                Eventually.StartLimit);
        }
    }
}
