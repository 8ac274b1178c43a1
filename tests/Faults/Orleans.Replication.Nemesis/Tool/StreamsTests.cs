namespace Orleans.Replication.Nemesis.Tool;

/// <summary>The command <c>streams</c>.</summary>
public sealed class StreamsTests(StreamsTests.StreamingSilo fixture) : IClassFixture<StreamsTests.StreamingSilo>
{
    [Fact]
    public async Task An_operator_sees_each_provider()
    {
        var provider = Assert.Single((await RunAsync("--json")).Done().Json.GetProperty("providers").EnumerateArray());
        Assert.Equal(("events", 0), (provider.GetProperty("name").GetString(), provider.GetProperty("skipped").GetInt32()));
    }

    [Theory]
    [InlineData("event", "sales", 2, "It has 'events'")]
    [InlineData("events", "sales", 2, "knows no subscriber class 'sales'")]
    [InlineData("events", "pubsubrendezvous", 1, "A silo has the grain class")]
    public async Task Only_a_known_and_absent_class_is_released(string provider, string grainClass, int exitCode, string message)
    {
        var run = await RunAsync("release", provider, grainClass);
        Assert.Contains(message, run.Errors, StringComparison.Ordinal);
        Assert.Equal(exitCode, run.ExitCode);
    }

    private Task<ToolRun> RunAsync(params string[] arguments) =>
        ToolRun.StartAsync(["streams", .. arguments, "--at", fixture.Address, "--identity", fixture.Identity]);

    public sealed class StreamingSilo : OperatedSilo
    {
        private protected override Dictionary<string, string> Settings => new()
        {
            ["Orleans__Streaming__events__ProviderType"] = "Raft",
            ["Orleans__GrainStorage__PubSubStore__ProviderType"] = "Raft",
        };
    }
}
