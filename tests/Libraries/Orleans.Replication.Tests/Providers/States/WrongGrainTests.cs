using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups;
using Orleans.Replication.Providers.States;
using Orleans.Replication.Tests.Grains;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Providers.States;

/// <summary>What a developer who has got something wrong is told, and that it stays without consequences.</summary>
public sealed class WrongGrainTests(OneSilo one) : IClassFixture<OneSilo>
{
    [Theory]
    [InlineData("WrongType", "but its type is Orleans.Replication.Tests.Grains.Basket. Change the type to IReplicatedState<TState>,")]
    [InlineData("SameName", "and another parameter of the same constructor uses the same state. Give each state a different name.")]
    [InlineData("Nameless", "Specify a name for the state and for the group.")]
    [InlineData("UnknownGroup", "has no replication group 'elsewhere', only 'default'. Add the name to RaftReplicationOptions.Groups on every silo.")]
    [InlineData("LinearizableAndOld", "with MaxStaleness, but its Consistency is Linearizable. Set Consistency = ReadConsistency.Stale too.")]
    [InlineData("Endless", "with MaxStaleness 'soon', which is not a valid duration. Write hours, minutes and seconds, for example \"00:00:05\".")]
    public async Task A_wrong_declaration_of_a_state_fails_the_call_with_the_solution(string grain, string message)
    {
        var wrong = one.Silo.Grains.GetGrain<IWrongGrain>("g", $"Orleans.Replication.Tests.Grains.{grain}Grain");
        var error = await Assert.ThrowsAnyAsync<Exception>(async () => await wrong.Call());
        for (var cause = error; cause is not null; cause = cause.InnerException)
            error = cause;
        Assert.Contains(message, Assert.IsType<ReplicationConfigurationException>(error).Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_grain_that_changes_a_returned_value_does_not_change_the_state_of_operations()
    {
        var grain = one.Silo.Grains.GetGrain<IBagGrain>("reader");
        Assert.Equal(1, await grain.Put("a"));
        await grain.SpoilWhatWasRead();
        Assert.Equal(2, await grain.Put("b"));
    }

    [Fact]
    public async Task An_operation_that_changes_its_argument_and_throws_has_no_effect()
    {
        var grain = one.Silo.Grains.GetGrain<IBagGrain>("operation");
        Assert.Equal(1, await grain.Put("a"));
        await Assert.ThrowsAsync<OperationRejectedException>(async () => await grain.PutAndThrow());
        Assert.Equal(2, await grain.Put("b"));
    }

    [Fact]
    public async Task A_result_that_cannot_be_serialized_rejects_the_operation_and_the_group_continues()
    {
        var grain = one.Silo.Grains.GetGrain<IBagGrain>("result");
        Assert.Equal(1, await grain.Put("a"));
        await Assert.ThrowsAsync<OperationRejectedException>(async () => await grain.AnswerTheUnserializable());
        Assert.Equal(2, await grain.Put("b"));
        Assert.Null(one.Silo.Group.GetStatus().Fault);
    }

    [Fact]
    public async Task A_state_that_cannot_be_read_as_its_type_fails_only_the_call()
    {
        var grain = one.Silo.Grains.GetGrain<IReplicatedBasketGrain>("damaged");
        var group = one.Silo.Services.GetRequiredKeyedService<IGroupClient>(ReplicationGroups.Default);
        var unguarded = new ReplicatedState<Guid>(group, new(grain.GetGrainId(), "basket"), holder: null, one.Silo.Services);
        await unguarded.WriteAsync(Guid.NewGuid(), expectedVersion: null, TestContext.Current.CancellationToken);
        var error = await Assert.ThrowsAsync<ReplicationConfigurationException>(async () => await grain.ReadTotal(ReadConsistency.Stale));
        Assert.Contains("cannot be read as Orleans.Replication.Tests.Grains.Basket", error.Message, StringComparison.Ordinal);
        Assert.Null(one.Silo.Group.GetStatus().Fault);
    }
}
