using Microsoft.Extensions.DependencyInjection;
using Orleans.Serialization;

namespace Orleans.Replication.Testing.Tests.Methods;

public abstract partial class MethodContract
{
    private static readonly DeepCopier Copier =
        new ServiceCollection().AddSerializer().BuildServiceProvider().GetRequiredService<DeepCopier>();

    private DictionaryReference<int, int> Items => new(Apples.Reference.Grain, "items");

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    [InlineData(4)]
    [InlineData(null)]
    public async Task A_result_of_false_cancels_its_own_change_and_all_other_steps(int? refusing)
    {
        var gate = Create<Gate>();

        var result = await group.TransactAsync(new GroupTransaction()
            .Require(Apples.Reference, version: 0)
            .Apply(Apples.Reference, s => s.Restock(1))
            .ApplyOrCancel(gate.Reference, s => s.Pass(refusing != 1))
            .ApplyOrCancel(gate.Reference, s => s.PassAsCopy(refusing != 2))
            .ApplyOrCancel(gate.Reference, new PassGate(refusing != 3))
            .ApplyOrCancel(Items, new PassGate(refusing != 4))
            .Apply(Apples.Reference, s => s.Restock(1), out var last));

        Assert.Equal((refusing is null, refusing, 0), (result.Committed, result.CancelledBy?.Step, result.Conflicts.Count));
        Assert.Equal(
            refusing is null ? (2, 3, 1L) : default,
            ((await Apples.ReadAsync()).Available, (await gate.ReadAsync()).Calls, await group.GetDictionary(Items).CountAsync()));
        if (result.CancelledBy is not { } step)
        {
            Assert.Equal(2, result.ResultOf(last));
            return;
        }

        Assert.Equal(refusing == 4 ? (Items.Grain, "items") : (gate.Reference.Grain, "state"), (step.Grain, step.StateName));
        Assert.Throws<InvalidOperationException>(() => result.ResultOf(last));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    [InlineData(4)]
    public async Task A_result_of_false_that_nobody_takes_rejects_the_transaction(int refusing)
    {
        var gate = Create<Gate>();

        var error = await Assert.ThrowsAsync<TransactionRejectedException>(async () => await group.TransactAsync(new GroupTransaction()
            .Apply(Apples.Reference, s => s.Restock(1))
            .Apply(gate.Reference, s => s.Pass(refusing != 1))
            .Apply(gate.Reference, s => s.PassAsCopy(refusing != 2))
            .Apply(gate.Reference, new PassGate(refusing != 3))
            .Apply(Items, new PassGate(refusing != 4))));

        Assert.Contains($"Step {refusing} has returned false", error.Message, StringComparison.Ordinal);
        Assert.Equal(refusing == 4 ? "items" : "state", error.StateName);
        Assert.Equal(
            default, ((await Apples.ReadAsync()).Available, (await gate.ReadAsync()).Calls, await group.GetDictionary(Items).CountAsync()));
    }

    [Fact]
    public async Task A_result_of_false_that_is_discarded_or_taken_is_committed_with_its_change()
    {
        var gate = Create<Gate>();

        var result = await group.TransactAsync(new GroupTransaction()
            .Apply(gate.Reference, s => s.Pass(true))
            .Apply(gate.Reference, s => s.Pass(false), out _)
            .Apply(gate.Reference, s => s.PassAsCopy(false), out _)
            .Apply(gate.Reference, new PassGate(false), out var taken)
            .Apply(Items, new PassGate(false), out _));

        Assert.False(result.ResultOf(taken));
        Assert.Equal((4, 1L), ((await gate.ReadAsync()).Calls, await group.GetDictionary(Items).CountAsync()));
    }

    [Fact]
    public async Task A_failed_condition_comes_before_a_cancellation()
    {
        var result = await group.TransactAsync(
            new GroupTransaction().ApplyOrCancel(Apples.Reference, s => s.Reserve(1)).RequireExists(Apples.Reference));

        Assert.Single(result.Conflicts);
        Assert.Null(result.CancelledBy);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_transaction_ignores_later_changes_of_its_objects(bool hasCopier)
    {
        var (written, ofMethod, ofClass) = (Create<Gate>(), Create<Gate>(), Create<Gate>());
        var gates = new DictionaryReference<int, Gate>(Items.Grain, "gates");
        var queue = new LogReference<Gate>(Items.Grain, "queue");
        var (value, operation) = (new Gate { Calls = 1 }, new PassGate(true));
        IReadOnlyList<Gate> list = [value];
        var transaction = (hasCopier ? new GroupTransaction(Copier) : new())
            .Write(written.Reference, value).Set(gates, 1, value).Enqueue(queue, value)
            .Apply(ofMethod.Reference, s => s.Follow(value, list, Priority.High))
            .Apply(ofClass.Reference, operation, out var onState).Apply(Items, operation, out var onItems);

        (value.Calls, operation.IsOpen) = (2, false);
        var result = await group.TransactAsync(transaction);

        Assert.Equal((true, true), (result.ResultOf(onState), result.ResultOf(onItems)));
        Assert.Equal((1, 2), ((await written.ReadAsync()).Calls, (await ofMethod.ReadAsync()).Calls));
        Assert.Equal(1, (await group.GetDictionary(gates).TryGetValueAsync(1))?.Value.Calls);
        Assert.Equal(1, (await group.GetQueue(queue).TryPeekAsync())?.Value.Calls);
    }

    [Fact]
    public async Task A_transaction_keeps_each_content_of_a_reused_buffer()
    {
        var blobs = new DictionaryReference<int, byte[]>(Items.Grain, "blobs");
        var transaction = new GroupTransaction();
        var buffer = new byte[1];
        for (buffer[0] = 1; buffer[0] <= 3; buffer[0]++)
            transaction.Set(blobs, buffer[0], buffer);

        await group.TransactAsync(transaction);

        for (byte number = 1; number <= 3; number++)
            Assert.Equal(number, (await group.GetDictionary(blobs).TryGetValueAsync(number))?.Value.Single());
    }

    [Fact]
    public async Task An_empty_context_has_the_values_of_the_running_operation_and_a_built_one_keeps_its_own()
    {
        var empty = ShowContexts.Show();
        string[][] seen =
            [await Create<Gate>().ApplyAsync(new ShowContexts()), await group.GetDictionary(Items).ApplyAsync(new ShowContexts())];

        Assert.All(seen, contexts => Assert.Equal([contexts[0], contexts[0], empty], contexts));
        Assert.All(seen, contexts => Assert.NotEqual(empty, contexts[0]));
        Assert.Equal(empty, ShowContexts.Show());
    }

    [Fact]
    public async Task An_argument_may_call_a_method_that_takes_a_span()
    {
        var gate = Create<Gate>();
        int[] numbers = [1, 2], first = [1];
        string[] names = ["ann"];
        Priority[] priorities = [Priority.Low];

        Assert.True(await gate.ApplyAsync(s => s.Pass(numbers.Contains(2) && names.Contains("ann"))));
        Assert.False(await gate.ApplyAsync(s => s.Pass(priorities.Contains(Priority.High) || numbers.SequenceEqual(first))));
        Assert.True(await gate.ApplyAsync(s => s.Pass(first.All(one => numbers.Contains(one)) && numbers.StartsWith(first))));
        Assert.Equal(3, await Apples.ApplyAsync(s => s.Restock(names[numbers.IndexOf(1)].Length)));
    }
}

/// <summary>Its operations change it also when they return false.</summary>
[GenerateSerializer, Alias("Methods.Gate")]
public sealed class Gate
{
    [Id(0)] public int Calls { get; set; }

    [Operation]
    public bool Pass(bool isOpen) => ++Calls > 0 && isOpen;

    [Operation]
    public OperationResult<Gate, bool> PassAsCopy(bool isOpen) => (new() { Calls = Calls + 1 }, isOpen);

    [Operation]
    public void Follow(Gate one, IReadOnlyList<Gate> more, Priority factor) => Calls = (one.Calls + more[0].Calls) * (int)factor;
}

[GenerateSerializer, Alias("Methods.PassGate")]
public sealed class PassGate(bool isOpen) : IReplicatedOperation<Gate, bool>, IDictionaryOperation<int, int, bool>
{
    [Id(0)] public bool IsOpen { get; set; } = isOpen;

    public OperationResult<Gate, bool> Apply(Gate state, in OperationContext context) => state.PassAsCopy(IsOpen);

    public bool Apply(IDictionaryItems<int, int> items, in OperationContext context)
    {
        items.Set(1, 1);
        return IsOpen;
    }
}

[GenerateSerializer, Alias("Methods.ShowContexts")]
public sealed class ShowContexts : IReplicatedOperation<Gate, string[]>, IDictionaryOperation<int, int, string[]>
{
    public static string Show(OperationContext context = default) =>
        $"{context.Index} {context.Timestamp:O} {context.GrainId}";

    public OperationResult<Gate, string[]> Apply(Gate state, in OperationContext context) => (state, All(context));

    public string[] Apply(IDictionaryItems<int, int> items, in OperationContext context) => All(context);

    private static string[] All(OperationContext own) =>
        [Show(own), Show(), Show(new() { Index = 0, Timestamp = default, GrainId = default })];
}
