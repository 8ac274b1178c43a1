using Orleans.EventSourcing;
using Orleans.Providers;
using Orleans.Storage;

namespace Behaviours.Areas;

/// <summary>What comes back of a value that is hard for its serializer.</summary>
public static class StoredValues
{
    public interface INumbering : IGrainWithStringKey
    {
        Task<List<string>> Raise();
    }

    [Behaviour]
    public static async Task InJson(Facts facts, Cluster cluster)
    {
        facts.Note("false over an initializer", (await ReadBackAsync("false", new Member { Enabled = false })).Enabled);
        var ordinary = await ReadBackAsync("ordinary", new Member { Link = new(null, default), Names = { "a" }, Text = null! });
        facts.Note("no grain in a record", ordinary.Link == new Link(null, default));
        facts.Note("a comparer, a setter that validates, a null", (ordinary.Names.Contains("A"), ordinary.Age, ordinary.Text));
        facts.Note("60 levels", (await ReadBackAsync("deep", Chain(60))).Next is not null);
        await facts.Try("70 levels", () => WriteAsync("deeper", Chain(70)));

        Task WriteAsync(string name, Member member) =>
            cluster.Get<IGrainStorage>().WriteStateAsync(name, facts.Grain, new GrainState<Member>(member));

        async Task<Member> ReadBackAsync(string name, Member member)
        {
            await WriteAsync(name, member);
            var read = new GrainState<Member>();
            await cluster.Get<IGrainStorage>().ReadStateAsync(name, facts.Grain, read);
            return read.State!;
        }
    }

    [Behaviour]
    public static async Task HalfCharacters(Facts facts, Cluster cluster)
    {
        var state = cluster.Group.State<Dictionary<string, int>>(facts, "letters");
        await facts.Try("one as a key", async () =>
        {
            await state.WriteAsync(new() { ["\uD83D"] = 1 });
            return (await state.ReadAsync()).Count;
        });
        await facts.Try("two as keys", async () => await state.WriteAsync(new() { ["\uD83D"] = 1, ["\uD83C"] = 1 }) > 0);
    }

    [Behaviour]
    public static async Task LazyEvents(Facts facts, Cluster cluster) =>
        facts.Note("each sees those before it", await cluster.Grain<INumbering>(facts.Name).Raise());

    private static Member Chain(int levels) => new() { Next = levels > 1 ? Chain(levels - 1) : null };

    [GenerateSerializer]
    public sealed record Link(INumbering? Grain, GrainId Id);

    [GenerateSerializer]
    public sealed class Member
    {
        [NonSerialized]
        private int _age;

        [Id(0)] public bool Enabled { get; set; } = true;

        [Id(1)] public string Text { get; set; } = "";

        [Id(2)] public HashSet<string> Names { get; set; } = new(StringComparer.OrdinalIgnoreCase);

        [Id(3)] public Link? Link { get; set; }

        [Id(4)] public Member? Next { get; set; }

        [Id(5)] public int Age { get => _age; set => _age = value > 0 ? value : throw new ArgumentOutOfRangeException(nameof(value)); }
    }

    [LogConsistencyProvider(ProviderName = "Default")]
    public sealed class Numbering : JournaledGrain<List<string>, string>, INumbering
    {
        public async Task<List<string>> Raise()
        {
            RaiseEvents(Enumerable.Range(0, 3).Select(_ => $"number {TentativeState.Count}"));
            await ConfirmEvents();
            return State;
        }

        protected override void TransitionState(List<string> state, string @event) => state.Add(@event);
    }
}
