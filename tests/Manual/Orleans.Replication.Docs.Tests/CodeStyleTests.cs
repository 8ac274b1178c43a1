using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp;
using Microsoft.CodeAnalysis.CSharp.Syntax;

namespace Orleans.Replication.Docs.Tests;

/// <summary>
/// The rules of <c>.editorconfig</c> that a build cannot check: IDE0003, IDE0049, and the order of using lines.
/// <c>dotnet format</c> corrects them, but it compiles the whole solution to find them. The syntax is enough.
/// </summary>
[Trait("Takes", "medium")]
public sealed class CodeStyleTests
{
    private static readonly string[] Folders = ["src", "tests", "samples"];

    private static readonly HashSet<string> TypesWithKeyword =
    [
        "Boolean", "Byte", "SByte", "Char", "Decimal", "Double", "Single", "Int16", "Int32", "Int64", "UInt16", "UInt32",
        "UInt64", "Object", "String",
    ];

    [Fact]
    public void The_code_follows_the_rules()
    {
        var files = Folders
            .SelectMany(folder => Directory.EnumerateFiles(Path.Combine(Page.Root, folder), "*.cs", SearchOption.AllDirectories))
            .Where(file => !Path.GetRelativePath(Page.Root, file).Split('/', '\\').Any(part => part is "bin" or "obj" or "node_modules"))
            .ToList();
        Assert.NotEmpty(files);
        var faults = files.SelectMany(file => FindFaults(File.ReadAllText(file))
            .Select(node => $"{file}:{node.GetLocation().GetLineSpan().StartLinePosition.Line + 1}: {node}")).ToList();
        Assert.True(faults.Count == 0, $"Run 'dotnet format Orleans.Replication.slnx'.\n{string.Join('\n', faults)}");
    }

    [Theory]
    [InlineData("class C { int _a; int M() => this._a; }", "this._a")]
    [InlineData("class C { int a; void M(int a) { this.a = a; this.Extension(); } }", "")]
    [InlineData("class C { String M(List<System.Int32> a) => null; }", "String Int32")]
    [InlineData("class C { Json.String M() => Kind.String + list.Single(); }", "")]
    [InlineData("using Orleans; using System;", "using System;")]
    [InlineData("using B; using A;", "using A;")]
    [InlineData("using System.IO; using A; using A.B; using Ab; using static A.C; using A = B;", "")]
    public void Only_faults_are_found(string code, string faults) => Assert.Equal(faults, string.Join(' ', FindFaults(code)));

    private static IEnumerable<SyntaxNode> FindFaults(string code)
    {
        var root = SyntaxFactory.ParseCompilationUnit(code);
        var misplaced = root.Usings.Skip(1).Where((line, i) => string.CompareOrdinal(Rank(root.Usings[i]), Rank(line)) > 0);
        return misplaced.Concat(root.DescendantNodes().Where(node => HasNeedlessThis(node) || LacksKeyword(node)));
    }

    private static string Rank(UsingDirectiveSyntax line)
    {
        var name = $"{line.Alias?.Name ?? line.NamespaceOrType}.".ToLowerInvariant();
        var kind = line.Alias is not null ? 2 : line.StaticKeyword.IsKind(SyntaxKind.None) ? 0 : 1;
        return $"{line.GlobalKeyword.IsKind(SyntaxKind.None)} {kind} {!name.StartsWith("system.", StringComparison.Ordinal)} {name}";
    }

    /// <summary>An extension method needs <c>this</c>, and so does a member that a parameter or a variable hides.</summary>
    private static bool HasNeedlessThis(SyntaxNode node) =>
        node is MemberAccessExpressionSyntax { Expression: ThisExpressionSyntax, Parent: not InvocationExpressionSyntax } access
        && !access.FirstAncestorOrSelf<MemberDeclarationSyntax>()!.DescendantTokens()
            .Any(token => token.Text == access.Name.Identifier.Text && token.Parent is not SimpleNameSyntax);

    private static bool LacksKeyword(SyntaxNode node) =>
        node is IdentifierNameSyntax name && TypesWithKeyword.Contains(name.Identifier.Text)
        && (name.Parent is QualifiedNameSyntax qualified ? $"{qualified.Left}" == "System" : SyntaxFacts.IsInTypeOnlyContext(name));
}
