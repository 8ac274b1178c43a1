namespace Behaviours.Areas;

/// <summary>A new release of an application has changed the class of a replicated state.</summary>
public static class ChangedClasses
{
    [Behaviour]
    public static async Task SafeEdits(Facts facts, IReplicationGroup group)
    {
        facts.Note("a renamed member", await ReadAsAsync<Offer, Renamed>(facts, group, new(10, 3)));
        facts.Note("a new last parameter", await ReadAsAsync<Offer, Longer>(facts, group, new(10, 3)));
        facts.Note("a removed last parameter", await ReadAsAsync<Offer, Shorter>(facts, group, new(10, 3)));
        facts.Note("an int that became a long", await ReadAsAsync<Offer, Wider>(facts, group, new(10, 3)));

        var article = new Article { Price = 10, Sold = 3 };
        await facts.Try("members pulled up into a base class", () => ReadAsAsync<Article, PulledUp>(facts, group, article));
        facts.Note("OldPrice beside a new Price", await ReadAsAsync<Article, Repriced>(facts, group, article));
        facts.Note("a member that is reset by a new id", await ReadAsAsync<Article, NewId>(facts, group, article));
    }

    /// <summary>These look like a member that has moved.</summary>
    [Behaviour]
    public static async Task EditsLikeAMove(Facts facts, IReplicationGroup group)
    {
        facts.Note("the parameter OldPrice beside a new Price", await ReadAsAsync<Offer, Reoffered>(facts, group, new(10, 3)));
        facts.Note("the build before OldPrice", await ReadAsAsync<Reoffered, Offer>(facts, group, new(10, 3, 12)));
        facts.Note("two names that are exchanged", await ReadAsAsync<Offer, Exchanged>(facts, group, new(10, 3)));
        facts.Note("a new last parameter in items", await ReadAsAsync<List<Offer>, List<Longer>>(
            facts, group, [new(10, 3), new(4, 5)]));
        facts.Note("a removed name in a new object", await ReadAsAsync<Article, Grouped>(facts, group, new() { Price = 10 }));
    }

    [Behaviour]
    public static async Task UnsafeEdits(Facts facts, IReplicationGroup group)
    {
        await facts.Try("an inserted parameter", () => ReadAsAsync<Offer, Inserted>(facts, group, new(10, 3)));
        await facts.Try("an int that became a text", () => ReadAsAsync<Offer, Worded>(facts, group, new(10, 3)));
        await facts.Try("an int that became a decimal", () => ReadAsAsync<Offer, Exact>(facts, group, new(10, 3)));
    }

    /// <summary>During a rollout, both classes are in use. An old caller drops a new member, as with a database.</summary>
    [Behaviour]
    public static async Task BothClassesInUse(Facts facts, IReplicationGroup group)
    {
        var (older, newer) = (group.State<Offer>(facts), group.State<Longer>(facts));
        await newer.WriteAsync(new Longer(10, 3, null));
        facts.Note("an old operation beside an unused new member",
            (await older.ApplyAsync(new Sell()), await newer.ReadAsync()));
        await newer.WriteAsync(new Longer(10, 3, "ann"));
        facts.Note("an old caller reads", await older.ReadAsync());
        await older.WriteAsync(new Offer(11, 3));
        facts.Note("an old caller has written", await newer.ReadAsync());
        await newer.WriteAsync(new Longer(10, 3, "ann"));
        facts.Note("an old operation beside a used new member", (await older.ApplyAsync(new Sell()), await newer.ReadAsync()));
    }

    private static async Task<TNew> ReadAsAsync<TOld, TNew>(Facts facts, IReplicationGroup group, TOld value)
    {
        await group.State<TOld>(facts, typeof(TNew).Name).WriteAsync(value);
        return await group.State<TNew>(facts, typeof(TNew).Name).ReadAsync();
    }

    [GenerateSerializer]
    public sealed record Offer(int Price, int Sold);

    [GenerateSerializer]
    public sealed record Renamed(int Cost, int Sold);

    [GenerateSerializer]
    public sealed record Longer(int Price, int Sold, string? Owner);

    [GenerateSerializer]
    public sealed record Inserted(int Price, int Reserved, int Sold);

    [GenerateSerializer]
    public sealed record Reoffered(int OldPrice, int Sold, int Price);

    [GenerateSerializer]
    public sealed record Exchanged(int Sold, int Price);

    [GenerateSerializer]
    public sealed record Shorter(int Price);

    [GenerateSerializer]
    public sealed record Wider(long Price, int Sold);

    [GenerateSerializer]
    public sealed record Worded(string Price, int Sold);

    [GenerateSerializer]
    public sealed record Exact(decimal Price, int Sold);

    [GenerateSerializer, Alias("Sell")]
    public sealed record Sell : IReplicatedOperation<Offer, int>
    {
        public OperationResult<Offer, int> Apply(Offer state, in OperationContext context) =>
            (state with { Sold = state.Sold + 1 }, state.Sold + 1);
    }

    [GenerateSerializer]
    public class Article
    {
        [Id(0)] public int Price { get; set; }

        [Id(1)] public int Sold { get; set; }
    }

    [GenerateSerializer]
    public sealed class PulledUp : Article;

    [GenerateSerializer]
    public sealed class Repriced
    {
        [Id(0)] public int OldPrice { get; set; }

        [Id(1)] public int Sold { get; set; }

        [Id(2)] public int Price { get; set; }
    }

    [GenerateSerializer]
    public sealed class Grouped
    {
        [Id(1)] public int Sold { get; set; }

        [Id(2)] public Shorter? Shipping { get; set; }
    }

    [GenerateSerializer]
    public sealed class NewId
    {
        [Id(0)] public int Price { get; set; }

        [Id(2)] public int Sold { get; set; }
    }
}
