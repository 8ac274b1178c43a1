using System.Reflection;
using System.Text.RegularExpressions;
using Microsoft.AspNetCore.Builder;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp;

namespace Orleans.Replication.Docs.Tests.Moves;

/// <summary>The code of a guide that configures a silo, with the edits of a reader. An edit that finds nothing to change fails.</summary>
/// <param name="Lines">From after the creation of the builder to the last call in <c>UseOrleans</c>.</param>
internal sealed partial record Setup(string[] Lines)
{
    public static Setup Read(string page, string text)
    {
        var code = Page.Read(page).CodeBlocks("csharp").Single(block => block.Code.Contains(text, StringComparison.Ordinal)).Code;
        return new([.. Body().Match(code).Value.Split('\n').Select(line => line.Split(" //")[0].Trim())]);
    }

    public string[] Find(string text)
    {
        var lines = Array.FindAll(Lines, line => line.Contains(text, StringComparison.Ordinal));
        Assert.True(lines.Length > 0, $"The setup has no '{text}':\n{this}");
        return lines;
    }

    public Setup With(params IEnumerable<string> calls) => new([.. Lines, .. calls]);

    public Setup Without(string text) => new([.. Lines.Except(Find(text))]);

    /// <param name="where">A text of the lines to change; null for all.</param>
    public Setup Replace(string text, string by, string? where = null)
    {
        var lines = new Setup(Find(where ?? text)).Find(text);
        return new([.. Lines.Select(line => lines.Contains(line) ? line.Replace(text, by, StringComparison.Ordinal) : line)]);
    }

    /// <summary>The addresses on the pages are placeholders. They come from the configuration instead.</summary>
    public Action<WebApplicationBuilder> Compile()
    {
        var code = ToString()
            .Replace("\"redis:6379\"", "builder.Configuration.GetConnectionString(\"orleans\")", StringComparison.Ordinal)
            .Replace("\"silos.example.org:4001\"", ".. builder.Configuration[\"Silos\"].Split(',')", StringComparison.Ordinal);
        Assert.DoesNotMatch(@"\w:\d+""", code);
        var source = CSharpSyntaxTree.ParseText($$"""
            {{SampleTests.ImplicitUsings}}
            using Orleans.Persistence;
            public static class Guide { public static void Configure(WebApplicationBuilder builder) { {{code}}); } }
            """);
        using var assembly = new MemoryStream();
        var result = CSharpCompilation
            .Create("Guide", [source], SampleTests.References, new(OutputKind.DynamicallyLinkedLibrary)).Emit(assembly);
        Assert.True(result.Success, $"{result.Diagnostics.FirstOrDefault(problem => problem.Severity == DiagnosticSeverity.Error)}\n{code}");
        return Assembly.Load(assembly.ToArray()).GetType("Guide")!.GetMethod("Configure")!.CreateDelegate<Action<WebApplicationBuilder>>();
    }

    public override string ToString() => string.Join('\n', Lines);

    [GeneratedRegex(@"(?<=CreateBuilder\(args\);\n).*?(?=\);(\n\n|$))", RegexOptions.Singleline)]
    private static partial Regex Body();
}
