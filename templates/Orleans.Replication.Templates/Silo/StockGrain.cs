public interface IStockGrain : IGrainWithStringKey
{
    ValueTask<int> Add(int count);

    ValueTask<bool> Reserve(int count);

    ValueTask<int> Available();
}

// Every silo has an activation, which answers the callers of that silo.
[Replicated]
public sealed class StockGrain([ReplicatedState("stock")] IReplicatedState<Stock> stock) : Grain, IStockGrain
{
    public ValueTask<int> Add(int count) => stock.ApplyAsync(new Add(count));

    public ValueTask<bool> Reserve(int count) => stock.ApplyAsync(new Reserve(count));

    public ValueTask<int> Available() => stock.ReadAsync(state => state.Available);
}

[GenerateSerializer, Immutable, Alias("Stock")]
public sealed record Stock
{
    [Id(0)] public int Available { get; init; }
}

// An operation runs on the leading silo. All silos store the new state. If it throws, nothing is written.
[GenerateSerializer, Immutable, Alias("Stock.Add")]
public sealed record Add([property: Id(0)] int Count) : IReplicatedOperation<Stock, int>
{
    public OperationResult<Stock, int> Apply(Stock state, in OperationContext context)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(Count);
        var available = checked(state.Available + Count);
        return (state with { Available = available }, available);
    }
}

[GenerateSerializer, Immutable, Alias("Stock.Reserve")]
public sealed record Reserve([property: Id(0)] int Count) : IReplicatedOperation<Stock, bool>
{
    public OperationResult<Stock, bool> Apply(Stock state, in OperationContext context)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(Count);
        return state.Available < Count ? (state, false) : (state with { Available = state.Available - Count }, true);
    }
}
