namespace Orleans.Replication.Releases.Tests.Data;

[Trait("Takes", "long")]
public sealed class StoresCommandTests
{
    [Fact]
    public async Task A_grain_finds_the_imported_row_of_a_former_store()
    {
        await using var silo = new DataSilo(shards: 0);
        await silo.StartAsync();
        await silo.FailAsync(1, "no move", "stores", "--check");

        // A hash, the flag for a payload, no expected version, and the payload.
        var row = Convert.ToBase64String([.. "12345678"u8, 2, .. new byte[8], .. """{"Text":"old"}"""u8]);
        await silo.FailAsync(2, "Line 1", "import", silo.Save(Line("other")));
        await silo.SucceedAsync("import", silo.Save(Line("adonet")));

        Assert.StartsWith("old|", await silo.Grains.GetGrain<IPageGrain>("anna").Read(), StringComparison.Ordinal);
        Assert.Contains("move-in/storage/plain: The old store is no longer used.", await silo.SucceedAsync("stores", "--check"),
            StringComparison.Ordinal);
        Assert.Contains("\"phase\": \"complete\"", await silo.SucceedAsync("stores", "--json"), StringComparison.Ordinal);
        Assert.Single(await silo.LinesAsync("4:text"));
        await silo.FailAsync(2, "No silo runs a move", "stores", "accept", "move-in/storage/plain");

        string Line(string format) => $$"""{"provider":"storage/plain","grain":"sys.moved-row/4:text/anna","name":"{{format}}","base64":"{{row}}"}""";
    }
}
