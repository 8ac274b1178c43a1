using Orleans.Replication.Testing;
using Orleans.TestingHost;
using Xunit;

public sealed class StockTests
{
    [Fact]
    public async Task A_reservation_needs_enough_stock()
    {
        // A unit test: the state is in memory, and there is no silo.
        var apples = new StockGrain(new InMemoryReplicatedState<Stock>());
        await apples.Add(10);

        Assert.True(await apples.Reserve(3));
        Assert.False(await apples.Reserve(8));
        Assert.Equal(7, await apples.Available());
    }

    [Fact]
    public async Task The_stock_survives_the_loss_of_the_leader()
    {
        await using var cluster = await TestSilos.StartAsync();
        var apples = cluster.Client.GetGrain<IStockGrain>("apples");
        await apples.Add(10);

        await cluster.GetReplicas().KillLeaderAsync(cancellationToken: TestContext.Current.CancellationToken);

        Assert.True(await apples.Reserve(3));
        Assert.Equal(7, await apples.Available());
    }
}
