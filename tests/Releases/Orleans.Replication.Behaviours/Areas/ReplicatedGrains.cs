namespace Behaviours.Areas;

/// <summary>Grains with an activation on each silo.</summary>
public static class ReplicatedGrains
{
    [Behaviour]
    public static async Task EachSiloServes(Facts facts, Cluster cluster)
    {
        var grains = OnEachSilo<IStockGrain>(facts, cluster);
        facts.Note("activations", (await Task.WhenAll(grains.Select(grain => grain.Activation()))).Distinct().Count());
        await Task.WhenAll(grains.SelectMany(grain => Enumerable.Range(0, 5).Select(_ => grain.Change(1))));
        facts.Note("after 15 operations", await Task.WhenAll(grains.Select(grain => grain.Count())));

        var remote = cluster.Client.GetRequiredService<IGrainFactory>().GetGrain<IStockGrain>(facts.Name);
        await facts.Try("a refusal, on a client", () => remote.Change(-16));
        var reference = new StateReference<Stock>(remote.GetGrainId(), "stock");
        facts.Note("through a reference", await cluster.Group.GetState(reference).ReadAsync());
        var undeclared = cluster.Group.GetState(reference with { StateName = "undeclared" });
        facts.Note("a name that the class does not declare",
            (await undeclared.ApplyAsync(new Change(2)), await remote.Count()));
    }

    /// <summary>A program in which the last write is meant to win, such as one that stores when a user was last seen.</summary>
    [Behaviour]
    public static async Task WritesWithoutCondition(Facts facts, Cluster cluster)
    {
        var grains = OnEachSilo<IStockGrain>(facts, cluster);
        await Task.WhenAll(grains.SelectMany(grain => Enumerable.Range(0, 10).Select(_ => grain.WriteValue("any"))));
        foreach (var (silo, grain) in grains.Index())
            await grain.WriteValue($"silo {silo}");
        facts.Note("the last write", await grains[0].Seen());
        facts.Note("Value and a read after an edit that is not written", await grains[0].EditValue("edited"));
    }

    [Behaviour]
    public static async Task BesidePersistentState(Facts facts, Cluster cluster)
    {
        var grains = OnEachSilo<IReloadingGrain>(facts, cluster);
        List<int> counts = [];
        foreach (var grain in grains.Concat(grains))
            counts.Add(await grain.Increment());
        facts.Note("a grain that reads before each write", counts);
    }

    private static T[] OnEachSilo<T>(Facts facts, Cluster cluster) where T : IGrainWithStringKey =>
        [.. Enumerable.Range(0, cluster.Silos.Count).Select(silo => cluster.Grain<T>(facts.Name, silo))];
}

public interface IStockGrain : IGrainWithStringKey
{
    Task<Guid> Activation();

    Task<int> Change(int by);

    Task<int> Count();

    Task WriteValue(string item);

    Task<(string Value, string Read)> EditValue(string item);

    Task<string> Seen();
}

[Replicated, GrainType("stock")]
public sealed class StockGrain(
    [ReplicatedState("stock")] IReplicatedState<Stock> stock,
    [ReplicatedState("seen")] IReplicatedState<Basket> seen) : Grain, IStockGrain
{
    private readonly Guid _activation = Guid.NewGuid();

    public Task<Guid> Activation() => Task.FromResult(_activation);

    public async Task<int> Change(int by) => await stock.ApplyAsync(new Change(by));

    public async Task<int> Count() => await stock.ReadAsync(state => state.Count);

    public async Task WriteValue(string item)
    {
        var value = seen.Value;
        value.Items = [item];
        await seen.WriteAsync(value);
    }

    public async Task<(string Value, string Read)> EditValue(string item)
    {
        seen.Value.Items = [item];
        return (seen.Value.Items[0], await Seen());
    }

    public async Task<string> Seen() => (await seen.ReadAsync()).Items[0];
}

public interface IReloadingGrain : IGrainWithStringKey
{
    Task<int> Increment();
}

[Replicated]
public sealed class ReloadingGrain([PersistentState("count")] IPersistentState<int> count) : Grain, IReloadingGrain
{
    public async Task<int> Increment()
    {
        await count.ReadStateAsync();
        count.State++;
        await count.WriteStateAsync();
        return count.State;
    }
}
