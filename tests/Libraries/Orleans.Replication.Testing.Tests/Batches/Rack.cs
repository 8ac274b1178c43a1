namespace Orleans.Replication.Testing.Tests.Batches;

[GenerateSerializer]
public class Rack
{
    [Id(0)]
    public List<int> Items { get; set; } = [];
}

[GenerateSerializer, BatchedOperations]
public sealed class BatchedRack : Rack;

public enum RackAction
{
    Add,
    RemoveLast,
    Reverse,
    Look,
    Replace,
    ThrowHalfway,
    Delete,
}

/// <summary>The same operation for both classes. Its result is the state's own list, which later ones change.</summary>
[GenerateSerializer]
public sealed record RackOperation<TRack>(RackAction Action, int Item) : IReplicatedOperation<TRack, List<int>>
    where TRack : Rack, new()
{
    public OperationResult<TRack, List<int>> Apply(TRack state, in OperationContext context)
    {
        switch (Action)
        {
            case RackAction.Add:
                state.Items.Add(Item);
                break;
            case RackAction.RemoveLast:
                // This throws for an empty rack.
                state.Items.RemoveAt(state.Items.Count - 1);
                break;
            case RackAction.Reverse:
                state.Items.Reverse();
                break;
            case RackAction.Replace:
                return (new TRack { Items = [Item, .. state.Items] }, state.Items);
            case RackAction.ThrowHalfway:
                state.Items.Add(Item);
                throw new InvalidOperationException($"It fails with {state.Items.Count} items.");
            case RackAction.Delete:
                context.DeleteState();
                break;
        }

        return (state, state.Items);
    }
}
