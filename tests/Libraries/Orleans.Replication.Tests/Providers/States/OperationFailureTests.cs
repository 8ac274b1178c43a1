using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Providers.States;
using Orleans.Replication.Raft;
using Orleans.Replication.Tests.Grains;
using Orleans.Replication.Tests.Groups;
using Orleans.Replication.Tests.Groups.States;
using Orleans.Runtime;
using Orleans.Serialization;

namespace Orleans.Replication.Tests.Providers.States;

/// <summary>Operations that go wrong, on three members: each is refused with its reason, nothing is written, and the group goes on, also after a restart.</summary>
public sealed class OperationFailureTests : IAsyncLifetime
{
    private static int _lastGrain;

    private readonly StateReference<Basket> _basket = NewState<Basket>();
    private readonly StateReference<Nest> _nest = NewState<Nest>();
    private TestGroup _group = null!;

    public async ValueTask InitializeAsync() => _group = await TestGroup.StartAsync(3, new() { EvaluationTimeout = TimeSpan.FromSeconds(3) });

    public ValueTask DisposeAsync() => _group.DisposeAsync();

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_state_that_becomes_nested_too_deep_is_refused()
    {
        var nest = Group.GetState(_nest);
        for (var i = 0; i < 5; i++)
            await nest.ApplyAsync(new Deepen(50), Cancelled);
        foreach (var levels in (int[])[50, 20_000])
        {
            var refused = await Assert.ThrowsAsync<OperationRejectedException>(async () => await nest.ApplyAsync(new Deepen(levels), Cancelled));
            Assert.Contains($"state 'state' of grain {_nest.Grain} has objects nested", refused.Message, StringComparison.Ordinal);
            Assert.Contains("the limit is 256 levels", refused.Message, StringComparison.Ordinal);
        }

        await CheckGroupAsync();
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task States_operations_and_results_that_are_nested_too_deep_are_refused()
    {
        var nest = Group.GetState(_nest);
        var deep = Nest.Of(1_000);
        await Assert.ThrowsAsync<ArgumentException>(async () => await nest.WriteAsync(deep, cancellationToken: Cancelled));
        await Assert.ThrowsAsync<ArgumentException>(async () => await nest.ApplyAsync(new AnswerDeep(1, deep), Cancelled));
        await Assert.ThrowsAsync<OperationRejectedException>(async () => await nest.ApplyAsync(new AnswerDeep(1_000), Cancelled));
        await Assert.ThrowsAsync<ArgumentException>(async () => await Group.TransactAsync(new GroupTransaction().Write(_nest, deep), Cancelled));
        await Assert.ThrowsAsync<ArgumentException>(
            async () => await Group.TransactAsync(new GroupTransaction().Apply(_nest, new AnswerDeep(1, deep), out _), Cancelled));
        var transaction = new GroupTransaction().Apply(_basket, new Add(1)).Apply(_nest, new Deepen(1_000));
        Assert.Equal(_nest.Grain, (await Assert.ThrowsAsync<TransactionRejectedException>(async () => await Group.TransactAsync(transaction, Cancelled))).Grain);

        // A peer that does not check what it proposes.
        var body = Services.GetRequiredService<Serializer>().SerializeToArray(deep);
        await Assert.ThrowsAsync<CommandFailedException>(async () => await ProposeAsync(StateCommandKind.Write, [FieldWriter.Format, .. body]));
        var operation = Services.GetRequiredService<Serializer>().SerializeToArray<object>(new AnswerDeep(1, deep));
        Assert.Equal(CommandStatus.Rejected, (await ProposeAsync(StateCommandKind.Apply, operation)).Status);

        Assert.Equal(0, (await nest.ReadVersionedAsync(cancellationToken: Cancelled)).Version);
        await CheckGroupAsync();
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task An_operation_that_does_not_return_is_refused()
    {
        try
        {
            var refused = await Assert.ThrowsAsync<OperationRejectedException>(async () => await Group.GetState(_basket).ApplyAsync(new RunForEver(), Cancelled));
            Assert.Contains("EvaluationTimeout", refused.Message, StringComparison.Ordinal);
            await CheckGroupAsync();
        }
        finally
        {
            RunForEver.End();
        }
    }

    [Theory]
    [InlineData(nameof(InsufficientMemoryException))]
    [InlineData(nameof(FileNotFoundException))]
    [InlineData(nameof(TypeInitializationException))]
    [Trait("Takes", "long")]
    public async Task An_operation_that_fails_because_of_a_problem_on_the_leader_is_refused(string kind)
    {
        var refused = await Assert.ThrowsAsync<OperationRejectedException>(async () => await Group.GetState(_basket).ApplyAsync(new FailLikeASilo(kind), Cancelled));
        Assert.EndsWith(kind, refused.ErrorType, StringComparison.Ordinal);
        await CheckGroupAsync();
    }

    [Fact]
    public async Task An_operation_that_the_leader_does_not_know_is_refused()
    {
        // As a silo of a newer build proposes it: an operation like 'Tests.Add', of a type that does not exist here.
        var unknown = Services.GetRequiredService<Serializer>().SerializeToArray<object>(new Add(1));
        "Tests.New"u8.CopyTo(unknown.AsSpan(unknown.AsSpan().IndexOf("Tests.Add"u8)));
        var result = await ProposeAsync(StateCommandKind.Apply, unknown);
        Assert.Equal(CommandStatus.Rejected, result.Status);
        var error = Assert.IsType<OperationNotYetAvailableException>(Rejection.Decode(result.Payload));
        Assert.Contains("Tests.New", error.Operation, StringComparison.Ordinal);
        await CheckGroupAsync();
    }

    /// <summary>Writes still work, all members have the same, and none has an alarm; also after a restart.</summary>
    private async Task CheckGroupAsync()
    {
        var state = NewState<Basket>();
        Assert.Equal(1, await Group.GetState(state).ApplyAsync(new Add(1), Cancelled));
        await Task.WhenAll(_group.Members.Select(member => member.StopAsync()));
        await Task.WhenAll(_group.Members.Select(member => member.StartAsync()));
        await _group.WaitForLeaderAsync();
        Assert.Equal(2, await Group.GetState(state).ApplyAsync(new Add(1), Cancelled));
        foreach (var member in _group.Members)
        {
            Assert.Equal(2, (await member.Transactions.GetState(state).ReadAsync(cancellationToken: Cancelled)).Total);
            Assert.Equal(0, (await member.Transactions.GetState(_basket).ReadVersionedAsync(cancellationToken: Cancelled)).Version);
            var status = member.Group.GetStatus();
            Assert.Null(status.Fault ?? status.Quarantine ?? status.Divergence);
        }
    }

    private async Task<CommandResult> ProposeAsync(StateCommandKind kind, byte[] body)
    {
        var payload = StateCommand.Begin(kind, OriginFormat.Encode(default)).Rest(body);
        return await _group.Members[0].Group.ProposeAsync(new Command(StatesTable.TableName, StateKey.Encode(_nest.Grain, _nest.StateName), payload.WrittenMemory), Cancelled);
    }

    private IReplicationGroup Group => _group.Members[0].Transactions;

    private IServiceProvider Services => _group.Members[0].Services;

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    private static StateReference<TState> NewState<TState>() => new(GrainId.Create("failure", $"{Interlocked.Increment(ref _lastGrain)}"), "state");
}
