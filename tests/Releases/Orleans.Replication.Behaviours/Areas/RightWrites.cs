namespace Behaviours.Areas;

/// <summary>The right programs that are nearest to a refused write, step or operation.</summary>
public static class RightWrites
{
    [Behaviour]
    public static async Task WritesAfterReads(Facts facts, IReplicationGroup group)
    {
        var state = group.State<Stock>(facts);
        var stock = await state.ReadAsync();
        await state.WriteAsync(stock with { Count = 1 });
        await state.ApplyAsync(new Change(1));
        await state.WriteAsync(new Stock(3));
        await group.TransactAsync(new GroupTransaction().Apply(state.Reference, new Change(0)));
        await group.TransactAsync(new GroupTransaction().Write(state.Reference, new Stock(4)));
        await state.ClearAsync();
        await state.WriteAsync(new Stock(5));
        facts.Note("after own changes", await state.ReadAsync());

        await AsOtherAsync(async () => await state.ApplyAsync(new Change(1)));
        await state.OverwriteAsync(new Stock(7));
        await AsOtherAsync(async () => await state.WriteAsync(new Stock(8)));
        facts.Note("after an overwrite, and a write without a read", await state.ReadAsync());

        var items = group.GetDictionary(new DictionaryReference<string, int>(facts.Grain, "items"));
        await items.TryGetValueAsync("a");
        await items.SetAsync("a", 1);
        await items.RemoveAsync("a");
        await items.SetManyAsync([new("a", 2), new("b", 3)]);
        facts.Note("items after own changes", await items.EnumerateAsync().Select(item => item.Value).ToListAsync());
    }

    [Behaviour]
    public static async Task IgnoredResults(Facts facts, IReplicationGroup group)
    {
        var state = group.State<Stock>(facts);
        var result = await group.TransactAsync(
            new GroupTransaction().Apply(state.Reference, new Change(1)).Apply(state.Reference, new WhoseState(), out _));
        facts.Note("a number and a discarded result", (result.Committed, await state.ReadAsync()));
    }

    [Behaviour]
    public static async Task IntendedZeros(Facts facts, IReplicationGroup group)
    {
        var (number, licence) = (group.State<int>(facts, "number"), group.State<RightLicence>(facts, "licence"));
        await number.WriteAsync(7);
        facts.Note("a tuple of 0 and false", (await number.ApplyAsync(new StoreZero()), await number.ReadAsync()));
        facts.Note("a question to a missing state", await licence.ApplyAsync(one => one.IsIssued()));
        await licence.ApplyAsync(one => one.Issue("acme", 0));
        facts.Note("a first operation that sets a member to 0", await licence.ReadAsync(one => one.Seats));
    }

    private static Task AsOtherAsync(Func<Task> work)
    {
        using (ExecutionContext.SuppressFlow())
            return Task.Run(work);
    }
}

[GenerateSerializer, Immutable, Alias("StoreZero")]
public sealed record StoreZero : IReplicatedOperation<int, bool>
{
    public OperationResult<int, bool> Apply(int state, in OperationContext context) => (0, false);
}

[GenerateSerializer, Immutable, Alias("RightLicence")]
public sealed record RightLicence([property: Id(0)] string? Tenant, [property: Id(1)] int Seats = 100)
{
    [Operation]
    public OperationResult<RightLicence, bool> IsIssued() => (this, Tenant is not null);

    [Operation]
    public OperationResult<RightLicence, bool> Issue(string tenant, int seats) => (this with { Tenant = tenant, Seats = seats }, true);
}
