using System.Text.Json.Serialization;
using static Orleans.Replication.Testing.Tests.Contracts.PrizeClasses;

namespace Orleans.Replication.Testing.Tests.Contracts;

/// <summary>Like <see cref="KeptMemberTests"/>, for the members within the cases of unions.</summary>
public sealed class KeptCaseTests(RunningBuilds builds) : IClassFixture<RunningBuilds>
{
    public static TheoryData<string> Formats => [Builds.Json, Builds.Binary, Builds.TextJson];

    [Theory, MemberData(nameof(Formats))]
    public async Task A_value_follows_its_case_through_a_list(string format)
    {
        var stored = new After { All = [new AfterCoins("a", 1, 10), 7, new AfterGem("b", 20), default, new AfterCoins("c", 3, 30)] };

        var read = await SaveAsync(format, stored, state => state.All.Reverse(), state => state.All.Insert(0, new BeforeGem("d")));

        Assert.Equal([new AfterGem("d", 0), .. stored.All.Select(one => one.Value).Reverse()], read.All.Select(one => one.Value));
    }

    [Theory, MemberData(nameof(Formats))]
    public async Task A_value_follows_the_changed_copy_of_its_case(string format)
    {
        var stored = new After { Best = new AfterCoins("first", 1, 10), All = [new AfterCoins("second", 2, 20), new AfterCoins("third", 3, 30)] };

        var read = await SaveAsync(
            format, stored, state => state.Best = Raise(state.Best), state => state.All = [Raise(state.All[1]), Raise(state.All[0])]);

        Assert.Equal(new AfterCoins("first", 9, 10), read.Best.Value);
        Assert.Equal([new AfterCoins("third", 9, 30), new AfterCoins("second", 9, 20)], read.All.Select(one => one.Value));

        static BeforePrize Raise(BeforePrize prize) => (BeforeCoins)prize.Value! with { Gold = 9 };
    }

    [Theory, MemberData(nameof(Formats))]
    public async Task A_value_moves_with_its_case_and_another_case_inherits_nothing(string format)
    {
        var stored = new After { Best = new AfterCoins("a", 1, 10), ByName = { ["k"] = new AfterGem("b", 20) } };

        var read = await SaveAsync(format, stored, state =>
        {
            state.Next = state.Best;
            state.Best = new BeforeGem("a");
        });

        Assert.Equal(new AfterGem("a", 0), read.Best.Value);
        Assert.Equal(new AfterCoins("a", 1, 10), read.Next?.Value);
        Assert.Equal(new AfterGem("b", 20), read.ByName["k"].Value);
    }

    [Theory, MemberData(nameof(Formats))]
    public async Task A_value_ends_when_another_case_replaces_its_case(string format)
    {
        var read = await SaveAsync(format, new() { Best = new AfterCoins("a", 1, 10) }, state => state.Best = new BeforeGem("x"));

        Assert.Equal(new AfterGem("x", 0), read.Best.Value);
    }

    [Theory, MemberData(nameof(Formats))]
    public async Task A_replacement_that_may_be_a_copy_is_refused(string format)
    {
        var stored = new After { Best = new AfterCoins("a", 1, 10) };

        var error = await Assert.ThrowsAsync<ArgumentException>(() => SaveAsync(format, stored, state => state.Best = new BeforeCoins("x", 1)));

        Assert.Contains("'BeforeCoins.Bonus'", error.Message, StringComparison.Ordinal);
    }

    [Theory, MemberData(nameof(Formats))]
    public async Task A_new_member_that_holds_a_union_is_kept(string format)
    {
        var read = await SaveAsync(format, new() { Added = new AfterGem("a", 10) }, state => state.All.Add(new BeforeGem("b")));

        Assert.Equal(new AfterGem("a", 10), read.Added?.Value);
    }

    [Theory, MemberData(nameof(Formats))]
    public async Task A_record_with_only_known_members_holds_nothing(string format) =>
        Assert.Null(await builds.FindKeptAsync(format, new After { Best = new AfterGem("a", 1), All = [7, new AfterCoins("b", 1, 2)] }));

    [Fact]
    public async Task An_enum_without_a_serializer_of_its_own_is_no_binary_case()
    {
        var write = builds.Contracts.ValuesOf(Builds.Binary)
            .WriteAsync(new Graded(Grade.Epic), "The state", header: default, state: default, TestContext.Current.CancellationToken);

        Assert.Contains("[GenerateSerializer]", (await Assert.ThrowsAsync<ArgumentException>(write.AsTask)).Message, StringComparison.Ordinal);
    }

    private Task<After> SaveAsync(string format, After stored, params Action<Before>[] edits)
    {
        Type[] classes = [typeof(Before), typeof(After), typeof(Before)];
        var history = Builds.HistoryAfter([.. classes.Select(type => builds.Contracts.Describe(format, type))]);
        return builds.RollBackAsync(format, stored, history, acceptsLoss: false, edits);
    }
}

internal static class PrizeClasses
{
    internal enum Grade { Common, Epic }

    [GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)]
    internal union Graded(Grade, int);

    [GenerateSerializer]
    internal sealed record BeforeCoins(string Mint, int Gold);

    [GenerateSerializer]
    internal sealed record AfterCoins(string Mint, int Gold, int Bonus);

    [GenerateSerializer]
    internal sealed record BeforeGem(string Name);

    [GenerateSerializer]
    internal sealed record AfterGem(string Name, int Carats);

    [GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)]
    [JsonUnion(TypeClassifier = typeof(JsonUnionTypeStructuralClassifier))]
    internal union BeforePrize(BeforeCoins, BeforeGem, int);

    [GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)]
    [JsonUnion(TypeClassifier = typeof(JsonUnionTypeStructuralClassifier))]
    internal union AfterPrize(AfterCoins, AfterGem, int);

    [GenerateSerializer]
    internal sealed class Before
    {
        [Id(0)] public BeforePrize Best { get; set; }

        [Id(1)] public List<BeforePrize> All { get; set; } = [];

        [Id(2)] public Dictionary<string, BeforePrize> ByName { get; set; } = [];

        [Id(3)] public BeforePrize? Next { get; set; }
    }

    [GenerateSerializer]
    internal sealed class After
    {
        [Id(0)] public AfterPrize Best { get; set; }

        [Id(1)] public List<AfterPrize> All { get; set; } = [];

        [Id(2)] public Dictionary<string, AfterPrize> ByName { get; set; } = [];

        [Id(3)] public AfterPrize? Next { get; set; }

        [Id(4)] public AfterPrize? Added { get; set; }
    }
}
