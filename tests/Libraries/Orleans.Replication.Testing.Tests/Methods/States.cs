namespace Orleans.Replication.Testing.Tests.Methods;

public enum Priority { Low, High }

public interface IPrice;

[GenerateSerializer, Alias("Methods.Line")]
public sealed record Line(string Item, int Count) : IPrice;

[GenerateSerializer, Alias("Methods.Shelf")]
public class Shelf
{
    [Id(0)] public int Available { get; protected set; }

    [Operation]
    public virtual int Restock(int count) => Available += count;

    [Operation]
    public void Take(int count)
    {
        Available -= count;
        ArgumentOutOfRangeException.ThrowIfNegative(Available);
    }
}

[GenerateSerializer, Alias("Methods.Stock")]
public sealed class Stock : Shelf
{
    [Id(0)] public List<Line> Lines { get; private set; } = [];

    public override int Restock(int count) => base.Restock(checked(count + Lines.Count));

    [Operation]
    public bool Reserve(int count)
    {
        if (Available < count)
            return false;
        Available -= count;
        return true;
    }

    [Operation]
    public IReadOnlyList<Line> Note(IReadOnlyList<Line> lines)
    {
        Lines.AddRange(lines);
        return [.. Lines];
    }

    [Operation]
    public string Show(
        int? limit, string? note, decimal price = 2.5m, Priority? priority = Priority.High, TimeSpan wait = default) =>
        $"{Available} {limit} {note} {price} {priority} {wait.Ticks}";

    [Operation]
    public Priority Raise(Priority priority) => priority + Available + 1;

    [Operation]
    public IPrice Echo(IPrice price) => Lines.FirstOrDefault() ?? price;

    [Operation]
    public (long, GrainId) Stamp(OperationContext context = default)
    {
        Available++;
        return (context.Index, context.GrainId);
    }

    [Operation]
    public GrainId Owner(in OperationContext context = default) => Available == 0 ? context.GrainId : default;

    [Operation]
    public int Send(WithoutSerializer value) => Available += value.GetHashCode();

    [Operation]
    public WithoutSerializer? Receive() => Available++ == 0 ? new() : null;

    [Operation]
    public int Close(bool fails, OperationContext context = default)
    {
        context.DeleteState();
        return fails ? throw new InvalidOperationException("It stays open.") : Available;
    }

    [Operation]
    public int CloseWithoutContext() => Close(fails: false);

    public int Unmarked() => Available;
}

[GenerateSerializer, Immutable, Alias("Methods.Discard")]
public sealed record Discard : IReplicatedOperation<Stock, bool>, IDictionaryOperation<int, int, bool>
{
    public OperationResult<Stock, bool> Apply(Stock state, in OperationContext context)
    {
        context.DeleteState();
        return default;
    }

    public bool Apply(IDictionaryItems<int, int> items, in OperationContext context) => Apply(new Stock(), context).Result;
}

[GenerateSerializer, Immutable, Alias("Methods.Score")]
public sealed record Score
{
    [Id(0)] public int Points { get; init; }

    [Operation]
    public OperationResult<Score, int> Add(int points) => (this with { Points = Points + points }, Points + points);

    [Operation]
    public OperationResult<Score, bool> Slip() => Points > 0 ? default : (this, false);
}

[GenerateSerializer, Alias("Methods.Meter")]
public record struct Meter
{
    [Id(0)] public int Count { get; private set; }

    [Operation]
    public int Add(int count) => Count += count;
}

public interface IStockGrain : IGrainWithStringKey
{
    ValueTask<int> Restock(int count);

    ValueTask<bool> Reserve(int count);

    Task Count();
}

[Replicated]
public sealed class StockGrain([ReplicatedState("stock")] IReplicatedState<Stock> stock) : Grain, IStockGrain
{
    public ValueTask<int> Restock(int count) => stock.ApplyAsync(s => s.Restock(count));

    public ValueTask<bool> Reserve(int count) => stock.ApplyAsync(s => s.Reserve(count));

    public async Task Count() => await stock.UpdateAsync(async state =>
    {
        await Task.Yield();
        state.Restock(1);
        return state;
    });
}
