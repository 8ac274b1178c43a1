using System.Collections.Concurrent;
using System.Collections.Immutable;
using System.Text.Json.Serialization;
using Orleans.Replication.Serialization.Kept;
using static Orleans.Replication.Testing.Tests.Contracts.KeptClasses;

namespace Orleans.Replication.Testing.Tests.Contracts;

/// <summary>
/// The build <c>After</c> stores an order. The build <c>Before</c>, which lacks some members, changes and saves it. Then
/// <c>After</c> reads it again.
/// </summary>
public sealed class KeptMemberTests(RunningBuilds builds) : IClassFixture<RunningBuilds>
{
    private const string Refused = "refused";

    /// <summary>Each edit, and the lines that come back with their discounts.</summary>
    private static readonly Dictionary<string, (Action<Before> Edit, string Expected)> LineEdits = new()
    {
        ["nothing"] = (_ => { }, "a10 b20 c30"),
        ["changed in place"] = (order => order.Lines.ForEach(line => (line.Sku, line.Count) = ($"{line.Sku}x", 9)), "ax10 bx20 cx30"),
        ["reversed"] = (order => order.Lines.Reverse(), "c30 b20 a10"),
        ["inserted"] = (order => order.Lines.Insert(0, new() { Sku = "d", Count = 1 }), "d0 a10 b20 c30"),
        ["removed and added"] = (order => order.Lines[2] = new() { Sku = "d", Count = 1 }, "a10 b20 d0"),
        ["filtered"] = (order => order.Lines = [.. order.Lines.Where(line => line.Sku != "a")], "b20 c30"),
        ["emptied"] = (order => order.Lines = [], ""),
        ["copied"] = (order => order.Lines = [.. order.Lines.Select(line => Copy(line, line.Count)).Reverse()], "c30 b20 a10"),
        ["copied and changed"] = (order => order.Lines = [.. order.Lines.Select(line => Copy(line, 7))], "a10 b20 c30"),
        ["all other"] = (order => order.Lines = [new() { Sku = "d", Count = 8 }], "d0"),
        ["copied, with the counts exchanged"] = (order => order.Lines = [.. order.Lines.Select(line => Copy(line, 4 - line.Count))], Refused),
        ["one copied and changed"] = (order => order.Lines[1] = Copy(order.Lines[1], 3), "a10 b20 c30"),
        ["one copied and reset"] = (order => order.Lines[1] = Copy(order.Lines[1], 0), Refused),
        ["copied, changed and moved"] = (order => order.Lines = [Copy(order.Lines[1], 7)], Refused),
    };

    private static readonly Dictionary<string, (EntryEdit Edit, string Expected)> EntryEdits = new()
    {
        ["with"] = (all => all.SetItem(1, all[1] with { Amount = 9 }), "a10 b20 c30"),
        ["with, moved"] = (all => all.RemoveAt(0).Add(all[0] with { Amount = 9 }), "b20 c30 a10"),
        ["window"] = (all => all.RemoveAt(0).Add(new("d", 2)), "b20 c30 d0"),
        ["renamed and moved, or window"] = (all => all.RemoveAt(0).Add(all[0] with { Text = "d" }), Refused),
        ["shifted and renamed"] = (all => [.. all.Skip(1).Select(one => one with { Text = $"{one.Text}!" })], Refused),
        ["shifted, with"] = (all => [.. all.Skip(1).Select(one => one with { Amount = one.Amount - 1 })], "b20 c30"),
        ["duplicated"] = (all => all.Add(all[0] with { Amount = 9 }), "a10 b20 c30 a0"),
        ["other"] = (all => all.SetItem(1, new("d", 9)), "a10 d0 c30"),
        ["renamed or other"] = (all => all.SetItem(1, all[1] with { Text = "d" }), Refused),
        ["split"] = (all => all.RemoveAt(0).AddRange([all[0] with { Amount = 8 }, all[0] with { Amount = 9 }]), Refused),
    };

    private delegate ImmutableList<BeforeEntry> EntryEdit(ImmutableList<BeforeEntry> entries);

    public static MatrixTheoryData<string, string> LineRows => new(LineEdits.Keys, [Builds.Json, Builds.Binary, Builds.TextJson]);

    public static MatrixTheoryData<string, string> EntryRows => new(EntryEdits.Keys, [Builds.Json, Builds.Binary, Builds.TextJson]);

    public static TheoryData<string> Formats => [Builds.Json, Builds.Binary, Builds.TextJson];

    [Theory]
    [MemberData(nameof(LineRows))]
    public async Task In_a_list_a_value_follows_its_object(string edit, string format)
    {
        var found = await TryAsync(format, LineEdits[edit].Edit, order => order.Lines.Select(line => $"{line.Sku}{line.Discount}"));
        Assert.Equal(LineEdits[edit].Expected, found);
    }

    [Theory]
    [MemberData(nameof(EntryRows))]
    public async Task In_a_list_of_records_a_value_follows_the_copy(string edit, string format)
    {
        var found = await TryAsync(
            format, order => order.Entries = EntryEdits[edit].Edit(order.Entries), order => order.Entries.Select(one => $"{one.Text}{one.Fee}"));
        Assert.Equal(EntryEdits[edit].Expected, found);
    }

    [Theory]
    [MemberData(nameof(Formats))]
    public async Task A_refusal_names_the_member_and_the_entry_that_accepts_the_loss(string format)
    {
        Action<Before> edit = order => order.Entries = EntryEdits["renamed or other"].Edit(order.Entries);
        var refusal = await Assert.ThrowsAsync<ArgumentException>(() => SaveAsync(format, Order(), edit));
        Assert.Contains("'BeforeEntry.Fee'", refusal.Message, StringComparison.Ordinal);
        Assert.Contains("'lose-members/KeptClasses/state'", refusal.Message, StringComparison.Ordinal);

        var order = await builds.RollBackAsync(format, Order(), HistoryOf(format), acceptsLoss: true, edit);
        Assert.Equal([10, 0, 30], order.Entries.Select(entry => entry.Fee));
        Assert.Equal(500, order.Credit);
    }

    [Theory]
    [MemberData(nameof(Formats))]
    public async Task A_rank_does_not_identify_an_item(string format)
    {
        var stored = new After { Ranks = [new(1, 101, 10), new(2, 102, 20), new(3, 103, 30)] };

        await Assert.ThrowsAsync<ArgumentException>(() => SaveAsync(
            format, stored, order => order.Ranks = [.. order.Ranks.Skip(1).Select((one, at) => one with { Rank = at + 1 })]));
        var order = await SaveAsync(format, stored, order => order.Ranks[1] = order.Ranks[1] with { Player = 101 });
        Assert.Equal([10, 20, 30], order.Ranks.Select(one => one.Prize));
    }

    [Theory]
    [MemberData(nameof(Formats))]
    public async Task A_number_does_not_identify_an_item_because_items_can_be_renumbered(string format)
    {
        var stored = new After { Slots = { [1] = new(1, 5, 70), [2] = new(2, 6, 80), [3] = new(3, 7, 90) } };

        await Assert.ThrowsAsync<ArgumentException>(() => SaveAsync(format, stored, order =>
            (order.Slots[1], order.Slots[2]) = (order.Slots[2] with { Id = 1 }, order.Slots[1] with { Id = 2 })));
        var order = await SaveAsync(format, stored, order => order.Slots[2] = order.Slots[2] with { Count = 5 });
        Assert.Equal([70, 80, 90], order.Slots.Values.Select(one => one.Weight));
    }

    [Theory]
    [MemberData(nameof(Formats))]
    public async Task A_number_that_another_item_had_does_not_show_a_move(string format)
    {
        var stored = new After { Slots = { [1] = new(0, 5, 70), [2] = new(0, 4, 80) } };

        await Assert.ThrowsAsync<ArgumentException>(() => SaveAsync(
            format, stored, order => order.Slots = order.Slots.ToDictionary(one => one.Key, one => one.Value with { Count = one.Value.Count - 1 })));
    }

    [Theory]
    [MemberData(nameof(Formats))]
    public async Task An_item_that_becomes_equal_to_its_neighbour_does_not_take_its_value(string format)
    {
        var stored = new After { Ranks = [new(1, 7, 10), new(2, 7, 20), new(3, 7, 30)] };

        await Assert.ThrowsAsync<ArgumentException>(
            () => SaveAsync(format, stored, order => order.Ranks = order.Ranks.ConvertAll(one => one with { Rank = one.Rank + 1 })));
        var order = await builds.ReplaceAsync<After, Before>(format, stored, HistoryOf(format), order => order.Ranks.Reverse());
        Assert.Equal([30, 20, 10], order.Ranks.Select(one => one.Prize));
    }

    [Theory]
    [MemberData(nameof(Formats))]
    public async Task A_copy_in_its_place_keeps_its_value_also_if_other_items_share_its_text(string format)
    {
        var text = new string("shared");
        var stored = new After { Entries = [new(text, 1, 10), new(text, 2, 20)] };

        var order = await SaveAsync(format, stored, order => order.Entries = order.Entries.SetItem(1, order.Entries[1] with { Amount = 0 }));

        Assert.Equal([10, 20], order.Entries.Select(one => one.Fee));
    }

    [Theory]
    [MemberData(nameof(Formats))]
    public async Task A_write_of_other_objects_finds_a_move_and_a_swap_by_the_content(string format)
    {
        var order = await ReplaceAsync(order =>
        {
            order.ByName["moved"] = order.Lines[0];
            order.Lines[0] = order.Current!;
            order.Current = new() { Sku = "x" };
            order.ByName["k"].Count++;
        });

        Assert.Equal((10, 50, 0), (order.ByName["moved"].Discount, order.ByName["k"].Discount, order.Current!.Discount));
        Assert.Equal([40, 20, 30], order.Lines.Select(line => line.Discount));
        order = await ReplaceAsync(order => (order.Current, order.ByName["k"]) = (order.ByName["k"], order.Current!));
        Assert.Equal((50, 40), (order.Current!.Discount, order.ByName["k"].Discount));

        Task<After> ReplaceAsync(Action<Before> edit) => builds.ReplaceAsync(format, Order(), HistoryOf(format), edit);
    }

    [Fact]
    public async Task A_text_that_other_members_share_does_not_prove_a_copy()
    {
        var stored = Order();
        stored.Current!.Sku = stored.Entries[0].Text;
        await Assert.ThrowsAsync<ArgumentException>(() =>
            SaveAsync(Builds.Binary, stored, order => order.Entries = order.Entries.RemoveAt(0).Add(new(order.Current!.Sku, 9))));
    }

    [Theory]
    [MemberData(nameof(Formats))]
    public async Task A_blank_value_refuses_no_write(string format)
    {
        var stored = new After { Entries = [new("a", 1, 0)] };
        var order = await SaveAsync(format, stored, order => order.Entries = [order.Entries[0] with { Text = "d" }]);
        Assert.Equal(new("d", 1, 0), order.Entries.Single());
    }

    [Theory]
    [MemberData(nameof(Formats))]
    public async Task Another_object_in_a_member_or_under_a_key_inherits_nothing(string format)
    {
        var order = await SaveAsync(format, Order(), order =>
        {
            order.Current = new() { Sku = "x" };
            order.ByName["k"] = new() { Sku = "y" };
            order.ByName.Remove("gone");
            order.ByName["moved"] = order.Lines[0];
            order.Lines.RemoveAt(0);
        });

        Assert.Equal((500, "x", 0), (order.Credit, order.Current!.Sku, order.Current.Discount));
        Assert.Equal(["k y0", "moved a10"], order.ByName.Select(entry => $"{entry.Key} {entry.Value.Sku}{entry.Value.Discount}").Order());
    }

    [Theory]
    [MemberData(nameof(Formats))]
    public async Task A_value_that_has_moved_with_its_object_does_not_double(string format)
    {
        var order = await SaveAsync(format, Order(), order =>
        {
            order.Lines.Add(order.Current!);
            order.Current = new() { Sku = "x" };
        });
        Assert.Equal((40, 0), (order.Lines[^1].Discount, order.Current!.Discount));
    }

    [Theory]
    [MemberData(nameof(Formats))]
    public async Task A_copy_in_the_place_of_an_object_that_has_moved_gets_its_value_too(string format)
    {
        var order = await SaveAsync(format, Order(), order =>
        {
            order.Lines.Add(order.Current!);
            order.Current = new() { Sku = order.Current!.Sku, Count = 9 };
        });
        Assert.Equal((40, 40), (order.Lines[^1].Discount, order.Current!.Discount));
    }

    [Theory]
    [MemberData(nameof(Formats))]
    public async Task Equal_items_keep_their_values_while_none_of_them_is_added_or_removed(string format)
    {
        var stored = new After { Ranks = [new(1, 1, 10), new(1, 1, 20), new(2, 2, 30)] };

        var order = await builds.ReplaceAsync<After, Before>(format, stored, HistoryOf(format), order => order.Ranks.Insert(0, new(3, 3)));
        Assert.Equal([0, 10, 20, 30], order.Ranks.Select(one => one.Prize));
        await Assert.ThrowsAsync<ArgumentException>(
            () => builds.ReplaceAsync<After, Before>(format, stored, HistoryOf(format), order => order.Ranks.RemoveAt(0)));
    }

    [Theory]
    [MemberData(nameof(Formats))]
    public async Task A_read_asks_the_cluster_only_about_a_member_that_the_known_contracts_lack(string format)
    {
        var before = builds.Questions;
        await SaveAsync(format, Order(), _ => { });
        Assert.Equal(before, builds.Questions);

        await builds.RollBackAsync<After, Before>(format, Order(), MemberHistory.Unknown, acceptsLoss: false);
        Assert.True(builds.Questions > before);
    }

    [Theory]
    [MemberData(nameof(Formats))]
    public async Task An_object_brings_its_value_back_after_a_save_without_it(string format)
    {
        var stored = new After { Lines = [Line("a", 10)] };
        BeforeLine? taken = null;
        var order = await SaveAsync(format, stored, order => (taken, order.Lines) = (order.Lines[0], []), order => order.Current = taken);
        Assert.Equal(10, order.Current!.Discount);
    }

    /// <summary>System.Text.Json shares no objects.</summary>
    [Theory]
    [InlineData(Builds.Json), InlineData(Builds.Binary)]
    public async Task Shared_objects_stay_shared_while_their_numbers_change(string format)
    {
        var stored = Order();
        stored.Favourite = stored.Lines[1];
        stored.Extras = [stored.Lines[2], Line("only", 70), stored.Lines[0]];
        stored.Extras.Add(stored.Extras[1]);
        stored.Lines[0].Note = stored.Lines[2].Sku;

        var order = await SaveAsync(
            format, stored,
            order => order.Lines.InsertRange(0, [new() { Sku = "d" }, new() { Sku = "e" }]),
            order => order.Lines.RemoveAll(line => line.Sku == "c"),
            order => order.Lines[^1].Count = 99);

        Assert.Same(order.Lines[^1], order.Favourite);
        Assert.Same(order.Lines[2], order.Extras[2]);
        Assert.Same(order.Extras[1], order.Extras[3]);
        Assert.Equal(["c30", "only70", "a10", "only70"], order.Extras.Select(line => $"{line.Sku}{line.Discount}"));
        Assert.Equal(("c", 99), (order.Lines[2].Note, order.Favourite!.Count));
    }

    [Theory]
    [MemberData(nameof(Formats))]
    public async Task Subclasses_keep_their_members_and_a_kept_member_may_name_a_class(string format)
    {
        var stored = new After { Payments = [new AfterCard { Fee = 3, Bank = "x" }], Refund = new AfterVoucher { Fee = 4 } };
        var order = await SaveAsync(format, stored, order => order.Payments.InsertRange(0, [new BeforeVoucher(), new BeforeCard()]), _ => { });

        Assert.Equal([0, 0, 3], order.Payments.Select(payment => payment.Fee));
        Assert.Equal("x", Assert.IsType<AfterCard>(order.Payments[2]).Bank);
        Assert.Equal(4, Assert.IsType<AfterVoucher>(order.Refund).Fee);
    }

    /// <summary>System.Text.Json stores no stack.</summary>
    [Theory]
    [InlineData(Builds.Json), InlineData(Builds.Binary)]
    public async Task Values_stay_with_their_items_in_collections_that_have_an_order_of_their_own(string format)
    {
        var numbers = Enumerable.Range(1, 40).ToList();
        var stored = new After
        {
            Hashed = new(numbers.ToDictionary(number => $"k{number}", number => Line($"{number}", number))),
            Stack = new(numbers.Select(number => Line($"{number}", number))),
            Sorted = [.. numbers.Select(number => Line($"{number}", number))],
            Pair = (1, Line("5", 5)),
        };

        var order = await SaveAsync(format, stored, order => order.Hashed.TryRemove("k7", out _), order => order.Stack.Pop());

        var all = order.Hashed.Values.Concat(order.Stack).Concat(order.Sorted).Append(order.Pair.Line!).ToList();
        Assert.Equal(39 + 39 + 40 + 1, all.Count);
        Assert.All(all, line => Assert.Equal(line.Sku, $"{line.Discount}"));
    }

    [Theory]
    [MemberData(nameof(Formats))]
    public async Task A_member_that_is_filled_from_another_one_is_dropped(string format)
    {
        var order = await SaveAsync(format, new() { Price = 9, ExactPrice = 9.99m, Credit = 500 }, order => order.Price = 20);
        Assert.Equal((20, null, 500), (order.Price, order.ExactPrice, order.Credit));
    }

    [Theory]
    [InlineData(Builds.Json), InlineData(Builds.TextJson)]
    public async Task The_result_of_a_getter_is_not_kept(string format)
    {
        await SaveAsync(format, Order(), _ => { });
        Assert.DoesNotContain(nameof(After.Summary), builds.LastRecord, StringComparison.Ordinal);
        Assert.Contains(nameof(After.Credit), builds.LastRecord, StringComparison.Ordinal);
    }

    [Theory]
    [MemberData(nameof(Formats))]
    public async Task A_record_with_only_known_members_needs_no_contract_and_holds_nothing(string format)
    {
        var stored = Order();
        stored.Payments = [new AfterCard()];
        Assert.Null(await builds.FindKeptAsync(format, stored));
    }

    private static AfterLine Line(string sku, int discount) => new() { Sku = sku, Count = discount / 10, Discount = discount };

    private static After Order() => new()
    {
        Credit = 500,
        Lines = [Line("a", 10), Line("b", 20), Line("c", 30)],
        Entries = [new(new("a"), 1, 10), new(new("b"), 2, 20), new(new("c"), 3, 30)],
        Current = Line("current", 40),
        ByName = { ["gone"] = Line("gone", 60), ["k"] = Line("k", 50) },
    };

    /// <summary>As if the line had come from a caller.</summary>
    private static BeforeLine Copy(BeforeLine line, int count) => new() { Sku = new(line.Sku), Count = count };

    private MemberHistory HistoryOf(string format) =>
        Builds.HistoryAfter([.. new[] { typeof(Before), typeof(After), typeof(Before) }.Select(type => builds.Contracts.Describe(format, type))]);

    private Task<After> SaveAsync(string format, After stored, params Action<Before>[] edits) =>
        builds.RollBackAsync(format, stored, HistoryOf(format), acceptsLoss: false, edits);

    private async Task<string> TryAsync(string format, Action<Before> edit, Func<After, IEnumerable<string>> show)
    {
        try
        {
            var order = await SaveAsync(format, Order(), edit, _ => { });
            Assert.Equal(500, order.Credit);
            return string.Join(' ', show(order));
        }
        catch (ArgumentException error) when (error.Message.Contains("was replaced", StringComparison.Ordinal))
        {
            return Refused;
        }
    }
}

internal static class KeptClasses
{
    [GenerateSerializer]
    internal sealed class Before
    {
        [Id(1)] public List<BeforeLine> Lines { get; set; } = [];

        [Id(2)] public ImmutableList<BeforeEntry> Entries { get; set; } = [];

        [Id(3)] public BeforeLine? Current { get; set; }

        [Id(4)] public Dictionary<string, BeforeLine> ByName { get; set; } = [];

        [Id(6)] public List<BeforePayment> Payments { get; set; } = [];

        [Id(7)] public ConcurrentDictionary<string, BeforeLine> Hashed { get; set; } = [];

        [Id(8)] public Stack<BeforeLine> Stack { get; set; } = [];

        [Id(9)] public List<BeforeLine> Sorted { get; set => field = [.. value.OrderBy(line => line.Sku, StringComparer.Ordinal)]; } = [];

        [Id(10)] public (int Number, BeforeLine? Line) Pair { get; set; }

        [Id(11)] public int Price { get; set; }

        [Id(13)] public List<BeforeRank> Ranks { get; set; } = [];

        [Id(14)] public Dictionary<int, BeforeSlot> Slots { get; set; } = [];
    }

    [GenerateSerializer]
    internal sealed class After
    {
        [Id(0)] public AfterLine? Favourite { get; set; }

        [Id(1)] public List<AfterLine> Lines { get; set; } = [];

        [Id(2)] public ImmutableList<AfterEntry> Entries { get; set; } = [];

        [Id(3)] public AfterLine? Current { get; set; }

        [Id(4)] public Dictionary<string, AfterLine> ByName { get; set; } = [];

        [Id(5)] public AfterPayment? Refund { get; set; }

        [Id(6)] public List<AfterPayment> Payments { get; set; } = [];

        [Id(7)] public ConcurrentDictionary<string, AfterLine> Hashed { get; set; } = [];

        [Id(8)] public Stack<AfterLine> Stack { get; set; } = [];

        [Id(9)] public List<AfterLine> Sorted { get; set; } = [];

        [Id(10)] public (int Number, AfterLine? Line) Pair { get; set; }

        [Id(11)] public int Price { get; set; }

        [Id(12), FilledFrom(nameof(Price))] public decimal? ExactPrice { get; set; }

        [Id(13)] public List<AfterRank> Ranks { get; set; } = [];

        [Id(14)] public Dictionary<int, AfterSlot> Slots { get; set; } = [];

        [Id(30)] public int Credit { get; set; }

        [Id(300)] public List<AfterLine> Extras { get; set; } = [];

        public string Summary => $"{Lines.Count} lines";
    }

    [GenerateSerializer]
    internal sealed class BeforeLine
    {
        [Id(0)] public string Sku { get; set; } = "";

        [Id(1)] public int Count { get; set; }
    }

    [GenerateSerializer]
    internal sealed class AfterLine
    {
        [Id(0)] public string Sku { get; set; } = "";

        [Id(1)] public int Count { get; set; }

        [Id(2)] public int Discount { get; set; }

        [Id(3)] public string? Note { get; set; }
    }

    [GenerateSerializer]
    internal sealed record BeforeEntry(string Text, int Amount);

    [GenerateSerializer]
    internal sealed record AfterEntry(string Text, int Amount, int Fee);

    [GenerateSerializer]
    internal sealed record BeforeRank(int Rank, int Player);

    [GenerateSerializer]
    internal sealed record AfterRank(int Rank, int Player, int Prize);

    [GenerateSerializer]
    internal sealed record BeforeSlot(int Id, int Count);

    [GenerateSerializer]
    internal sealed record AfterSlot(int Id, int Count, int Weight);

    [GenerateSerializer]
    [JsonDerivedType(typeof(BeforeCard), "card"), JsonDerivedType(typeof(BeforeVoucher), "voucher")]
    internal abstract class BeforePayment;

    [GenerateSerializer]
    [JsonDerivedType(typeof(AfterCard), "card"), JsonDerivedType(typeof(AfterVoucher), "voucher")]
    internal abstract class AfterPayment
    {
        [Id(0)] public int Fee { get; set; }
    }

    [GenerateSerializer]
    internal sealed class BeforeCard : BeforePayment;

    [GenerateSerializer]
    internal sealed class AfterCard : AfterPayment
    {
        [Id(0)] public string? Bank { get; set; }
    }

    [GenerateSerializer]
    internal sealed class BeforeVoucher : BeforePayment;

    [GenerateSerializer]
    internal sealed class AfterVoucher : AfterPayment;
}
