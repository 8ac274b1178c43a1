using Orleans.Runtime;

namespace Orleans.Replication.Cli.Tests.Sql;

public interface IScrollGrain : IGrainWithStringKey
{
    Task Repeat(int times);
}

/// <summary>The binary serializer stores a shared text once, so a small state gives a large row.</summary>
public sealed class ScrollGrain([PersistentState("texts", "binary")] IPersistentState<List<string>> texts) : Grain, IScrollGrain
{
    public Task Repeat(int times)
    {
        texts.State = [.. Enumerable.Repeat(new string('x', 100_000), times)];
        return texts.WriteStateAsync();
    }
}

[Trait("Takes", "long")]
public sealed class LargeRowTests(SqlSilos silos) : IClassFixture<SqlSilos>
{
    [Fact]
    public async Task A_row_below_the_limit_can_be_queried()
    {
        await silos.Grains(0).GetGrain<IScrollGrain>("below").Repeat(2000);

        Assert.Equal("2000", await silos.QueryAsync("SELECT len(Value) FROM scroll", "--prefix", "below"));
    }

    [Fact]
    public async Task A_row_of_shared_texts_is_refused_at_the_limit()
    {
        await silos.Grains(0).GetGrain<IScrollGrain>("beyond").Repeat(100_000);

        var result = await silos.SqlAsync("SELECT count(*) FROM scroll", "--prefix", "beyond");

        Assert.Contains("grain scroll/beyond cannot become a row. Its row has more than", result.Error, StringComparison.Ordinal);
    }
}
