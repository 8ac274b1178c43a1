using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Providers.States;
using Orleans.Replication.Raft;
using Orleans.Replication.Serialization.Binary;
using Orleans.Serialization;
using static Orleans.Replication.Tests.Providers.States.Builds.ItemVersions;

// Obsolete: a member that the next build removes.
#pragma warning disable CS0618

namespace Orleans.Replication.Tests.Providers.States.Builds;

/// <summary>Operations as classes, on a leader of another build.</summary>
public sealed class OtherBuildTests
{
    private static readonly Added Owned = new(100, 3, new(1), "ann");
    private static readonly byte[] Key = StateKey.Encode(Rollout.Grain, "state");

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    public async Task An_operation_class_can_allow_the_loss_of_a_member()
    {
        var rollout = new Rollout(typeof(Added), typeof(First), isStrict: true);
        var state = rollout.State<Shelf<Added>>();

        await state.ApplyAsync(new StoreAnyway<Added>(Owned), Cancelled);

        Assert.Equal(Owned with { Owner = null }, state.Value.Item);
        Assert.Contains("does not have the member First.Owner", Assert.Single(rollout.Warnings), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Without_the_option_calls_that_lose_a_member_take_effect_and_share_one_warning()
    {
        var rollout = new Rollout(typeof(Added), typeof(First), isStrict: false);
        var state = rollout.State<Shelf<Added>>();

        Assert.Equal("Price=100 Size=1 Sold=3", await state.ApplyAsync(new StoreItem<Added>(Owned), Cancelled));
        await state.ApplyAsync(new StoreItem<Added>(Owned), Cancelled);

        Assert.Equal(Owned with { Owner = null }, state.Value.Item);
        Assert.Contains("does not have the member First.Owner", Assert.Single(rollout.Warnings), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_misreading_is_refused_also_without_StrictGrains()
    {
        var (argument, result) =
            (new Rollout(typeof(First), typeof(Fraction), false), new Rollout(typeof(Tally), typeof(ExactTally), false));

        await RefusedAsync(
            argument.State<Shelf<First>>().ApplyAsync(new StoreItem<First>(new(100, 3, new(1))), Cancelled), "Price");
        await RefusedAsync(result.State<int>().ApplyAsync(new Tally(), Cancelled), "Its result has another type");

        Assert.Equal((0, 0), (argument.State<Shelf<First>>().Version, result.State<int>().Version));
    }

    [Fact]
    public async Task Without_the_option_a_member_of_the_state_that_a_new_id_resets_only_causes_a_warning()
    {
        var rollout = new Rollout(typeof(First), typeof(Moved), isStrict: false);

        Assert.Equal(1, await rollout.State<Shelf<First>>().ApplyAsync(new VisitShelf<First>(), Cancelled));

        Assert.Contains("Sold has another id", Assert.Single(rollout.Warnings), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Without_the_option_a_member_of_the_operation_that_a_new_id_resets_only_causes_a_warning()
    {
        var rollout = new Rollout(typeof(First), typeof(Moved), isStrict: false);

        await rollout.State<Shelf<First>>().ApplyAsync(new StoreItem<First>(new(100, 3, new(1))), Cancelled);

        Assert.Contains("Sold has another id", Assert.Single(rollout.Warnings), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_refusal_names_the_operation_by_its_alias()
    {
        var state = new Rollout(typeof(Tally), typeof(ExactTally), isStrict: false).State<int>();

        var error = await Assert.ThrowsAsync<OperationNotYetAvailableException>(
            async () => await state.ApplyAsync(new Tally(), Cancelled));

        Assert.Contains(" Item", error.Message, StringComparison.Ordinal);
        Assert.DoesNotContain("hash", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_look_does_not_add_an_obsolete_member()
    {
        var rollout = new Rollout(typeof(Removed), typeof(Marked), isStrict: true);
        var state = rollout.State<Shelf<Removed>>();
        var version = await state.WriteAsync(new() { Item = new(100, null!), Visits = 7 }, null, Cancelled);

        Assert.Equal((7, version), (await state.ApplyAsync(new CountVisits<Removed>(), Cancelled), state.Version));
    }

    [Fact]
    public async Task A_look_adds_no_member_if_the_caller_would_lose_one()
    {
        var state = new Rollout(typeof(Added), typeof(AddedBelow), isStrict: true).State<Shelf<Added>>();
        await state.WriteAsync(new() { Item = Owned, Visits = 7 }, null, Cancelled);

        Assert.Equal((7, Owned), (await state.ApplyAsync(new CountVisits<Added>(), Cancelled), state.Value.Item));
    }

    [Fact]
    public async Task An_operation_may_decline_on_a_missing_state_that_is_null()
    {
        var state = new Rollout(typeof(First), typeof(First), isStrict: true).State<string>();

        Assert.Equal((false, 0), (await state.ApplyAsync(new Decline(), Cancelled), state.Version));
    }

    [Fact]
    public async Task An_obsolete_member_may_be_lost()
    {
        var state = new Rollout(typeof(Marked), typeof(Removed), isStrict: true).State<Shelf<Marked>>();
        await state.WriteAsync(new() { Item = new() { Price = 1, Sold = 2 } }, null, Cancelled);

        Assert.Equal("Price=100", await state.ApplyAsync(new StoreItem<Marked>(new() { Price = 100, Sold = 3 }), Cancelled));
    }

    [Fact]
    public async Task An_operation_that_only_looks_runs_and_erases_nothing()
    {
        var state = new Rollout(typeof(Added), typeof(First), isStrict: true).State<Shelf<Added>>();
        var version = await state.WriteAsync(new() { Item = Owned, Visits = 7 }, null, Cancelled);

        Assert.Equal(7, await state.ApplyAsync(new CountVisits<Added>(), Cancelled));

        Assert.Equal((version, Owned), (state.Version, state.Value.Item));
    }

    [Fact]
    public async Task A_refused_step_undoes_its_transaction_and_each_step_gets_its_layout()
    {
        var rollout = new Rollout(typeof(Added), typeof(First), isStrict: true);
        var (state, items) = (rollout.State<Shelf<Added>>(), rollout.Dictionary<Shelf<Added>>());
        GroupTransaction Storing(Added item) => new GroupTransaction()
            .Apply(state.Reference, new VisitShelf<Added>()).Apply(state.Reference, new VisitShelf<Added>())
            .Apply(items.Reference, new StoreItem<Added>(item), out _);

        await RefusedAsync(rollout.TransactAsync(Storing(Owned)), "First.Owner");
        await rollout.TransactAsync(Storing(Owned with { Owner = null }));

        Assert.Equal(2, state.Value.Visits);
    }

    /// <summary>In memory, the version of a state is the number of the command that wrote it.</summary>
    [Theory]
    [InlineData(typeof(First), 2)]
    [InlineData(typeof(Added), 3)]
    public async Task Only_the_first_call_on_another_build_is_repeated(Type leader, long commands)
    {
        var state = new Rollout(typeof(First), leader, isStrict: true).State<Shelf<First>>();

        await state.ApplyAsync(new VisitShelf<First>(), Cancelled);
        await state.ApplyAsync(new VisitShelf<First>(), Cancelled);

        Assert.Equal((commands, 2), (state.Version, state.Value.Visits));
    }

    [Fact]
    public void A_leader_of_an_earlier_release_reads_the_operation_and_skips_nine_bytes()
    {
        var (rollout, operation, bytes) =
            (new Rollout(typeof(Added), typeof(Added), true), new StoreItem<Added>(Owned), new FieldWriter());
        var serializer = rollout.GetRequiredService<Serializer>();

        rollout.GetRequiredService<OperationRunner>().Sender.Write<Shelf<Added>, string>(operation, bytes, Key);

        Assert.Equal(operation, serializer.Deserialize<object>(bytes.WrittenMemory));
        Assert.Equal(9, bytes.WrittenMemory.Length - Nesting.Check(bytes.WrittenMemory.Span, "", Key).Length);
    }

    [Fact]
    public async Task A_caller_of_an_earlier_release_gets_only_the_result()
    {
        var rollout = new Rollout(typeof(Added), typeof(First), isStrict: false);
        var serializer = rollout.GetRequiredService<Serializer>();
        var payload = StateCommand.Begin(StateCommandKind.Apply, []).Rest(
            serializer.SerializeToArray<object>(new StoreItem<Added>(Owned)));

        var answer =
            await rollout.Group.ProposeAsync(new Command(StatesTable.TableName, Key, payload.WrittenMemory), Cancelled);

        Assert.Equal(serializer.SerializeToArray("Price=100 Size=1 Sold=3"), answer.Payload.ToArray());
    }

    private static async Task RefusedAsync<T>(ValueTask<T> call, string reason) => Assert.Contains(
        reason, (await Assert.ThrowsAsync<OperationNotYetAvailableException>(call.AsTask)).Reason, StringComparison.Ordinal);

    [GenerateSerializer]
    internal sealed record Marked
    {
        [Id(0)]
        public int Price { get; init; }

        [Id(1), Obsolete("The next build removes it.")]
        public int Sold { get; init; }
    }

    [GenerateSerializer]
    internal sealed record CountVisits<T> : IReplicatedOperation<Shelf<T>, int>
    {
        public OperationResult<Shelf<T>, int> Apply(Shelf<T> state, in OperationContext context) => (state, state.Visits);
    }

    [GenerateSerializer]
    internal sealed record Tally : IReplicatedOperation<int, int>
    {
        public OperationResult<int, int> Apply(int state, in OperationContext context) => (state + 1, 100);
    }

    [GenerateSerializer]
    internal sealed record ExactTally : IReplicatedOperation<int, decimal>
    {
        public OperationResult<int, decimal> Apply(int state, in OperationContext context) => (state + 1, 100m);
    }

    [GenerateSerializer, AllowLostMembers]
    internal sealed record StoreAnyway<T>(T Item) : IReplicatedOperation<Shelf<T>, string>
    {
        public OperationResult<Shelf<T>, string> Apply(Shelf<T> state, in OperationContext context) => (state, state.Store(Item));
    }

    [GenerateSerializer]
    internal sealed record Decline : IReplicatedOperation<string, bool>
    {
        public OperationResult<string, bool> Apply(string state, in OperationContext context) => (state, false);
    }
}
