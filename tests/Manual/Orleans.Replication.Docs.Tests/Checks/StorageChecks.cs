/// <summary>The examples of storage.md and shards.md.</summary>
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

        await apples.ApplyAsync(s => s.Add(2));
        await apples.ApplyAsync(s => s.Reserve(2));

        Assert.Equal("apples is sold out", await LoggedAsync("sold out"));
    }
}
