using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Cluster.Moves;
using Orleans.Replication.Groups.Catalog;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Cluster.Moves;

/// <summary>The decisions of a move, without a silo.</summary>
public sealed class MoveRulesTests
{
    private const string Storage = "storage/Default";

    private static readonly CatalogContent Catalog = new(10,
    [
        Entry("group/default", "group"), Entry("group/a", "group"), Entry("group/b", "group"), Entry("group/orders", "shards:4"),
        Entry(Storage, "default"), Entry("journals/j", "orders"), Entry("clustering", "default"), Entry("streams/s", "b"),
        Entry("grain/cart/items", "states/orders", "cart"), Entry("grain/user/name", Storage, "user"),
    ]);

    [Fact]
    public void A_move_raises_no_counter_above_that_of_a_later_restore()
    {
        var now = new DateTimeOffset(2030, 1, 1, 0, 0, 0, TimeSpan.Zero);
        var restored = now.AddSeconds(-30).ToUnixTimeMilliseconds() * 1000;

        Assert.Equal(7 + (1L << 30), MoveRules.CounterAbove(7, now.UtcTicks));
        Assert.Equal(now.ToUnixTimeMilliseconds() * 1000, MoveRules.CounterAbove(restored, now.UtcTicks));
        Assert.InRange(MoveRules.CounterAbove(restored, timeTicks: 0) - restored, 1_000_000, 5_000_000);
    }

    [Theory]
    [InlineData(Storage, "", 16, "default-16", 16)]
    [InlineData("journals/j", "", 8, "orders-8", 8)]
    [InlineData(Storage, "orders", 0, "orders", 4)]
    [InlineData("journals/j", "a", 0, "a", 0)]
    [InlineData(Storage, "", 5, "default-2-5", 5)]
    public void A_plan_finds_or_names_the_target(string name, string to, int shards, string expected, int count)
    {
        var plan = Plan(Catalog, name, to, shards)!;

        Assert.Equal((expected, count), (plan.Move.To, plan.Move.ToCount));
        Assert.Equal(count > 0, plan.Warnings.Any(warning => warning.Contains("transactions over any keys", StringComparison.Ordinal)));
        Assert.Equal(count > 0, plan.Warnings.Any(warning => warning.Contains("watch of the whole group", StringComparison.Ordinal)));
    }

    [Theory]
    [InlineData("clustering", "", 2, "Name one of")]
    [InlineData("storage/default", "", 2, Storage)]
    [InlineData(Storage, "", 0, "1 to 256")]
    [InlineData(Storage, "", 253, "can have 256")]
    [InlineData(Storage, "c", 0, "no group or shard set 'c'")]
    [InlineData(Storage, "../x", 2, "cannot name")]
    [InlineData(Storage, "Orders", 2, "those of 'orders'")]
    [InlineData(Storage, "orders", 8, "a set of 4 shards")]
    [InlineData("states/a", "orders", 0, "grain/cart/items")]
    [InlineData("states/a", "default", 0, "Choose another group")]
    [InlineData("states/orders", "a", 0, "is in the settings")]
    [InlineData(Storage, "default-5", 5, "once had")]
    [InlineData("states/b", "", 2, "streams/s")]
    [InlineData("states/a", "b", 0, "is in the settings")]
    public void A_move_that_is_not_possible_is_refused(string name, string to, int shards, string reason) =>
        Assert.Contains(reason, Assert.Throws<ArgumentException>(() => Plan(Catalog, name, to, shards)).Message, StringComparison.Ordinal);

    [Fact]
    public void A_repeated_command_starts_no_second_move()
    {
        var started = Start(Catalog, Storage, shards: 2);
        var done = Advance(Advance(started, MovePhase.Cleaning), MovePhase.Done);

        Assert.Null(Plan(started, Storage, "", 2));
        Assert.Null(Plan(done, Storage, "", 2));
        Assert.Throws<ArgumentException>(() => Plan(started, Storage, "", 3));
        Assert.Equal("default-3", Plan(done, Storage, "", 3)!.Move.To);
    }

    [Fact]
    public void Only_the_switch_changes_the_route_and_it_ends_the_time_to_cancel()
    {
        var holding = Advance(Start(Catalog, Storage, shards: 2), MovePhase.Holding);
        var switched = Advance(holding, MovePhase.Cleaning);

        Assert.Equal(("default", "default-2"), (holding.Route(Storage, "default"), switched.Route(Storage, "default")));
        Assert.Equal("default-2", switched.RouteGrain(GrainType.Create("user"), "default"));
        Assert.Equal("default", switched.RouteGrain(GrainType.Create("other"), "default"));
        Assert.Equal(MovePhase.Cancelling, MoveRules.Cancel(Storage, holding.Find(Storage)!.Move)!.Phase);
        Assert.Throws<ArgumentException>(() => MoveRules.Cancel(Storage, switched.Find(Storage)!.Move));
        Assert.NotNull(CatalogRules.FindObstacle(holding, Storage));
        Assert.NotNull(CatalogRules.FindObstacle(Advance(switched, MovePhase.Done), "group/default-2"));
    }

    [Fact]
    public void The_report_of_an_earlier_hold_allows_no_switch()
    {
        var move = new DataMove { Phase = MovePhase.Holding, Step = 9 };

        Assert.False(MoveRules.MaySwitch(move, [new() { Sealed = 9 }, new() { Sealed = 7 }]));
        Assert.False(MoveRules.MaySwitch(move, [new() { Sealed = 9 }, null]));
        Assert.True(MoveRules.MaySwitch(move, [new() { Sealed = 9 }, new() { Sealed = 9 }]));
    }

    [Theory]
    [InlineData(new[] { 90_000, 9000 }, false)]
    [InlineData(new[] { 90_000, 9000, 900 }, true)]
    [InlineData(new[] { 5000, 5100, 5000, 5200, 5300, 5000 }, true)]
    public void A_worker_has_caught_up_when_its_rounds_are_small_or_stop_shrinking(int[] rounds, bool expected) =>
        Assert.Equal(expected, rounds.Aggregate(Pace.Start, (pace, records) => MoveRules.After(pace, records, records)).IsCaughtUp);

    private static CatalogEntry Entry(string name, string place, string grainType = "") =>
        new() { Name = name, Places = { place }, Generation = 1, GrainType = grainType };

    private static MovePlan? Plan(CatalogContent catalog, string name, string to, int shards) =>
        MovePlan.Of(catalog, new MoveRequest { Name = name, To = to, Shards = shards }, _ => 0, set => set == "default-5");

    private static CatalogContent Start(CatalogContent catalog, string name, int shards) =>
        Plan(catalog, name, "", shards) is { } plan ? With(catalog, plan.Entry, plan.Set!) : catalog;

    private static CatalogContent Advance(CatalogContent catalog, MovePhase phase) =>
        With(catalog, MoveRules.Advance(catalog.Find(Storage)!, new(catalog.Find(Storage)!.Move) { Phase = phase }, catalog));

    private static CatalogContent With(CatalogContent catalog, params CatalogEntry[] changed) =>
        new(catalog.Version + 1, changed.UnionBy(catalog.Entries, entry => entry.Name));
}
