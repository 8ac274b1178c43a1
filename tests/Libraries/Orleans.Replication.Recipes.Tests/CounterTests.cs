namespace Orleans.Replication.Recipes.Tests;

public sealed class CounterTests(StrictSilos silos)
{
    [Fact]
    public async Task Each_addition_is_counted_once_and_returns_a_unique_value()
    {
        var counters = silos.OnEach<ICounterGrain>("additions");
        var values = await Task.WhenAll(counters.SelectMany(counter => Enumerable.Range(0, 50).Select(_ => counter.Add().AsTask())));
        Assert.Equal(Enumerable.Range(1, 150).Select(i => (long)i), values.Order());
        foreach (var counter in counters)
            Assert.Equal(150, await counter.Get());
    }

    [Fact]
    public async Task Resets_during_additions_return_every_addition_exactly_once()
    {
        var counters = silos.OnEach<ICounterGrain>("resets");
        var adding = Task.WhenAll(counters.Select(async counter =>
        {
            for (var i = 0; i < 40; i++)
                await counter.Add(2);
        }));
        var taken = 0L;
        while (!adding.IsCompleted)
            taken += await counters[0].Reset();
        await adding;
        Assert.Equal(240, taken + await counters[1].Reset());
        Assert.Equal(0, await counters[2].Get());
    }

    [Fact]
    public async Task An_addition_that_overflows_is_refused()
    {
        var counter = silos.OnEach<ICounterGrain>("overflow")[0];
        await counter.Add(long.MaxValue);
        await Assert.ThrowsAsync<OperationRejectedException>(async () => await counter.Add(1));
        Assert.Equal(long.MaxValue, await counter.Get());
    }
}
