using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp;
using Microsoft.CodeAnalysis.CSharp.Syntax;

namespace Orleans.Replication.Docs.Tests;

/// <summary>
/// Compiles every C# sample of the documentation, as in a web project with Orleans and implicit usings. Samples see the types that other samples of their page declare, and those of
/// docs/start/getting-started.md.
/// </summary>
[Trait("Takes", "medium")]
public sealed class SampleTests
{
    private const string GettingStarted = "docs/start/getting-started.md";

    /// <summary>What the SDKs of .NET and Orleans import in a new web project.</summary>
    internal const string ImplicitUsings = """
        global using System; global using System.Collections.Generic; global using System.IO; global using System.Linq; global using System.Net.Http;
        global using System.Net.Http.Json; global using System.Threading; global using System.Threading.Tasks; global using Microsoft.AspNetCore.Builder;
        global using Microsoft.AspNetCore.Hosting; global using Microsoft.AspNetCore.Http; global using Microsoft.AspNetCore.Routing;
        global using Microsoft.Extensions.Configuration; global using Microsoft.Extensions.DependencyInjection; global using Microsoft.Extensions.Hosting;
        global using Microsoft.Extensions.Logging; global using Orleans;
        global using Orleans.Hosting; global using Orleans.Runtime;
        """;

    internal static readonly MetadataReference[] References =
        [.. ((string)AppContext.GetData("TRUSTED_PLATFORM_ASSEMBLIES")!).Split(Path.PathSeparator).Select(file => MetadataReference.CreateFromFile(file))];

    /// <summary>Not every package source has the library of this package. Its own tests use the calls of its page.</summary>
    private const string Nethermind = "src/Orleans.Replication.Nethermind/README.md";

    public static TheoryData<string> Pages =>
        [.. Page.All.Where(page => page.Path != Nethermind && page.CodeBlocks("csharp").Any()).Select(page => page.Path)];

    [Theory]
    [MemberData(nameof(Pages))]
    public void Every_sample_compiles(string page)
    {
        MetadataReference[] references = page == GettingStarted ? References : [.. References, CompileGettingStarted()];

        var errors = Compile(Page.Read(page), references).SelectMany(compilation => compilation.GetDiagnostics())
            .Where(diagnostic => diagnostic.Severity == DiagnosticSeverity.Error)
            .Select(diagnostic => $"{page}:{diagnostic.Location.GetLineSpan().StartLinePosition.Line + 1}: {diagnostic.Id}: {diagnostic.GetMessage(null)}")
            .Distinct();

        Assert.True(!errors.Any(), $"Samples do not compile:\n{string.Join('\n', errors)}");
    }

    /// <summary>One compilation for each program (a sample with top-level statements), together with the samples that only declare types.</summary>
    private static IEnumerable<CSharpCompilation> Compile(Page page, IEnumerable<MetadataReference> references)
    {
        // Empty lines before the code give its errors the line numbers of the page.
        var samples = page.CodeBlocks("csharp").Select(block => CSharpSyntaxTree.ParseText(new string('\n', block.Line - 1) + block.Code)).ToLookup(IsProgram);

        // A test project does not import what a web project does.
        var isForTests = page.Path == "docs/build/testing-grains.md";
        var usings = CSharpSyntaxTree.ParseText(string.Join(
            ';', ImplicitUsings.Split(';').Where(line => !isForTests || !line.Contains("Microsoft.", StringComparison.Ordinal))));
        foreach (var program in samples[true])
            yield return CSharpCompilation.Create("Samples", [usings, program, .. samples[false]], references, Options(OutputKind.ConsoleApplication));
        if (samples[false].Any())
            yield return CSharpCompilation.Create("Samples", [usings, .. samples[false]], references, Options(OutputKind.DynamicallyLinkedLibrary));
    }

    internal static bool IsProgram(SyntaxTree sample) => sample.GetRoot().ChildNodes().Any(node => node is GlobalStatementSyntax);

    // ORLEANSEXP005: Orleans' journaling is experimental; the page says so.
    internal static CSharpCompilationOptions Options(OutputKind kind) => new(
        kind, nullableContextOptions: NullableContextOptions.Enable, specificDiagnosticOptions: [new("ORLEANSEXP005", ReportDiagnostic.Suppress)]);

    private static PortableExecutableReference CompileGettingStarted()
    {
        using var assembly = new MemoryStream();
        Assert.True(Compile(Page.Read(GettingStarted), References).Last().Emit(assembly).Success, $"The samples of {GettingStarted} do not compile.");
        return MetadataReference.CreateFromImage(assembly.ToArray());
    }
}
