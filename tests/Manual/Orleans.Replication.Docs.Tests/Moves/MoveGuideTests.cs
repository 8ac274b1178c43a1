namespace Orleans.Replication.Docs.Tests.Moves;

/// <summary>Moves an application in and out with the code and the steps of the guides, and compares through grain calls.</summary>
public sealed class MoveGuideTests
{
    public static MatrixTheoryData<Server, bool> Stores => new(Enum.GetValues<Server>(), [false, true]);

    [Theory]
    [Trait("Takes", "long")]
    [InlineData(Server.Redis)]
    [InlineData(Server.PostgreSql)]
    [InlineData(Server.MariaDb)]
    public Task An_application_moves_in_and_out(Server server) => MoveAsync(server, hasOldKeys: false, siloCount: 1, batches: 6);

    [Theory]
    [Trait("Takes", "longest")]
    [MemberData(nameof(Stores))]
    public Task So_it_does_on_three_silos_with_each_key_format(Server server, bool hasOldKeys) =>
        MoveAsync(server, hasOldKeys, siloCount: 3, batches: 10);

    /// <remarks>A call can put a row into its place. So some batches get their first call only after a store is gone.</remarks>
    private static async Task MoveAsync(Server server, bool hasOldKeys, int siloCount, int batches)
    {
        await using var store = new OtherStore(server, hasOldKeys);
        await store.StartAsync();
        await using var old = new ShopSilos(store);
        await old.StartAsync(store.WithoutRaft);
        var shop = new Shop(old.Grains, store, batches);
        await shop.WriteAsync(old.Grains, ..);
        await shop.WriteAsync(old.Grains, ..1, clears: true);
        await Shop.DeliverAsync(old.Grains, batch: 4);
        await Shop.One<TickingItem>(old.Grains).Write(1);

        await using (var silos = new ShopSilos(store, siloCount))
        {
            var rehearsals = await silos.RehearseAsync(store.MovingIn);
            Assert.Equal(3, rehearsals.Count);
            Assert.All(rehearsals, found => Assert.True(found is { Unplaced: [], RowsByClass.Count: > 0 }, found.ToString()));

            await old.StopAsync();
            await silos.StartAsync(store.MovingIn);
            await shop.CompareAsync(silos.Grains, ..2);
            await shop.WriteAsync(silos.Grains, 1..2);
            await shop.WriteAsync(silos.Grains, 2..3, clears: true);
            await Shop.One<DurableItem>(silos.Grains).Write(7);
            await Shop.AwaitTickAsync(silos.Grains);
            await silos.AwaitMovesAsync();
            Assert.Equal(0, await silos.RunStoresAsync("--check"));

            await silos.RestartOneAtATimeAsync(store.MovedIn);
            await store.DisposeAsync();
            await shop.CompareAsync(silos.Grains, ..^1);
            await Shop.DeliverAsync(silos.Grains, batch: 4);
            await Shop.AwaitTickAsync(silos.Grains);

            await store.StartAsync();
            await MoveOutAsync(shop, silos, store);
        }

        await old.StartAsync(store.WithoutRaft);
        await shop.CompareAsync(old.Grains, ..);
        await shop.WriteAsync(old.Grains, ..4);
        await Shop.DeliverAsync(old.Grains, batch: 4);
        await Shop.AwaitTickAsync(old.Grains);
    }

    private static async Task MoveOutAsync(Shop shop, ShopSilos silos, OtherStore target)
    {
        await silos.RestartOneAtATimeAsync(target.MovingOut);
        await shop.WriteAsync(silos.Grains, ..1);
        foreach (var move in await silos.AwaitMovesAsync(move => move is { Phase: StoreMovePhase.NeedsAttention, Problems: > 0 }))
        {
            Assert.Equal("move-out/storage/Default", move.Name);
            Assert.Contains(move.Examples, example => example.Contains("Call that grain once", StringComparison.Ordinal));
            await shop.CompareAsync(silos.Grains, ^1..);
            Assert.Equal(0, await silos.RunStoresAsync("compare", move.Name));
        }

        await silos.AwaitMovesAsync();
        Assert.Equal(0, await silos.RunStoresAsync("--check"));
        await shop.WriteAsync(silos.Grains, 1..2);
        await shop.WriteAsync(silos.Grains, 3..4, clears: true);

        // No move copies a durable grain, and the summary must say so.
        Assert.Equal(7, await Shop.One<DurableItem>(silos.Grains).Read());
        Assert.Contains(
            await silos.Moves.GetStatusAsync(TestContext.Current.CancellationToken),
            move => move.Summary.Contains("No move copies the data of durable-journals", StringComparison.Ordinal));
    }
}
