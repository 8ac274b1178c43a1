/// <summary>The grains of README.md.</summary>
internal sealed class ReadmeChecks : Checks
{
    public async Task A_cart_keeps_its_items()
    {
        var cart = Grains.GetGrain<ICartGrain>("ann");

        Assert.Equal(1, await cart.Add("apples"));

        Assert.Equal(["apples"], await cart.Items());
    }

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
