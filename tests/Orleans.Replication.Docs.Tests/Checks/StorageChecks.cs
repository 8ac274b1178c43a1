using Orleans.Storage;

/// <summary>The examples of storage.md, shards.md and coming-from-redis.md.</summary>
internal sealed class StorageChecks : Checks
{
    public async Task The_grain_on_a_shard_set_keeps_its_state_in_the_set()
    {
        var pears = Grains.GetGrain<IStockGrain>("pears");

        Assert.Equal((10, true, 7), (await pears.Add(10), await pears.Reserve(3), await pears.Available()));

        var orders = Services.GetRequiredKeyedService<IReplicationGroup>("orders");
        Assert.Equal(7, (await orders.GetState(new StateReference<Stock>(pears.GetGrainId(), "stock", "orders")).ReadAsync()).Available);
    }

    public async Task The_alarm_grain_reports_an_item_that_is_sold_out()
    {
        // Streams need a group, and the grain of this example is in a shard set.
        var apples = Group.GetState(new StateReference<Stock>(GrainId.Create("stock", "apples"), "stock"));

        await apples.ApplyAsync(new Add(2));
        await apples.ApplyAsync(new Reserve(2));

        Assert.Equal("apples is sold out", await LoggedAsync("sold out"));
    }

    public async Task A_cart_is_copied_from_the_old_storage_at_its_activation()
    {
        var cart = Grains.GetGrain<ICartGrain>("anna");
        await Storage("old").WriteStateAsync("cart", cart.GetGrainId(), new GrainState<Cart>(new() { Items = ["tea", "rice"] }));

        Assert.Equal(2, await cart.Count());

        var copy = new GrainState<Cart>(new());
        await Storage("Default").ReadStateAsync("cart", cart.GetGrainId(), copy);
        Assert.Equal(["tea", "rice"], copy.State!.Items);
    }

    private IGrainStorage Storage(string name) => Services.GetRequiredKeyedService<IGrainStorage>(name);
}
