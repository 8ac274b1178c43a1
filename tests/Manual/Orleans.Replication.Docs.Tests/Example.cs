using System.Reflection;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp;
using Microsoft.CodeAnalysis.CSharp.Syntax;

namespace Orleans.Replication.Docs.Tests;

/// <summary>An application that consists of the C# samples of some pages, and of checks of their results.</summary>
/// <param name="ProgramPage">The page with the program: a sample with top-level statements.</param>
/// <param name="ProgramText">
/// A text that only this program of the page contains. If null, the program is the file of that name in the folder <c>Checks</c>.
/// </param>
internal sealed record Example(string ProgramPage, string? ProgramText)
{
    private static readonly Assembly OrleansGenerator =
        Assembly.LoadFrom(Path.Combine(AppContext.BaseDirectory, "generator", "Orleans.CodeGenerator.dll"));

    /// <summary>The pages whose types the application has. A type replaces one of the same name on an earlier page.</summary>
    public string[] Types { get; init; } = [];

    /// <summary>The name of a class in the folder <c>Checks</c>. It runs in the program's host, after its start.</summary>
    public string? Checks { get; init; }

    /// <summary>Replaces the address of a silo in the program, which is only a placeholder on the page.</summary>
    public string? SiloAddress { get; init; }

    /// <summary>Compiles the application as the SDKs of .NET and Orleans do.</summary>
    public void Compile(string file)
    {
        var program = ProgramText is null ? CheckFile(ProgramPage) : Samples(ProgramPage).Where(SampleTests.IsProgram)
            .Single(sample => sample.ToString().Contains(ProgramText, StringComparison.Ordinal));
        List<SyntaxTree> sources = [CSharpSyntaxTree.ParseText(SampleTests.ImplicitUsings), WithSiloAddress(program), .. Declarations()];
        if (Checks is not null)
            sources.AddRange([CheckFile("CheckRunner"), CheckFile(Checks)]);

        Compilation compilation = CSharpCompilation.Create(
            "Example", sources, SampleTests.References, SampleTests.Options(OutputKind.ConsoleApplication));
        if (Types.Length > 0)
        {
            CSharpGeneratorDriver.Create(Generators()).RunGeneratorsAndUpdateCompilation(compilation, out compilation, out var problems);
            Assert.Empty(problems);
        }

        var result = compilation.Emit(file);
        Assert.True(result.Success, string.Join('\n', result.Diagnostics.Where(problem => problem.Severity == DiagnosticSeverity.Error)));
    }

    // Empty lines before the code give its errors the line numbers of the page.
    private static IEnumerable<SyntaxTree> Samples(string page) => Page.Read(page).CodeBlocks("csharp")
        .Select(block => CSharpSyntaxTree.ParseText(new string('\n', block.Line - 1) + block.Code, path: page));

    private static SyntaxTree CheckFile(string name)
    {
        var path = $"tests/Manual/Orleans.Replication.Docs.Tests/Checks/{name}.cs";
        return CSharpSyntaxTree.ParseText(File.ReadAllText(Path.Combine(Page.Root, path)), path: path);
    }

    private static ISourceGenerator[] Generators() =>
    [
        .. OrleansGenerator.GetExportedTypes().Where(type => type.IsDefined(typeof(GeneratorAttribute)))
            .Select(Activator.CreateInstance)
            .Select(generator => generator as ISourceGenerator ?? ((IIncrementalGenerator)generator!).AsSourceGenerator()),
    ];

    private IEnumerable<SyntaxTree> Declarations()
    {
        HashSet<string> declared = [];
        foreach (var sample in Enumerable.Reverse(Types).SelectMany(Samples).Where(sample => !SampleTests.IsProgram(sample)))
        {
            var root = sample.GetRoot();
            var replaced = root.ChildNodes().OfType<BaseTypeDeclarationSyntax>().Where(type => !declared.Add(type.Identifier.Text));
            yield return sample.WithRootAndOptions(root.RemoveNodes([.. replaced], SyntaxRemoveOptions.KeepNoTrivia)!, sample.Options);
        }
    }

    private SyntaxTree WithSiloAddress(SyntaxTree program)
    {
        if (SiloAddress is null)
            return program;
        var root = program.GetRoot();
        var address = root.DescendantTokens().Single(token => token.ValueText == "silos.example.org:4001");
        return program.WithRootAndOptions(root.ReplaceToken(address, SyntaxFactory.Literal(SiloAddress)), program.Options);
    }
}
