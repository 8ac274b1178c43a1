using CsCheck;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Providers.States;
using Orleans.Replication.Raft;
using Orleans.Replication.Serialization.Builds;
using Orleans.Replication.Testing.States;
using Orleans.Replication.Tests.Grains;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Providers.States;

/// <summary>The bytes of the call of a method, as a leader gets them.</summary>
public sealed class MethodCallTests
{
    private static readonly byte[] Key = StateKey.Encode(GrainId.Create("shop", "1"), "basket");

    private readonly OperationRunner _runner = StateServices.Shared.GetRequiredService<OperationRunner>();
    private readonly byte[] _call;

    public MethodCallTests()
    {
        var transaction = new GroupTransaction().Apply(
            new StateReference<Basket>(GrainId.Create("shop", "1"), "basket"), basket => basket.Double());
        var command =
            TransactionEncoder.Of(transaction, ReplicationGroups.Default, guard: null, StateServices.Shared).Encode([]);
        _call = TransactionBody.Parse(StateCommand.Parse(command.Payload).Body).Steps[0].Body.ToArray();
    }

    [Fact]
    public void Messages_name_the_method() =>
        Assert.StartsWith(
            "operation Basket.Double on ", new StatesTable(_runner).Describe(CommandOf(_call)), StringComparison.Ordinal);

    [Fact]
    public async Task A_leader_of_a_release_without_methods_refuses_the_call()
    {
        // Such a leader does not have the type of the call.
        "MethodNone"u8.CopyTo(_call.AsSpan(_call.AsSpan().IndexOf("MethodCall"u8)));

        Assert.IsType<OperationNotYetAvailableException>(Rejection.Decode((await RunAsync(_call)).Payload));
    }

    [Fact]
    public async Task A_leader_of_a_release_without_cancelling_steps_refuses_them()
    {
        var written = new FieldWriter();
        new TransactionBody([], [new(StateCommandKind.Apply, Key, _call) { Cancels = true }]).Write(written);
        var reader = FieldReader.Body(written.WrittenMemory);
        var (_, _, _, _, body) = (reader.Count(), reader.Count(), reader.Byte(), reader.Bytes(), reader.Bytes());

        // Such a leader runs the whole body of the step as an operation.
        var error = Rejection.Decode((await RunAsync(body.ToArray())).Payload);

        Assert.Contains("ApplyOrCancel", Assert.IsType<OperationNotYetAvailableException>(error).Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_damaged_layout_is_accepted_or_refused_as_another_build()
    {
        var layout = _runner.Sender.Write<Basket, long>(_runner.Read(_call, Key).Operation, new FieldWriter(), Key);
        await Gen.Select(Gen.Int[0, layout.Length - 1], Gen.Byte, Gen.Bool).SampleAsync(async (position, value, isCut) =>
        {
            byte[] changed = [.. layout[..position], value, .. isCut ? [] : layout[(position + 1)..]];
            var damaged = new FieldWriter().Rest(_call.AsSpan(..^sizeof(long))).Int64(
                OperationLayout.HashOf(changed)).Rest(changed).ToArray();
            if (await RunAsync(damaged) is { Status: not CommandStatus.Ok } refused)
                Assert.IsType<OperationNotYetAvailableException>(Rejection.Decode(refused.Payload));
        }, iter: 2_000);
    }

    [Fact]
    public async Task A_request_for_the_check_that_is_cut_off_is_refused_as_another_build() =>
        Assert.IsType<OperationNotYetAvailableException>(Rejection.Decode((await RunAsync(_call[..^1])).Payload));

    private static Command CommandOf(byte[] call) =>
        new(StatesTable.TableName, Key, StateCommand.Begin(StateCommandKind.Apply, []).Rest(call).WrittenMemory);

    private ValueTask<CommandResult> RunAsync(byte[] call) =>
        new InMemoryGroup(ReplicationGroups.Default, _runner, TimeProvider.System).ProposeAsync(
            CommandOf(call), CancellationToken.None);
}
