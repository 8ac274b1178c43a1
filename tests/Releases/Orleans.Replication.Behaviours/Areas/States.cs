namespace Behaviours.Areas;

/// <summary>Replicated states with their operations, transactions and watches.</summary>
public static class States
{
    [Behaviour]
    public static async Task Versions(Facts facts, IReplicationGroup group)
    {
        var state = group.State<Stock>(facts);
        facts.Note("before a write", await state.ReadVersionedAsync());
        var first = await state.WriteAsync(new Stock(1), expectedVersion: 0);
        var second = await state.WriteAsync(new Stock(2));
        facts.Note("versions rise", first > 0 && second > first);
        await facts.Try("a write with an old version", () => state.WriteAsync(new Stock(3), first).AsTask());
        await facts.Try("a clear with an old version", () => state.ClearAsync(first).AsTask());
        foreach (var consistency in Enum.GetValues<ReadConsistency>())
            facts.Note($"a {consistency} read", await state.ReadAsync(consistency));
        facts.Note("the earlier version", (await state.ReadAtAsync(first)).Value);
        facts.Note("two clears", (await state.ClearAsync(second), await state.ClearAsync()));
        facts.Note("after a clear", await state.ReadVersionedAsync());
        facts.Note("versions rise after a clear", await state.WriteAsync(new Stock(4), expectedVersion: 0) > second);
    }

    [Behaviour]
    public static async Task Operations(Facts facts, IReplicationGroup group)
    {
        var state = group.State<Stock>(facts);
        var results = await Task.WhenAll(Enumerable.Range(0, 8).Select(_ => state.ApplyAsync(new Change(1)).AsTask()));
        facts.Note("concurrent results", results.Order());
        var before = await state.ReadVersionedAsync();
        await facts.Try("an operation that throws", () => state.ApplyAsync(new Change(-9)).AsTask());
        await facts.Try("an operation with a bug", () => state.ApplyAsync(new Divide(0)).AsTask());
        facts.Note("an operation that changes nothing", await state.ApplyAsync(new Change(0)));
        facts.Note("these have written", (await state.ReadVersionedAsync()).Version != before.Version);
        await facts.Try("no operation", () => state.ApplyAsync<int>(null!).AsTask());
        facts.Note("the context has the grain", await state.ApplyAsync(new WhoseState()) == facts.Grain);
        try
        {
            await state.ApplyAsync(new Change(-9));
        }
        catch (OperationRejectedException rejection)
        {
            facts.Note("the message", rejection.Message);
            facts.Note("caused by a base type, by another type",
                (rejection.IsCausedBy<SystemException>(), rejection.IsCausedBy<IOException>()));
        }
    }

    [Behaviour]
    public static async Task DefaultValues(Facts facts, IReplicationGroup group)
    {
        var (number, text) = (group.State<int>(facts, "number"), group.State<string?>(facts, "text"));
        await number.WriteAsync(7);
        await facts.Try("a number that becomes 0", async () => (await number.ApplyAsync(new ResetNumber()), await number.ReadAsync()));
        await text.WriteAsync("seven");
        await facts.Try("a nullable state that becomes null",
            async () => (await text.ApplyAsync(new ResetText()), await text.ReadAsync()));
        await facts.Try("a state that is not nullable and becomes null",
            () => group.State<Stock>(facts).ApplyAsync(new ResetStock()).AsTask());
        facts.Note("a new state with an initializer", await group.State<Basket>(facts, "basket").ReadAsync());
        facts.Note("a new state with an optional parameter", await group.State<Quota>(facts, "quota").ReadAsync());
        await group.State<Quota>(facts, "used").WriteAsync(new Quota(0));
        facts.Note("a stored 0 for an optional parameter", await group.State<Quota>(facts, "used").ReadAsync());
    }

    [Behaviour]
    public static async Task Sharing(Facts facts, IReplicationGroup group)
    {
        await NoteAsync("an immutable record", new Stock(1));
        await NoteAsync("an immutable record with a read-only list", new Shelf(new List<int> { 1 }));
        await NoteAsync("an immutable record with an array", new Row([1]));
        await NoteAsync("an immutable record with an array that is marked immutable", new MarkedRow([1]));
        await NoteAsync("a mutable class", new Basket());

        var basket = group.State<Basket>(facts);
        await basket.WriteAsync(new Basket());
        (await basket.ReadAsync()).Items.Add("not written");
        facts.Note("a read after a caller's edit", await basket.ReadAsync());

        async Task NoteAsync<T>(string what, T value)
        {
            var state = group.State<T>(facts, what);
            await state.WriteAsync(value);
            facts.Note($"reads share {what}", ReferenceEquals(await state.ReadAsync(), await state.ReadAsync()));
        }
    }

    [Behaviour]
    public static async Task Transactions(Facts facts, IReplicationGroup group)
    {
        var (from, to) = (group.State<Stock>(facts, "from"), group.State<Stock>(facts, "to"));
        var version = await from.WriteAsync(new Stock(10));

        var refused = await group.TransactAsync(Move(1).Require(from.Reference, version + 1).RequireExists(to.Reference));
        facts.Note("failed conditions", (refused.Committed, refused.Conflicts.Select(conflict => conflict.StateName)));
        await facts.Try("a step that throws", () => group.TransactAsync(Move(11)).AsTask());
        await facts.Try("no steps", () => group.TransactAsync(new GroupTransaction()).AsTask());
        facts.Note("after these", (await from.ReadAsync(), await to.ReadAsync()));

        var result = await group.TransactAsync(Move(3).Apply(from.Reference, new Change(-1), out var step));
        facts.Note("a commit", (result.Committed, result.ResultOf(step), await from.ReadAsync(), await to.ReadAsync()));
        facts.Note("the states have its version", (await to.ReadVersionedAsync()).Version == result.Version);
        await group.TransactAsync(new GroupTransaction().Clear(from.Reference).Write(to.Reference, new Stock(9)));
        facts.Note("a clear and a write", ((await from.ReadVersionedAsync()).Exists, await to.ReadAsync()));

        var requests = group.GetDictionary(new DictionaryReference<string, bool>(facts.Grain, "requests"));
        facts.Note("a request that is sent twice", (await OnceAsync(), await OnceAsync(), await to.ReadAsync()));

        GroupTransaction Move(int count) =>
            new GroupTransaction().Apply(to.Reference, new Change(count)).Apply(from.Reference, new Change(-count));

        async Task<bool> OnceAsync() => (await group.TransactAsync(new GroupTransaction()
            .Require(requests.Reference, "id", 0).Set(requests.Reference, "id", true, TimeSpan.FromDays(1))
            .Apply(to.Reference, new Change(1)))).Committed;
    }

    [Behaviour]
    public static async Task Watches(Facts facts, IReplicationGroup group)
    {
        var state = group.State<Stock>(facts);
        var start = await state.WriteAsync(new Stock(1));
        await state.ApplyAsync(new Change(1));
        await state.ApplyAsync(new Change(0));
        await state.ClearAsync();
        await state.WriteAsync(new Stock(5));

        var changes = await state.WatchAsync(start).Take(3).ToListAsync();
        facts.Note("changes", changes.Select(change => (change.Kind, change.Value)));
        facts.Note("a resumed watch", (await state.WatchAsync(changes[1].Version).FirstAsync()).Value);
        await facts.Try(
            "changes of the group", () => group.WatchAsync(start).Where(change => change.Grain == facts.Grain).Take(3)
            .Select(change => (change.StateName, change.Kind, group.Read<Stock>(change).Value)).ToListAsync().AsTask());
    }

    /// <summary>The state of a behaviour. No grain class declares it, which is documented to work.</summary>
    public static IReplicatedState<T> State<T>(this IReplicationGroup group, Facts facts, string name = "state") =>
        group.GetState(new StateReference<T>(facts.Grain, name));
}

[GenerateSerializer, Immutable, Alias("Stock")]
public sealed record Stock([property: Id(0)] int Count);

[GenerateSerializer, Immutable, Alias("Quota")]
public sealed record Quota([property: Id(0)] int Left = 100);

[GenerateSerializer, Immutable, Alias("Shelf")]
public sealed record Shelf([property: Id(0)] IReadOnlyList<int> Items);

[GenerateSerializer, Immutable, Alias("Row")]
public sealed record Row([property: Id(0)] int[] Items);

[GenerateSerializer, Immutable, Alias("MarkedRow")]
public sealed record MarkedRow([property: Id(0), Immutable] int[] Items);

[GenerateSerializer, Alias("Basket")]
public sealed class Basket
{
    [Id(0)] public List<string> Items { get; set; } = [];
}

[GenerateSerializer, Immutable, Alias("Change")]
public sealed record Change([property: Id(0)] int By) : IReplicatedOperation<Stock, int>
{
    public OperationResult<Stock, int> Apply(Stock state, in OperationContext context)
    {
        var count = state.Count + By;
        return count >= 0
            ? (By == 0 ? state : new Stock(count), count) : throw new InvalidOperationException("Not enough in stock.");
    }
}

[GenerateSerializer, Immutable, Alias("Divide")]
public sealed record Divide([property: Id(0)] int By) : IReplicatedOperation<Stock, bool>
{
    public OperationResult<Stock, bool> Apply(Stock state, in OperationContext context) => (new Stock(state.Count / By), true);
}

[GenerateSerializer, Immutable, Alias("WhoseState")]
public sealed record WhoseState : IReplicatedOperation<Stock, GrainId>
{
    public OperationResult<Stock, GrainId> Apply(Stock state, in OperationContext context) => (state, context.GrainId);
}

[GenerateSerializer, Immutable, Alias("ResetNumber")]
public sealed record ResetNumber : IReplicatedOperation<int, bool>
{
    public OperationResult<int, bool> Apply(int state, in OperationContext context) => default;
}

[GenerateSerializer, Immutable, Alias("ResetStock")]
public sealed record ResetStock : IReplicatedOperation<Stock, bool>
{
    public OperationResult<Stock, bool> Apply(Stock state, in OperationContext context) => default;
}

[GenerateSerializer, Immutable, Alias("ResetText")]
public sealed record ResetText : IReplicatedOperation<string?, bool>
{
    public OperationResult<string?, bool> Apply(string? state, in OperationContext context) => default;
}
