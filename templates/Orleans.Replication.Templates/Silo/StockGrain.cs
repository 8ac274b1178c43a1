public interface IStockGrain : IGrainWithStringKey
{
    ValueTask<int> Add(int count);

    ValueTask<bool> Reserve(int count);

    ValueTask<int> Available();
}

// A replicated grain, for a state that many callers share. Every silo has an activation, which answers its own callers.
[Replicated]
public sealed class StockGrain([ReplicatedState("stock")] IReplicatedState<Stock> stock) : Grain, IStockGrain
{
    public ValueTask<int> Add(int count) => stock.ApplyAsync(s => s.Add(count));

    public ValueTask<bool> Reserve(int count) => stock.ApplyAsync(s => s.Reserve(count));

    public ValueTask<int> Available() => stock.ReadAsync(state => state.Available);
}

[GenerateSerializer, Alias("Stock")]
public sealed record Stock
{
    [Id(0)] public int Available { get; set; }

    // An operation runs on the leading silo. All silos store the new state. If it throws, nothing is written.
    [Operation]
    public int Add(int count)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(count);
        return Available = checked(Available + count);
    }

    [Operation]
    public bool Reserve(int count)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(count);
        if (Available < count)
            return false;
        Available -= count;
        return true;
    }
}
