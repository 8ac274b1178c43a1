/// <summary>The grain of README.md.</summary>
internal sealed class ReadmeChecks : Checks
{
    public async Task A_reservation_needs_enough_stock_and_a_count_that_is_not_negative()
    {
        var apples = Grains.GetGrain<IStockGrain>("apples");
        Assert.Equal(10, await apples.Add(10));

        Assert.True(await apples.Reserve(3));
        Assert.False(await apples.Reserve(8));
        await Assert.ThrowsAsync<OperationRejectedException>(async () => await apples.Reserve(-1));

        Assert.Equal(7, await apples.Available());
    }
}
