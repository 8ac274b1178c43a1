using Orleans.Replication.Analyzers;

namespace Orleans.Replication.Packages.Tests;

/// <summary>The compiler reports replicated types that Orleans cannot serialize, and no others.</summary>
public sealed class SerializerAnalyzerTests
{
    [Fact]
    public async Task An_operation_its_state_and_its_result_need_a_serializer() => Assert.Equal(["Add", "Receipt", "Stock"], await ReportedAsync("""
        public record Stock(int Count);
        public record Receipt(int Count);
        public record Add(int Count) : IReplicatedOperation<Stock, Receipt>
        {
            public OperationResult<Stock, Receipt> Apply(Stock state, in OperationContext context) => (state, new(Count));
        }
        """));

    [Fact]
    public async Task The_state_of_a_grain_needs_a_serializer_also_without_operations() => Assert.Equal(["Stock"], await ReportedAsync("""
        public class Shop
        {
            public record Stock(int Count);
            public class StockGrain(IReplicatedState<Stock> stock) { public Stock Value => stock.Value; }
        }
        """));

    [Fact]
    public async Task The_values_and_operations_of_collections_need_a_serializer() => Assert.Equal(["Job", "Price", "Raise"], await ReportedAsync("""
        public record Job(int Number);
        public record Price(int Cents);
        public class ShopGrain(IReplicatedQueue<Job> jobs) { public object Jobs => jobs; }
        public record Raise : IDictionaryOperation<string, Price, bool>
        {
            public bool Apply(IDictionaryItems<string, Price> items, in OperationContext context) => true;
        }
        """));

    [Fact]
    public async Task The_state_the_arguments_and_the_result_of_a_method_need_a_serializer() => Assert.Equal(
        ["Line", "Receipt", "Stock"], await ReportedAsync("""
        public record Line(int Count);
        public record Receipt(int Count);
        public record Local(int Count);
        public record Stock
        {
            [Operation] public OperationResult<Stock, Receipt> Add(List<Line[]> lines, OperationContext context = default) => (this, new(1));
            public void Help(Local local) { }
        }
        """));

    [Fact]
    public async Task Types_with_a_serializer_are_not_reported() => Assert.Empty(await ReportedAsync("""
        [GenerateSerializer] public record Stock<T>([property: Id(0)] T Count);
        [GenerateSerializer] public record Add([property: Id(0)] int Count) : IReplicatedOperation<Stock<int>, int>
        {
            public OperationResult<Stock<int>, int> Apply(Stock<int> state, in OperationContext context) => (state, Count);
        }
        """));

    [Fact]
    public async Task Types_with_a_surrogate_are_not_reported() => Assert.Empty(await ReportedAsync("""
        public record Stock(int Count);
        [GenerateSerializer] public struct StockSurrogate { [Id(0)] public int Count; }
        [RegisterConverter] public class StockConverter : IConverter<Stock, StockSurrogate>
        {
            public Stock ConvertFromSurrogate(in StockSurrogate surrogate) => new(surrogate.Count);
            public StockSurrogate ConvertToSurrogate(in Stock value) => new() { Count = value.Count };
        }
        public class StockGrain(IReplicatedState<Stock> stock) { public Stock Value => stock.Value; }
        """));

    [Fact]
    public async Task Types_that_are_not_replicated_are_not_reported() => Assert.Empty(await ReportedAsync("""
        public record Stock(int Count);
        public enum Answer { Yes, No }
        [GenerateSerializer] public abstract record Query<TState> : IReplicatedOperation<TState, Answer>
        {
            public abstract OperationResult<TState, Answer> Apply(TState state, in OperationContext context);
        }
        """));

    /// <summary>The names of the types that are reported, in alphabetical order.</summary>
    private static async Task<IEnumerable<string>> ReportedAsync(string code) =>
        (await Analysis.RunAsync(code, new SerializerAnalyzer())).Select(found => found.Text).Order(StringComparer.Ordinal);
}
