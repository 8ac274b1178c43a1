using Orleans.Storage;

namespace Behaviours.Areas;

/// <summary>Indexes that are not unique, and batched operations, with writes that are refused.</summary>
public static class IndexedStates
{
    private static readonly StateIndex<Basket, string> ByItem = new("trigger.item", "cart", "basket", basket => basket.Items);

    private static readonly StateIndex<Hall, string> ByLastGuest = new("guest", Builds.GrainType, "state", hall =>
        hall.Guests is [.., "nobody"] ? throw new InvalidOperationException("A guest needs a name.") : hall.Guests.LastOrDefault());

    [Behaviour]
    public static async Task SharedKeys(Facts facts, Tool tool)
    {
        await using var cluster = await Cluster.StartAsync(silo => silo.AddStateIndex(ByItem));
        await cluster.Grain<ICartGrain>("1").Add("tea");
        await cluster.Grain<ICartGrain>("2").Add("tea");
        await WaitUntilReadyAsync(cluster, ByItem);
        var tooLong = new GrainState<Basket>(new() { Items = { new('a', 600) } });
        await facts.Try(
            "a key that is too long", () => cluster.Get<IGrainStorage>().WriteStateAsync("basket", GrainId.Create("cart", "3"), tooLong));

        await File.WriteAllTextAsync(
            Path.Combine(cluster.Folder, "in.jsonl"), """{"grain":"cart/4","name":"basket","value":{"Items":["tea"]}}""");
        facts.Note("the exit code of an import", (await tool.RunAsync(cluster, "import in.jsonl")).Code);
        var line = await tool.OutputAsync(cluster, "state get cart/1 basket");
        await File.WriteAllTextAsync(
            Path.Combine(cluster.Folder, "edited.json"), line.Replace("\"tea\"", "\"milk\",\"tea\"", StringComparison.Ordinal));
        facts.Note("the exit code of a put", (await tool.RunAsync(cluster, "state put edited.json")).Code);
        facts.Note("found", await cluster.Get<IStateIndexes>().FindAsync(ByItem, "tea").Select(hit => $"{hit.Grain}").ToListAsync());
    }

    /// <summary>Calls that are not awaited keep their order, also around those that fail.</summary>
    [Behaviour]
    public static async Task RefusalsInBatch(Facts facts)
    {
        await using var cluster = await Cluster.StartAsync(silo => silo.UseBuild(typeof(HallKeeper)).AddStateIndex(ByLastGuest));
        var hall = cluster.Group.GetState(new StateReference<Hall>(GrainId.Create(Builds.GrainType, "1"), "state"));
        await hall.WriteAsync(new());
        await WaitUntilReadyAsync(cluster, ByLastGuest);
        string[] guests = ["ann", "bob", "", "cat", "dan", "", "eve", "fay"];
        var calls = guests.Select(guest => hall.ApplyAsync(new Enter(guest)).AsTask()).ToList();
        foreach (var (i, call) in calls.Index())
            await facts.Try($"call {i}", () => call);
        await facts.Try("a guest whom the index refuses", () => hall.ApplyAsync(new Enter("nobody")).AsTask());
        facts.Note("the guests", (await hall.ReadAsync()).Guests);
    }

    private static Task WaitUntilReadyAsync<TState>(Cluster cluster, StateIndex<TState, string> index) =>
        Wait.For("the index is ready", async () =>
        {
            try
            {
                await cluster.Get<IStateIndexes>().FindAsync(index, "any").ToListAsync();
                return true;
            }
            catch (ReplicationException)
            {
                return false;
            }
        });

    [GenerateSerializer, BatchedOperations]
    public sealed class Hall
    {
        [Id(0)] public List<string> Guests { get; set; } = [];
    }

    [GenerateSerializer]
    public sealed record Enter(string Guest) : IReplicatedOperation<Hall, int>
    {
        public OperationResult<Hall, int> Apply(Hall state, in OperationContext context)
        {
            state.Guests.Add(Guest);
            ArgumentException.ThrowIfNullOrEmpty(Guest);
            return (state, state.Guests.Count);
        }
    }

    [GrainType(Builds.GrainType)]
    private sealed class HallKeeper([ReplicatedState("state")] IReplicatedState<Hall> state) : Grain
    {
        public IReplicatedState<Hall> State => state;
    }
}
