namespace Behaviours.Areas;

/// <summary>What the steps of a transaction get, and what their results do.</summary>
public static class Transfers
{
    [Behaviour]
    public static async Task PlainSteps(Facts facts, IReplicationGroup group)
    {
        var state = group.State<int>(facts);
        List<int> amounts = [1];
        var transaction = new GroupTransaction().Apply(state.Reference, new AddAmounts(amounts), out var step);
        amounts.Add(2);
        var result = await group.TransactAsync(transaction);
        facts.Note("a result of false is committed", (result.ResultOf(step), result.Committed));
        facts.Note("an argument that is filled after its step", await state.ReadAsync());
    }

    [Behaviour]
    public static async Task OwnContext(Facts facts, IReplicationGroup group) =>
        facts.Note("a context that an operation builds", await group.State<int>(facts).ApplyAsync(new BuildContext()));

    [GenerateSerializer, Alias("Transfers.AddAmounts")]
    public sealed record AddAmounts(List<int> Amounts) : IReplicatedOperation<int, bool>
    {
        public OperationResult<int, bool> Apply(int state, in OperationContext context) => (state + Amounts.Sum(), false);
    }

    [GenerateSerializer, Alias("Transfers.BuildContext")]
    public sealed record BuildContext : IReplicatedOperation<int, string>
    {
        public OperationResult<int, string> Apply(int state, in OperationContext context)
        {
            var own = new OperationContext { Index = 0, Timestamp = default, GrainId = default };
            return (state, $"{own.Index} {own.Timestamp.Ticks} {own.GrainId.IsDefault}");
        }
    }
}
