using System.Collections.Immutable;
using System.Reflection;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp;
using Microsoft.CodeAnalysis.CSharp.Syntax;
using Microsoft.CodeAnalysis.Diagnostics;

namespace Orleans.Replication.Packages.Tests;

/// <summary>
/// The analyzers, compiled from their source with a counter of their work. A step is a call with a result, or an item of a
/// sequence that a call returns. Too many steps, or a deep recursion, throw instead of hanging or ending the process.
/// </summary>
public sealed class CountingAnalyzers
{
    private const int MaxStepsOfNode = 500;

    private const string Usings = """
        global using System; global using System.Collections.Generic; global using System.IO; global using System.Linq;
        global using System.Threading; global using System.Threading.Tasks;
        """;

    private const string Counter = """
        public static class Work
        {
            public static long Left = long.MaxValue;
            public static IEnumerable<T> Each<T>(IEnumerable<T> items) => One(items).Select(One);
            public static T One<T>(T value)
            {
                System.Runtime.CompilerServices.RuntimeHelpers.EnsureSufficientExecutionStack();
                return Interlocked.Decrement(ref Left) > 0 ? value : throw new InvalidOperationException("Too much work.");
            }
        }
        """;

    private readonly ImmutableArray<DiagnosticAnalyzer> _analyzers;
    private readonly FieldInfo _left;

    public CountingAnalyzers()
    {
        var plain = Compile(Sources("src/Orleans.Replication.Analyzers"));
        var counting = Compile([Counter, .. plain.SyntaxTrees.Select(tree => AddCounter(plain.GetSemanticModel(tree)))]);
        using var image = new MemoryStream();
        Assert.Empty(counting.Emit(image).Diagnostics.Where(problem => problem.Severity == DiagnosticSeverity.Error));
        var assembly = Assembly.Load(image.ToArray());
        _left = assembly.GetType("Work")!.GetField("Left")!;
        _analyzers =
        [
            .. assembly.GetTypes().Where(type => type.IsSubclassOf(typeof(DiagnosticAnalyzer)))
                .Select(type => (DiagnosticAnalyzer)Activator.CreateInstance(type)!),
        ];
    }

    /// <summary>Returns the text of the C# files below a folder of the repository.</summary>
    public static IEnumerable<string> Sources(string folder)
    {
        var root = new DirectoryInfo(AppContext.BaseDirectory);
        while (!File.Exists(Path.Combine(root.FullName, "Orleans.Replication.slnx")))
            root = root.Parent ?? throw new DirectoryNotFoundException("Run these tests from a checkout.");
        return Directory.EnumerateFiles(Path.Combine(root.FullName, folder), "*.cs", SearchOption.AllDirectories)
            .Where(file => !file[root.FullName.Length..].Split('/', '\\').Any(part => part is "obj" or "bin"))
            .Order(StringComparer.Ordinal).Select(File.ReadAllText);
    }

    public static CSharpCompilation Compile(IEnumerable<string> sources) => CSharpCompilation.Create(
        "Counted",
        sources.Append(Usings).Select(source => CSharpSyntaxTree.ParseText(source)),
        Analysis.References,
        new(OutputKind.DynamicallyLinkedLibrary, allowUnsafe: true, concurrentBuild: false));

    /// <summary>Runs all analyzers, and fails if one throws. Not thread-safe.</summary>
    public async Task<(long Steps, string[] Rules)> RunAsync(Compilation code)
    {
        long nodes = code.SyntaxTrees.Sum(tree => tree.GetRoot().DescendantNodes().Count());
        _left.SetValue(null, nodes * MaxStepsOfNode);
        Exception? failure = null;
        var options = new CompilationWithAnalyzersOptions(
            new([]), (error, _, _) => failure ??= error, concurrentAnalysis: false, logAnalyzerExecutionTime: false);
        var found = await code.WithAnalyzers(_analyzers, options).GetAnalyzerDiagnosticsAsync();
        Assert.True(failure is null, string.Join('\n', $"{failure}".Split('\n').Take(12)));
        return ((nodes * MaxStepsOfNode) - (long)_left.GetValue(null)!, [.. found.Select(one => one.Id).Distinct()]);
    }

    private static string AddCounter(SemanticModel model)
    {
        // The part behind "?." is not an expression of its own.
        var root = model.SyntaxTree.GetRoot();
        var calls = root.DescendantNodes().OfType<InvocationExpressionSyntax>().Where(call =>
            call.GetFirstToken().Text is not ("." or "[") && model.GetSymbolInfo(call).Symbol is IMethodSymbol { ReturnsVoid: false });
        return root.ReplaceNodes(calls, (call, counted) => SyntaxFactory.ParseExpression(
            $" Work.{(model.GetTypeInfo(call).Type!.Name == "IEnumerable" ? "Each" : "One")}({counted}) ")).ToFullString();
    }
}
