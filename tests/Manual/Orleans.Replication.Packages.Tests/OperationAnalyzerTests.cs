using Orleans.Replication.Analyzers;

namespace Orleans.Replication.Packages.Tests;

/// <summary>Each case has the rule that reports it, or null if it is right.</summary>
public sealed class OperationAnalyzerTests
{
    [Theory]
    [InlineData("ORLREP002", "await stock.ReadAsync(s => s.Reserve(5));")]
    [InlineData("ORLREP002", "await stock.ReadAsync(s => { s.Clear(); return 1; }, ReadConsistency.Lease);")]
    [InlineData("ORLREP002", "await stock.ReadAsync(s => new List<int>().TrueForAll(n => s.Reserve(n)));")]
    [InlineData(null, "await stock.ReadAsync(s => s.Look());")]
    [InlineData("ORLREP003", "await stock.ApplyAsync(s => s.Reserve(1) && s.Reserve(2));")]
    [InlineData("ORLREP003", "await stock.ApplyAsync(s => s.Available);")]
    [InlineData("ORLREP003", "await stock.ApplyAsync(s => s.Look());")]
    [InlineData("ORLREP003", "await stock.ApplyAsync(s => s.Reserve(s.Available - 1));")]
    [InlineData("ORLREP003", "await stock.ApplyAsync(s => new Stock().Reserve(1));")]
    [InlineData("ORLREP003", "await stock.ApplyAsync<Stock, object>(s => s.Reserve(1));")]
    [InlineData("ORLREP003", "new GroupTransaction().Apply(stock.Reference, s => s.Look());")]
    [InlineData(null, "await stock.ApplyAsync(s => s.Reserve(stock.Value.Available)); await stock.ApplyAsync(s => s.Clear());")]
    [InlineData(null, "await stock.ApplyAsync(s => s.Reserve(new List<int>().FindIndex(n => n > 0)));")]
    [InlineData(
        null, "new GroupTransaction().Apply(stock.Reference, s => s.Reserve(1)).Apply(stock.Reference, "
            + "s => s.Copy(), out var step);")]
    [InlineData("ORLREP005", "stock.Value.Reserve(1);")]
    [InlineData("ORLREP005", "stock.Value?.Reserve(1);")]
    [InlineData("ORLREP005", "(await stock.ReadAsync().ConfigureAwait(false)).Reserve(1);")]
    [InlineData("ORLREP005", "var read = await stock.ReadVersionedAsync(); var state = read.Value; state.Clear();")]
    [InlineData("ORLREP005", "var (state, version) = await stock.ReadVersionedAsync(); state.Clear();")]
    [InlineData(null,
        "var (state, version) = await stock.ReadVersionedAsync(); state.Clear(); await stock.WriteAsync(state, version);")]
    [InlineData(
        null, "var state = await stock.ReadAsync(); state.Clear(); new GroupTransaction().Write(stock.Reference, state);")]
    [InlineData(null, "var state = await stock.ReadAsync(); state.Clear(); await stock.OverwriteAsync(state);")]
    [InlineData(null, "await stock.UpdateAsync(state => { state.Clear(); return state; });")]
    [InlineData(null, "var one = new Stock(); var other = one; one = other; one.Reserve(1);")]
    public Task Calls(string? rule, string statements) => CheckAsync(rule, $$"""
        [GenerateSerializer]
        public sealed class Stock
        {
            [Id(0)] public int Available { get; private set; }
            [Operation] public bool Reserve(int count) => (Available -= count) >= 0;
            [Operation] public void Clear() => Available = 0;
            [Operation] public OperationResult<Stock, int> Copy() => (new(), 0);
            public int Look() => Available;
        }
        public static class Caller
        {
            public static async Task Run(IReplicatedState<Stock> stock) { {{statements}} }
        }
        """);

    [Theory]
    [InlineData("ORLREP009", "seat.Value.Count++;")]
    [InlineData("ORLREP009", "State.Guests.Add(\"ann\");")]
    [InlineData("ORLREP009", "var guests = await seat.ReadAsync(s => s.Guests); guests.Add(\"ann\");")]
    [InlineData("ORLREP009", "var read = await LoadAsync(); read.Count = 1;")]
    [InlineData(null, "var guests = await seat.ReadAsync(s => s.Guests); guests.Remove(\"ann\"); Console.WriteLine(guests);")]
    [InlineData(null, "var count = seat.Value.Count; count++;")]
    [InlineData(null, "seat.Value.Count++; await seat.WriteAsync(seat.Value, seat.Version);")]
    [InlineData(null, "await seat.UpdateAsync(s => { s.Count++; return s; });")]
    [InlineData("ORLREP010", "if (await seat.ReadAsync(s => s.Count) > 0) return; await seat.ApplyAsync(s => s.Set(1));")]
    [InlineData("ORLREP010", "if (State.Count == 0) await seat.ApplyAsync(s => s.Set(1));")]
    [InlineData("ORLREP010", "var next = (await LoadAsync()).Count + 1; await seat.ApplyAsync(s => s.Set(next));")]
    [InlineData("ORLREP010", "var read = await seat.ReadAsync(); await seat.UpdateAsync(_ => read);")]
    [InlineData("ORLREP010", "Console.WriteLine(await seat.ReadAsync()); await seat.ClearAsync();")]
    [InlineData("ORLREP010", "seat.Value.Count++; await seat.OverwriteAsync(seat.Value);")]
    [InlineData("ORLREP010", "var read = await LoadAsync(); await seat.OverwriteAsync(new Seat { Count = read.Count + 1 });")]
    [InlineData(null, "if (State.Count != 7) await seat.OverwriteAsync(new Seat { Count = 7 });")]
    [InlineData(null, "await seat.OverwriteAsync(other.Value);")]
    [InlineData("ORLREP010", "var read = await LoadAsync(); await SetAsync(read.Count + 1);")]
    [InlineData("ORLREP010", "if (State.Count == 0) await SetAsync(1);")]
    [InlineData(null, "await SetAsync(1); Console.WriteLine(State.Count);")]
    [InlineData(null, "if (State.Count == 0) await seat.ApplyAsync(s => s.SetFirst(1));")]
    [InlineData(null, "if (other.Value.Count == 0) await seat.ApplyAsync(s => s.Set(other.Value.Count));")]
    [InlineData(null, "await seat.ApplyAsync(s => s.Set(1)); if (State.Count == 0) await seat.UpdateAsync(_ => new Seat());")]
    [InlineData(null, "var (_, version) = await seat.ReadVersionedAsync(); await seat.ClearAsync(version);")]
    [InlineData(null, "await seat.ClearAsync();")]
    [InlineData(null, "Console.WriteLine(new Exception()?.InnerException?.Message); await seat.ClearAsync();")]
    [InlineData("ORLREP010", "Console.WriteLine(seat.Value?.Guests?.Count); await seat.ClearAsync();")]
    [InlineData("ORLREP009", "Seat a = new(), b = a; a = b; b = State; a.Count++;")]
    public Task Habits_of_ordinary_grains(string? rule, string statements) => CheckAsync(rule, $$"""
        [GenerateSerializer]
        public sealed class Seat
        {
            [Id(0)] public int Count { get; set; }
            [Id(1)] public List<string> Guests { get; set; } = [];
            [Operation] public void Set(int count) => Count = count;
            [Operation] public void SetFirst(int count) => Count = Count == 0 ? count : Count;
        }
        class ReplicatedStateAttribute(string name) : Attribute;
        [Replicated]
        public sealed class SeatGrain(
            [ReplicatedState("seat")] IReplicatedState<Seat> seat, [ReplicatedState("other")] IReplicatedState<Seat> other)
        {
            private Seat State => seat.Value;
            public async Task Run() { {{statements}} }
            private async Task<Seat> LoadAsync() => await seat.ReadAsync();
            private async Task SetAsync(int count) => await seat.ApplyAsync(s => s.Set(count));
        }
        """);

    [Theory]
    [InlineData("ORLREP004", "[Operation] public async void Run() => await Task.Yield();")]
    [InlineData("ORLREP004", "[Operation] public ValueTask<int> Run() => default;")]
    [InlineData("ORLREP004", "[Operation] public IEnumerable<int> Run() { yield return 1; }")]
    [InlineData("ORLREP004", "[Operation] public static void Run() { }")]
    [InlineData("ORLREP004", "[Operation] public void Run<T>() { }")]
    [InlineData("ORLREP004", "[Operation] public void Run(out int count) => count = 0;")]
    [InlineData("ORLREP004", "[Operation] public void Run(Span<int> counts) { }")]
    [InlineData("ORLREP004", "[Operation] public void Open(int count) { }")]
    [InlineData("ORLREP004", "[Operation(\"Open\")] public void Run() { }")]
    [InlineData("ORLREP004", "[Operation] public Stock Run() => this with { };")]
    [InlineData("ORLREP004", "[Operation] public (Stock, int) Run() => (this with { }, 1);")]
    [InlineData("ORLREP004", "[Operation] public OperationResult<int, int> Run() => (1, 1);")]
    [InlineData("ORLREP004", "[GenerateSerializer, Immutable] public record Frozen { [Operation] public int Run() => 1; }")]
    [InlineData(null, "[Operation] public override void Open() { }")]
    [InlineData(null, "[Operation(\"OpenSome\")] public void Open(int count, in OperationContext context = default) { }")]
    [InlineData(null, "[Operation] public OperationResult<Stock, int> Run() => (this with { Stored = 1 }, 1);")]
    [InlineData(null, "[Operation] public int[] Run() { return [.. Items()]; IEnumerable<int> Items() { yield return 1; } }")]
    [InlineData("ORLREP006", "[Operation] public void Run() => Thread.Sleep(1);")]
    [InlineData("ORLREP006", "[Operation] public void Run() => Task.Delay(1).Wait();")]
    [InlineData("ORLREP006", "[Operation] public int Run() => Task.FromResult(1).Result;")]
    [InlineData("ORLREP006", "[Operation] public void Run() => Task.Delay(1).GetAwaiter().GetResult();")]
    [InlineData("ORLREP006", "[Operation] public void Run(IMailGrain mail) => mail.Send();")]
    [InlineData("ORLREP006", "static int _calls; [Operation] public void Run() => _calls++;")]
    [InlineData("ORLREP006", "static int _calls; [Operation] public void Run() => Interlocked.Increment(ref _calls);")]
    [InlineData("ORLREP006", "static List<int> All = []; [Operation] public void Run() => All.Add(1);")]
    [InlineData(
        null, "[Operation] public void Run(IMailGrain mail) => Stored = DateTime.UtcNow.Day + "
            + "Random.Shared.Next() + mail.GetHashCode();")]
    [InlineData(null, "public void Run() => Thread.Sleep(1);")]
    [InlineData("ORLREP007", "int _count; [Operation] public int Run() => _count += 1;")]
    [InlineData("ORLREP007", "public int Count { get; set; } [Operation] public void Run() => Count++;")]
    [InlineData("ORLREP007", "public List<int> All { get; } = []; [Operation] public void Run() => All.Add(1);")]
    [InlineData("ORLREP007", "public Dictionary<int, int> All { get; } = []; [Operation] public void Run() => All[1] = 1;")]
    [InlineData(
        "ORLREP007", "public int Count { get; init; } [Operation] public OperationResult<Stock, int> "
        + "Run() => (this with { Count = 1 }, 1);")]
    [InlineData(null, "[NonSerialized] int _cache; [Operation] public int Run() => _cache = 1;")]
    [InlineData(null, "[field: Id(1)] public int Count { get; set; } [Operation] public void Run() => Count++;")]
    [InlineData(
        null, "int _count; [Id(1)] public int Count { get => _count; set => _count = value; } "
            + "[Operation] public void Run() => _count++;")]
    [InlineData(null, "public int Twice { set => Stored = value / 2; } [Operation] public void Run() => Twice = 2;")]
    [InlineData(
        null, "[GenerateSerializer] public record struct Meter(int Count) { [Operation] public void Run() => Count++; }")]
    [InlineData(
        null, "[Operation] public void Run() { List<int> all = [1]; all.Add(2); _ = new Exception { Source = \"\" }; }")]
    public Task Methods(string? rule, string members) => CheckAsync(rule, $$"""
        public interface IMailGrain : IGrainWithStringKey { Task Send(); }
        [GenerateSerializer]
        public record Shelf { [Operation] public virtual void Open() { } }
        [GenerateSerializer]
        public sealed record Stock : Shelf
        {
            [Id(0)] public int Stored { get; set; }
            {{members}}
        }
        """);

    [Theory]
    [InlineData("ORLREP008", "public class StockGrain(IReplicatedState<int> stock) : Grain, IGrainWithStringKey;")]
    [InlineData(
        "ORLREP008", "public class StockGrain : IGrainWithStringKey { public StockGrain(IReplicatedQueue<int> jobs) { } }")]
    [InlineData(null, "public class StockGrain([ReplicatedState] IReplicatedState<int> stock) : Grain, IGrainWithStringKey;")]
    [InlineData(null, "public abstract class StockGrain(IReplicatedState<int> stock) : Grain, IGrainWithStringKey;")]
    [InlineData(null, "public class Helper(IReplicatedState<int> stock);")]
    public Task Constructors(string? rule, string grain) =>
        CheckAsync(rule, $"class ReplicatedStateAttribute : Attribute; {grain}");

    private static async Task CheckAsync(string? rule, string code)
    {
        var reported = await Analysis.RunAsync(
            code, new OperationCallAnalyzer(), new OperationMethodAnalyzer(), new StateParameterAnalyzer(),
                new OneActivationAnalyzer());

        Assert.Equal(rule is null ? [] : [rule], reported.Select(found => found.Rule));
    }
}
