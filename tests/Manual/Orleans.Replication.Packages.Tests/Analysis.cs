using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp;
using Microsoft.CodeAnalysis.Diagnostics;

namespace Orleans.Replication.Packages.Tests;

/// <summary>Runs analyzers on code that compiles.</summary>
internal static class Analysis
{
    private const string Usings =
        "using System; using System.Collections.Generic; using System.Threading; "
        + "using System.Threading.Tasks; using Orleans; using Orleans.Replication;\n";

    public static readonly MetadataReference[] References =
    [
        .. ((string)AppContext.GetData("TRUSTED_PLATFORM_ASSEMBLIES")!).Split(Path.PathSeparator)
            .Select(file => MetadataReference.CreateFromFile(file)),
    ];

    /// <summary>Returns the rule and the marked text of each report.</summary>
    public static async Task<IEnumerable<(string Rule, string Text)>> RunAsync(
        string code, params DiagnosticAnalyzer[] analyzers)
    {
        var source = CSharpSyntaxTree.ParseText(Usings + code);
        var compilation = CSharpCompilation.Create(
            "Grains", [source], References,
                new(OutputKind.DynamicallyLinkedLibrary, nullableContextOptions: NullableContextOptions.Enable));
        Assert.Empty(compilation.GetDiagnostics().Where(diagnostic => diagnostic.Severity == DiagnosticSeverity.Error));

        var reported = await compilation.WithAnalyzers([.. analyzers]).GetAnalyzerDiagnosticsAsync();
        return reported.Select(diagnostic => (diagnostic.Id, source.GetText().ToString(diagnostic.Location.SourceSpan)));
    }
}
