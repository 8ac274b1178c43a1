using System.Collections.Immutable;
using System.Linq.Expressions;

namespace Orleans.Replication.Testing.Tests.Methods;

/// <summary>
/// Calls during a rollout. A call on a class of <see cref="Older"/> runs on that of <see cref="Newer"/>, and the reverse.
/// </summary>
[Trait("Takes", "medium")]
public sealed class TwoBuildsTests(TwoBuilds builds) : IClassFixture<TwoBuilds>
{
    private static readonly Dictionary<string, Action<Newer.Cart>> Uses = new()
    {
        ["Cart.Discount"] = cart => cart.Discount = 0,
        ["Cart.Owner"] = cart => cart.Owner = "ann",
        ["Cart.Tags"] = cart => cart.Tags.Add("gift"),
        ["Cart.Notes"] = cart => cart.Notes = ["urgent"],
        ["Cart.Address"] = cart => cart.Address = new("Oslo"),
        ["Cart.Former"] = cart => cart.Former = new List<Newer.Address> { new("Oslo") },
        ["Cart.Label"] = cart => cart.Label = new Newer.Urgent(),
        ["Entry.Note"] = cart => cart.Entries["b"] = new(1, "a"),
        ["Entry.Note in a surrogate"] = cart => cart.Saved = ImmutableDictionary<int, Newer.Entry>.Empty.Add(1, new(1, "a")),
        ["Entry.Note in an interface"] = cart => cart.Wished = new Dictionary<int, Newer.Entry> { [1] = new(1, "a") },
        ["Card.IsVerified"] = cart => cart.Payment = new Newer.Card { IsVerified = true },
    };

    private readonly GrainId _grain = GrainId.Create("shop", Guid.NewGuid().ToString());

    public static TheoryData<string> NewMembers => [.. Uses.Keys];

    private IReplicatedState<Older.Account> Old => State<Older.Account>();

    private IReplicatedState<Newer.Account> New => State<Newer.Account>();

    [Fact]
    public async Task A_renamed_class_and_method_run_by_their_former_names() =>
        Assert.Equal(("opened", "opened"), (await Old.ApplyAsync(a => a.Open()), await New.ApplyAsync(a => a.Create())));

    [Fact]
    public async Task Parameters_in_another_order_get_the_right_values() => Assert.Equal(
        ("ann to bob", "ann to bob"),
            (await Old.ApplyAsync(a => a.Send("ann", "bob")), await New.ApplyAsync(a => a.Send("bob", "ann"))));

    [Fact]
    public async Task A_further_optional_parameter_gets_its_default() =>
        Assert.Equal("paid 5 High", await Old.ApplyAsync(a => a.Pay(5)));

    [Fact]
    public async Task An_argument_with_its_default_value_needs_no_parameter() =>
        Assert.Equal("paid 5", await New.ApplyAsync(a => a.Pay(5)));

    [Fact]
    public async Task Any_other_argument_needs_a_parameter_and_a_required_parameter_an_argument()
    {
        await RefusedAsync(New, a => a.Pay(5, true), "no parameter 'dryRun'");
        await RefusedAsync(New, a => a.Lend(5, 0), "no parameter 'days'");
        await RefusedAsync(Old, a => a.Lend(5), "needs the argument 'days'");
    }

    [Fact]
    public async Task Another_type_of_a_parameter_or_of_the_result_is_refused()
    {
        await RefusedAsync(Old, a => a.Limit(100), "parameter 'amount'");
        await RefusedAsync(New, a => a.Limit(100), "parameter 'amount'");
        await RefusedAsync(Old, a => a.Rank(1), "parameter 'level'");
        await RefusedAsync(New, a => a.Rank(Newer.Level.High), "parameter 'level'");
        await RefusedAsync(Old, a => a.Balance(), "returns System.Decimal");
        await RefusedAsync(New, a => a.Balance(), "returns System.Int32");
    }

    [Fact]
    public async Task A_method_that_the_leader_lacks_is_refused_by_its_name() =>
        Assert.Equal("Account.Close", (await RefusedAsync(New, a => a.Close(), "no operation with this name")).Operation);

    [Fact]
    public async Task An_appended_value_of_an_enum_is_refused_only_as_an_argument()
    {
        Assert.Equal("Fast", await Old.ApplyAsync(a => a.Ship(Older.Speed.Fast)));
        Assert.Equal("Fast", await New.ApplyAsync(a => a.Ship(Newer.Speed.Fast)));
        await RefusedAsync(New, a => a.Ship(Newer.Speed.Express), "parameter 'speed'");
    }

    [Fact]
    public async Task An_enum_whose_numbers_have_changed_is_refused()
    {
        List<Newer.Outcome> outcomes = [Newer.Outcome.SoldOut];

        await RefusedAsync(Old, a => a.Sell(), "Outcome.SoldOut has another number");
        await RefusedAsync(New, a => a.Report(outcomes), "Outcome.SoldOut has another number");
    }

    [Fact]
    public async Task A_member_of_another_type_is_refused_in_an_argument_a_result_and_the_state()
    {
        await RefusedAsync(Old, a => a.Charge(new(100)), "Fee.Amount has another type");
        await RefusedAsync(New, a => a.Charge(new(100)), "Fee.Amount has another type");
        await RefusedAsync(Old, a => a.Due(), "Fee.Amount has another type");

        var wallet = State<Newer.Wallet>();
        var error = await Assert.ThrowsAsync<OperationNotYetAvailableException>(
            async () => await wallet.ApplyAsync(w => w.Fill()));
        Assert.Equal(("Wallet.Fill", "Its Wallet.Money has another type."), (error.Operation, error.Reason));
        Assert.False((await wallet.ReadVersionedAsync()).Exists);
    }

    [Fact]
    public async Task A_member_that_an_inserted_parameter_has_moved_is_refused()
    {
        await RefusedAsync(Old, a => a.Move(new(1, 2)), "Route.To has another id or position");
        await RefusedAsync(New, a => a.Move(new(1, 2, 0)), "Route.To has another id or position");
    }

    [Fact]
    public async Task A_new_member_of_an_argument_is_refused_only_if_it_is_used()
    {
        IReadOnlyList<Newer.Order> plain = [new("tea")], gift = [new("tea"), new("cup", IsGift: true)];
        Older.Order[] former = [new("tea")];

        Assert.Equal("bought tea False", await Old.ApplyAsync(a => a.Buy(former)));
        Assert.Equal("bought tea", await New.ApplyAsync(a => a.Buy(plain)));
        await RefusedAsync(New, a => a.Buy(gift), "Order.IsGift");
    }

    [Fact]
    public async Task A_result_that_lacks_a_member_of_the_caller_is_refused()
    {
        Assert.Equal(new("tea"), await Old.ApplyAsync(a => a.Last()));
        Assert.Null(await New.ApplyAsync(a => a.None()));
        await RefusedAsync(New, a => a.Last(), "Order.IsGift");
    }

    [Fact]
    public async Task Unused_new_members_of_the_state_disturb_nothing()
    {
        var cart = State<Newer.Cart>();
        Assert.Equal(1, await cart.ApplyAsync(c => c.Add(1)));

        // The key is the same object as the owner, so Orleans writes the owner as a reference to it.
        var saved = ImmutableDictionary<int, Newer.Entry>.Empty.Add(1, new(1));
        await cart.WriteAsync(
            new() { Sum = 1, Entries = { ["nobody"] = new(1) }, Payment = new Newer.Card(), Saved = saved, Wished = saved });

        Assert.Equal(3, await cart.ApplyAsync(c => c.Add(2)));
        Assert.Equal((3L, "nobody"), await cart.ReadAsync(c => (c.Sum, c.Owner)));
    }

    [Theory]
    [MemberData(nameof(NewMembers))]
    public async Task A_used_new_member_of_the_state_is_not_lost(string member)
    {
        var (cart, value) = (State<Newer.Cart>(), new Newer.Cart { Entries = { ["a"] = new(1) } });
        Uses[member](value);
        await cart.WriteAsync(value);

        await RefusedAsync(cart, c => c.Add(1), $"does not have the member {member.Split(' ')[0]},");
        await Assert.ThrowsAsync<OperationNotYetAvailableException>(
            async () => await builds.Caller.TransactAsync(new GroupTransaction().Apply(cart.Reference, c => c.Add(1))));
    }

    [Fact]
    public async Task The_items_of_a_grid_disturb_a_call_only_if_they_use_a_new_member()
    {
        var cart = State<Newer.Cart>();
        await cart.WriteAsync(new() { Grid = new Newer.Entry[,] { { new(1) } } });
        Assert.Equal(1, await cart.ApplyAsync(c => c.Add(1)));
        await cart.WriteAsync(new() { Grid = new Newer.Entry[,] { { new(1, "a") } } });

        await RefusedAsync(cart, c => c.Add(1), "does not have the member");
    }

    [Fact]
    public async Task A_new_subclass_is_not_read_as_its_base_class()
    {
        var parcel = State<Newer.Parcel>();
        Newer.Label[] plain = [new()], fragile = [new Newer.Fragile()];
        Assert.Equal(1, await parcel.ApplyAsync(p => p.Pack(plain)));

        await RefusedAsync(parcel, p => p.Pack(fragile), "does not have the class");
        await parcel.WriteAsync(new() { Label = fragile[0] });
        await RefusedAsync(parcel, p => p.Pack(plain), "does not have the class");
    }

    /// <summary>No silo has had the mark, so no contract lets a save drop the member.</summary>
    [Fact]
    public async Task An_old_caller_with_an_obsolete_member_works_on_a_new_leader()
    {
        var cart = State<Older.Cart>();
#pragma warning disable CS0618 // The newer build has removed it.
        await cart.WriteAsync(new() { Total = 1, Coupon = "spring" });

        Assert.Equal(3, await cart.ApplyAsync(c => c.Add(2)));
        Assert.Equal((3, "spring"), await cart.ReadAsync(c => (c.Total, c.Coupon)));
#pragma warning restore CS0618
    }

    [Fact]
    public async Task A_method_that_only_looks_keeps_members_that_neither_its_caller_nor_the_leader_has()
    {
        var group = new InMemoryReplicationGroup();
        var (newer, older) = (group.GetState(At<Newer.Cart>()), group.GetState(At<Older.Cart>()));
        var version = await newer.WriteAsync(new() { Sum = 5, Owner = "ann" });

        Assert.Equal(5, await older.ApplyAsync(c => c.Add(0)));
        Assert.Equal((version, "ann"), (newer.Version, newer.Value.Owner));

        Assert.Equal(6, await older.ApplyAsync(c => c.Add(1)));
        Assert.Equal(6, newer.Value.Sum);
    }

    private static async Task<OperationNotYetAvailableException> RefusedAsync<TState, TResult>(
        IReplicatedState<TState> state, Expression<Func<TState, TResult>> call, string reason)
    {
        var version = (await state.ReadVersionedAsync()).Version;
        var error = await Assert.ThrowsAsync<OperationNotYetAvailableException>(async () => await state.ApplyAsync(call));
        Assert.Contains(reason, error.Reason, StringComparison.Ordinal);
        Assert.Equal(version, (await state.ReadVersionedAsync()).Version);
        return error;
    }

    private StateReference<T> At<T>() => new(_grain, typeof(T).Name);

    private IReplicatedState<T> State<T>() => builds.Caller.GetState(At<T>());
}
