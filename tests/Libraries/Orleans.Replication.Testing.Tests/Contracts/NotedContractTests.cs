using Newtonsoft.Json;
using Newtonsoft.Json.Converters;
using Orleans.Replication.Serialization.Contracts;

namespace Orleans.Replication.Testing.Tests.Contracts;

/// <summary>What the cluster keeps of the builds that have served, and how it judges the next one by that.</summary>
public sealed class NotedContractTests(Builds builds) : IClassFixture<Builds>
{
    private const string? Safe = null;

    private CatalogContract? _noted;

    internal enum Tier
    {
        Basic,
        Gold,
    }

    [Theory]
    [InlineData(Builds.Json)]
    [InlineData(Builds.Binary)]
    public void A_mark_changes_no_hash_but_is_noted_and_can_be_taken_back(string format)
    {
        var plain = builds.Describe(format, typeof(Before.Wallet));
        var marked = builds.Describe(format, typeof(Later.Wallet));
        var dropping = builds.Describe(format, typeof(After.Wallet));

        Serve(plain);
        AssertVerdict("first release a build that marks", dropping);
        Serve(marked);
        Assert.Single(_noted!.Served);
        AssertVerdict(Safe, dropping);
        Assert.Null(Judge(marked).Merged);
        Serve(plain);
        AssertVerdict("first release a build that marks", dropping);
    }

    [Theory]
    [InlineData(Builds.Json)]
    [InlineData(Builds.Binary)]
    public void After_a_marked_member_was_removed_only_a_build_with_the_mark_returns(string format)
    {
        const string Outdated = "It reads 'Wallet.Colour', which a later build has marked [Obsolete]";
        var plain = builds.Describe(format, typeof(Before.Wallet));
        var marked = builds.Describe(format, typeof(Later.Wallet));
        var dropping = builds.Describe(format, typeof(After.Wallet));

        Serve(plain, marked, dropping);
        AssertVerdict(Outdated, plain);
        AssertVerdict(Safe, marked);
        Serve(marked, marked);
        AssertVerdict(Outdated, plain);
        AssertVerdict(Safe, dropping);

        var own = new DeclaredContract(plain, plain.States.Values.Single(), "storage/Default");
        _noted = ContractRules.Next(ContractRules.Judge(own, _noted, [own.Permit]), [own.Permit], int.MaxValue);
        AssertVerdict(Safe, plain);
    }

    [Theory]
    [InlineData(Builds.Json)]
    [InlineData(Builds.Binary)]
    public void A_plain_removal_can_be_taken_back_unless_release_0_8_has_noted_it(string format)
    {
        var whole = builds.Describe(format, typeof(Edits.RemovedMember.Before));
        var removing = builds.Describe(format, typeof(Edits.RemovedMember.After));

        Serve(whole, removing);
        Assert.Equal((null, null), (Judge(whole).Break, Judge(whole).Returned));
        var text = ContractText.WithoutRemarks(ContractText.Write(_noted!.Unpack()!));
        _noted = _noted with { Packed = CatalogContract.Pack(ContractText.Parse(text)) };
        Assert.Equal((null, "'After.Gold'"), (Judge(whole).Break, Judge(whole).Returned));
    }

    [Fact]
    public void An_added_member_that_may_be_null_gets_a_note_unless_it_says_that_it_is_filled()
    {
        var before = builds.Describe(Builds.Json, typeof(Edits.FilledFromOldMember.Before));
        var after = builds.Describe(Builds.Json, typeof(Edits.FilledFromOldMember.After));

        Assert.Empty(Builds.Compare(before, after).Notes);
        var note = Assert.Single(Builds.Compare(before, Builds.Edit(after, "  #+ filled Gold2\n", "")).Notes);
        Assert.Contains("give it [FilledFrom]", note, StringComparison.Ordinal);
    }

    [Fact]
    public void A_rollback_retires_a_subclass_and_the_next_build_is_compared_with_it()
    {
        var second = builds.Describe(Builds.Json, typeof(Order));
        var first = Builds.Edit(second, $"  subclass {typeof(Voucher).FullName}\n", "");
        var withLevel = Builds.Edit(first, "  member Payment ", "  member Level int\n  member Payment ");
        Serve(first, second, first);
        AssertVerdict(Safe, withLevel);
        Serve(withLevel);

        AssertVerdict(Safe, Builds.Edit(second, "  member Payment ", "  member Level int\n  member Payment "));
        AssertVerdict("'Order.Payment(Voucher).Cents' looks like 'Value'", Builds.Edit(second, "member Value ", "member Cents "));
    }

    [Fact]
    public void A_rollback_retires_a_name_of_an_enum_and_a_new_name_may_not_take_its_number()
    {
        var second = builds.Describe(Builds.Json, typeof(Member));
        var first = Builds.Edit(second, "  value 1 Gold\n", "");
        var withOther = Builds.Edit(second, "value 1 Gold", "value 2 Silver");
        Serve(first, second, first);
        AssertVerdict(Safe, withOther);
        Serve(withOther);

        AssertVerdict(Safe, Builds.Edit(second, "value 1 Gold", "value 1 Gold\n  value 2 Silver"));
        AssertVerdict("stores Tier.Gold by its name", Builds.Edit(second, "value 1 Gold", "value 1 Golden\n  value 2 Silver"));
    }

    [Fact]
    public void A_private_member_with_an_id_changes_no_hash_and_its_edits_are_judged()
    {
        var build = builds.Describe(Builds.Json, typeof(Vault));
        var released = ContractText.Parse(ContractText.WithoutRemarks(ContractText.Write(build)));
        var renamed = Builds.Edit(build, "id-member _cents ", "id-member _balance ");
        var widened = Builds.Edit(build, "id-member _cents int", "id-member _cents long");
        var moved = Builds.Edit(build, "value 1 Gold", "value 2 Gold");
        Assert.Single(((ContractSet[])[build, released, renamed, moved]).Select(set => set.HashOf(set.States.Values.Single())).Distinct());

        Serve(released);
        AssertVerdict(Safe, build);
        Serve(build);

        Assert.Null(Judge(build).Merged);
        AssertVerdict("'Vault._balance' looks like '_cents'", renamed);
        AssertVerdict("Tier.Gold was stored as 1", moved);
        AssertVerdict(Safe, widened);
        Serve(widened);
        AssertVerdict(Safe, build);
    }

    /// <summary>Release 0.7.0 takes each remark for a comment, and writes the text without them.</summary>
    [Fact]
    public void A_text_without_its_remarks_is_a_whole_contract()
    {
        var second = builds.Describe(Builds.Json, typeof(Order));
        var first = Builds.Edit(second, $"  subclass {typeof(Voucher).FullName}\n", "");
        Serve(first, second, first);
        var text = ContractText.Write(_noted!.Unpack()!);

        var plain = ContractText.WithoutRemarks(text);

        Assert.Contains("Voucher", text, StringComparison.Ordinal);
        Assert.DoesNotContain("Voucher", plain, StringComparison.Ordinal);
        Assert.Equal(plain, ContractText.WithoutRemarks(ContractText.Write(first.Only(first.States.Values.Single()))));
    }

    private ContractVerdict Judge(ContractSet build) =>
        ContractRules.Judge(new(build, build.States.Values.Single(), "storage/Default"), _noted, permits: []);

    private void Serve(params ContractSet[] inOrder)
    {
        foreach (var build in inOrder)
            _noted = CatalogContract.Decode(ContractRules.Next(Judge(build), permits: [], int.MaxValue).Encode());
    }

    private void AssertVerdict(string? expected, ContractSet build)
    {
        if (expected is null)
            Assert.Null(Judge(build).Break);
        else
            Assert.Contains(expected, Judge(build).Break?.Text, StringComparison.Ordinal);
    }

    [GenerateSerializer]
    internal sealed class Vault
    {
        [Id(0)] private readonly int _cents = 5;
        [Id(1)] private readonly Tier _tier = Tier.Gold;

        public override string ToString() => $"{_cents} {_tier}";
    }

    [GenerateSerializer]
    internal abstract class Payment;

    [GenerateSerializer]
    internal sealed class Voucher : Payment
    {
        [Id(0)] public int Value { get; set; }
    }

    [GenerateSerializer]
    internal sealed class Order
    {
        [Id(0)] public Payment? Payment { get; set; }
    }

    [GenerateSerializer]
    internal sealed class Member
    {
        [Id(0), JsonConverter(typeof(StringEnumConverter))] public Tier Tier { get; set; }
    }

    internal static class Before
    {
        [GenerateSerializer]
        internal sealed class Wallet
        {
            [Id(0)] public string? Colour { get; set; }
        }
    }

    internal static class Later
    {
        [GenerateSerializer]
        internal sealed class Wallet
        {
            [Id(0), Obsolete("The next build drops it.")] public string? Colour { get; set; }
        }
    }

    internal static class After
    {
        [GenerateSerializer]
        internal sealed class Wallet
        {
            [Id(1)] public int Weight { get; set; }
        }
    }
}
