using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Recipes.Tests;

/// <summary>
/// Recipes without content have no record. The simulator has the tokens across moves, imports and restores.
/// </summary>
public sealed class EmptyRecipeTests(StrictSilos silos)
{
    private static readonly TimeSpan Long = TimeSpan.FromHours(1);

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    private IReplicationGroup Group => silos[0].Services.GetRequiredService<IReplicationGroup>();

    [Fact]
    public async Task Recipes_that_are_empty_again_leave_no_record()
    {
        const string Key = "emptied";
        var (gate, election, semaphore) = (One<ILockGrain>(Key), One<IElectionGrain>(Key), One<ISemaphoreGrain>(Key));
        var (counter, map, scheduler) = (One<ICounterGrain>(Key), One<IMapGrain<int>>(Key), One<ISchedulerGrain>(Key));
        await semaphore.SetPermits(1);
        var (grant, permit) = ((await gate.TryAcquire("a", Long))!, (await semaphore.TryAcquire("a", Long))!);
        var term = (await election.Campaign("a", Long)).Term;
        _ = (await counter.Add(), await map.TryAdd("a", 1), await scheduler.Schedule("a", ""),
            await scheduler.Claim("a", Long));
        Assert.Equal(8, await CountEntriesAsync(Key));

        _ = (await gate.Release("a", grant.Token), await semaphore.Release("a", permit.Token),
            await election.Resign("a", term));
        _ = (await counter.Reset(), await map.Remove("a"), await scheduler.Remove("a"));
        Assert.Equal((1, 1), (await CountEntriesAsync(Key), (await semaphore.Get()).Permits));
        await semaphore.SetPermits(0);
        _ = (await map.Remove("a"), await scheduler.Claim("a", Long), await counter.Reset());

        Assert.Equal(0, await CountEntriesAsync(Key));
    }

    [Fact]
    public async Task A_map_that_all_silos_fill_and_empty_loses_no_value()
    {
        await Task.WhenAll(silos.OnEach<IMapGrain<int>>("flips").Select(async (map, silo) =>
        {
            for (var i = 0; i < 20; i++)
            {
                Assert.True(await map.TryAdd($"{silo}", i));
                Assert.Equal(new(true, i), await map.Get($"{silo}"));
                Assert.Equal(new(true, i), await map.Remove($"{silo}"));
                Assert.False((await map.Get($"{silo}")).Exists);
            }
        }));

        Assert.Equal(0, await CountEntriesAsync("flips"));
    }

    [Fact]
    public async Task Items_that_an_import_has_left_without_their_mark_are_read_and_kept()
    {
        var map = One<IMapGrain<int>>("unmarked");
        await map.Set("a", 1);
        await Group.GetState(new StateReference<MapState<int>>(map.GetGrainId(), "map")).ClearAsync();

        Assert.Equal(new(true, 1), await map.Get("a"));
        await map.Set("b", 2);
        Assert.Equal(["a", "b"], (await map.GetAll()).Keys);
    }

    [Fact]
    public async Task An_empty_whole_state_that_is_loaded_over_the_mark_replaces_the_items()
    {
        var map = One<IMapGrain<int>>("replaced");
        await map.Set("a", 1);
        await Group.GetState(new StateReference<MapState<int>>(map.GetGrainId(), "map")).WriteAsync(new());

        Assert.True(await map.TryAdd("a", 2));
        Assert.Equal(new(true, 2), await map.Get("a"));
    }

    [Fact]
    public async Task An_observer_of_a_deleted_election_gets_no_former_leader()
    {
        var election = One<IElectionGrain>("resigned");
        await election.Resign("former", (await election.Campaign("former", Long)).Term);
        await using var observer = election.Observe(Cancelled).GetAsyncEnumerator(Cancelled);
        Assert.True(await observer.MoveNextAsync() && observer.Current.Leader is null);

        var next = await election.Campaign("next", Long);

        Assert.True(await observer.MoveNextAsync());
        Assert.Equal(next, observer.Current);
    }

    private T One<T>(string key)
        where T : IGrainWithStringKey => silos[0].Grains.GetGrain<T>(key);

    private ValueTask<int> CountEntriesAsync(string key) => silos[0].Services.GetRequiredService<IStateListing>()
        .ListAsync(new StateFilter { KeyPrefix = key }, Cancelled).CountAsync(Cancelled);
}
