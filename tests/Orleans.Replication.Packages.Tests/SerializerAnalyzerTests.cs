using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp;
using Microsoft.CodeAnalysis.Diagnostics;
using Orleans.Replication.Analyzers;

namespace Orleans.Replication.Packages.Tests;

/// <summary>The compiler reports replicated types that Orleans cannot serialize, and no others.</summary>
public sealed class SerializerAnalyzerTests
{
    private static readonly MetadataReference[] References =
        [.. ((string)AppContext.GetData("TRUSTED_PLATFORM_ASSEMBLIES")!).Split(Path.PathSeparator).Select(file => MetadataReference.CreateFromFile(file))];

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
    private static async Task<IEnumerable<string>> ReportedAsync(string code)
    {
        var source = CSharpSyntaxTree.ParseText("using Orleans; using Orleans.Replication;\n" + code);
        var compilation = CSharpCompilation.Create("Grains", [source], References, new(OutputKind.DynamicallyLinkedLibrary, nullableContextOptions: NullableContextOptions.Enable));
        Assert.Empty(compilation.GetDiagnostics().Where(diagnostic => diagnostic.Severity == DiagnosticSeverity.Error));

        var reported = await compilation.WithAnalyzers([new SerializerAnalyzer()]).GetAnalyzerDiagnosticsAsync();
        return reported.Select(diagnostic => source.GetText().ToString(diagnostic.Location.SourceSpan)).Order(StringComparer.Ordinal);
    }
}
