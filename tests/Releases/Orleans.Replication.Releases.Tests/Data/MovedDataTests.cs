namespace Orleans.Replication.Releases.Tests.Data;

[Trait("Takes", "longest")]
public sealed class MovedDataTests
{
    [Fact]
    public async Task States_are_listed_once_and_under_their_name_during_and_after_a_move()
    {
        const int Count = 500;
        await using var silo = new DataSilo(shards: 0);
        await silo.StartAsync();
        var file = silo.Save(Enumerable.Range(0, Count).Select(key => $$"""{"grain":"page/{{key}}","name":"copy","value":{} }"""));
        await silo.SucceedAsync("import", file);

        var moving = silo.SucceedAsync("move", "states/default", "--shards", "2", "--replicas", "1", "--yes");
        while (await Task.WhenAny(moving, Task.Delay(50)) != moving)
        {
            // A listing is refused while the writes are held.
            Assert.True(await Record.ExceptionAsync(AssertListedAsync) is null or ReplicationConfigurationException);
        }

        await moving;
        await AssertListedAsync();
        await silo.FailAsync(1, $"exist already: {Count}", "import", await silo.ExportAsync(""));

        async Task AssertListedAsync() => Assert.Equal(
            Enumerable.Repeat("states/default", Count),
            await silo.Get<IStateListing>().ListAsync(GrainType.Create("page")).Select(state => state.Provider).ToListAsync());
    }
}
