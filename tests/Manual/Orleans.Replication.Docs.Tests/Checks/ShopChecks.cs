using Orleans.Replication.Raft;
using Orleans.Replication.Recipes;

/// <summary>The examples of getting-started.md, replicated-grains.md, recipes.md and operations.md.</summary>
internal sealed class ShopChecks : Checks
{
    private IWarehouseGrain Warehouse => Grains.GetGrain<IWarehouseGrain>("main");

    public async Task A_move_of_more_than_the_stock_changes_nothing()
    {
        var (a, b) = (await StockAsync("a", 1), await StockAsync("b", 1));

        var moved = await Warehouse.Move("a", "b", 100);

        Assert.Equal((false, 1, 1), (moved, await a.Available(), await b.Available()));
    }

    public async Task A_move_changes_both_states_at_one_version()
    {
        var (c, d) = (await StockAsync("c", 5), await StockAsync("d", 1));

        var moved = await Warehouse.Move("c", "d", 5);

        Assert.Equal((true, 0, 6), (moved, await c.Available(), await d.Available()));
        Assert.Equal(StateOf("c").Version, StateOf("d").Version);
    }

    public async Task A_move_to_an_unknown_item_or_of_a_negative_count_changes_nothing()
    {
        var (e, f) = (await StockAsync("e", 5), await StockAsync("f", 5));

        Assert.False(await Warehouse.Move("e", "unknown", 1));
        Assert.False(await Warehouse.Move("e", "f", -100));

        Assert.Equal((5, 5, 0), (await e.Available(), await f.Available(), await Item("unknown").Available()));
    }

    public async Task A_result_does_not_cancel_a_transaction()
    {
        var (g, h) = (await StockAsync("g", 1), await StockAsync("h", 1));

        var result = await Group.TransactAsync(new GroupTransaction()
            .Apply(StateOf("g").Reference, s => s.Reserve(100), out var reserved)
            .Apply(StateOf("h").Reference, s => s.Add(100)));

        Assert.Equal((true, false, 1, 101), (result.Committed, result.ResultOf(reserved), await g.Available(), await h.Available()));
    }

    public async Task Negative_counts_and_an_overflow_are_refused()
    {
        var item = await StockAsync("plums", 1);

        await Assert.ThrowsAsync<OperationRejectedException>(async () => await item.Reserve(-1));
        await Assert.ThrowsAsync<OperationRejectedException>(async () => await item.Add(-2));
        await Assert.ThrowsAsync<OperationRejectedException>(async () => await item.Add(int.MaxValue));

        Assert.Equal(1, await item.Available());
    }

    public async Task The_shelf_is_counted_again_if_the_stock_has_changed_meanwhile()
    {
        var (item, counts) = (await StockAsync("pears", 10), 0);

        await Stocktaking.Correct(StateOf("pears"), async () => ++counts == 1 && await item.Reserve(1) ? 8 : 7);

        Assert.Equal((2, 7), (counts, await item.Available()));
    }

    public async Task A_form_with_an_old_version_is_not_saved()
    {
        var item = await StockAsync("limes", 1);
        var shown = (await StateOf("limes").ReadVersionedAsync()).Version;

        Assert.True(await StockForm.TrySave(StateOf("limes"), new() { Available = 2 }, shown));
        Assert.False(await StockForm.TrySave(StateOf("limes"), new() { Available = 3 }, shown));

        Assert.Equal(2, await item.Available());
    }

    public async Task A_room_is_deleted_when_its_last_guest_leaves()
    {
        var room = Group.GetState(new StateReference<Room>(GrainId.Create("room", "lobby"), "room"));
        await room.ApplyAsync(s => s.Join("ann"));
        Assert.NotEqual(0, (await room.ReadVersionedAsync()).Version);

        Assert.True(await room.ApplyAsync(s => s.Leave("ann")));

        Assert.Equal(0, (await room.ReadVersionedAsync()).Version);
    }

    public async Task An_item_is_offered_once()
    {
        var list = Group.GetState(new StateReference<PriceList>(GrainId.Create("prices", "main"), "prices"));

        Assert.True(await list.ApplyAsync(s => s.Offer("apples", 3)));
        Assert.False(await list.ApplyAsync(s => s.Offer("apples", 4)));

        Assert.Equal(3, list.Value.Prices["apples"]);
    }

    public async Task An_operation_as_a_class_discards_the_stock()
    {
        var item = await StockAsync("cherries", 4);

        Assert.Equal((4, 0), (await StateOf("cherries").ApplyAsync(new Discard()), await item.Available()));
    }

    public async Task The_watcher_logs_earlier_and_later_changes_in_order()
    {
        var apples = await StockAsync("apples", 2);
        var first = StateOf("apples").Version;
        using var watcher = ActivatorUtilities.CreateInstance<StockWatcher>(Services);
        await watcher.StartAsync(CancellationToken.None);

        await apples.Reserve(2); // The requests of getting-started.md begin without apples.

        Assert.Equal($"2 apples since version {first}", await LoggedAsync("apples since"));
        Assert.Equal($"0 apples since version {StateOf("apples").Version}", await LoggedAsync("apples since"));
        Assert.Equal(2, (await StateOf("apples").ReadAtAsync(first)).Value.Available);
        await watcher.StopAsync(CancellationToken.None);
    }

    public async Task The_nightly_job_runs_only_with_the_lock_and_releases_it()
    {
        var jobs = Grains.GetGrain<ILockGrain>("nightly-jobs");
        var progress = Grains.GetGrain<IFencedRegisterGrain<string>>("nightly-jobs");
        var other = (await jobs.TryAcquire("another process", TimeSpan.FromHours(1)))!;

        await RunNightlyJobAsync();
        Assert.Null((await progress.Get()).Value);

        await jobs.Release(other.Owner, other.Token);
        await RunNightlyJobAsync();
        Assert.False((await progress.Write(other.Token, "late")).Accepted);
        Assert.Equal("done", (await progress.Get()).Value);
        Assert.NotNull(await jobs.TryAcquire("another process", TimeSpan.FromHours(1)));
    }

    public async Task A_backup_from_code_has_the_last_write()
    {
        await StockAsync("figs", 1);

        await ActivatorUtilities.CreateInstance<Backups>(Services).WriteAsync("shop.backup");

        Assert.InRange((await RaftBackup.ReadInfoAsync("shop.backup")).Commands, StateOf("figs").Version, long.MaxValue);
    }

    private IStockGrain Item(string name) => Grains.GetGrain<IStockGrain>(name);

    private IReplicatedState<Stock> StateOf(string name) => Group.GetState(new StateReference<Stock>(Item(name).GetGrainId(), "stock"));

    private async Task<IStockGrain> StockAsync(string name, int count)
    {
        Assert.Equal(count, await Item(name).Add(count));
        return Item(name);
    }

    private async Task RunNightlyJobAsync()
    {
        using var job = new NightlyJob(Grains);
        await job.StartAsync(CancellationToken.None);
        await job.ExecuteTask!;
    }
}
