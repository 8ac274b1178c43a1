using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp;
using Microsoft.CodeAnalysis.CSharp.Syntax;

namespace Orleans.Replication.Packages.Tests;

/// <summary>The analyzers never throw, and their work is linear in the size of the code.</summary>
[Trait("Takes", "long")]
public sealed class AnalyzerWorkTests(CountingAnalyzers analyzers) : IClassFixture<CountingAnalyzers>
{
    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public async Task Generated_statements_are_analyzed(int seed)
    {
        var generator = new GeneratedStatements(seed);
        var statements = Enumerable.Range(0, 200).Select(_ => generator.Next()).ToList();

        var (_, rules) = await RunAsync(string.Join('\n', statements));

        Assert.Contains("ORLREP010", rules);

        // An editor also analyzes code that is half written.
        var random = new Random(seed);
        await analyzers.RunAsync(Grain(string.Join('\n', statements.Select(one => one.Remove(random.Next(one.Length - 2), 2)))));
    }

    /// <summary>Text between « and » is repeated. In it, # is the number of the repetition, and @ is the next number.</summary>
    [Theory]
    [InlineData("_ = b«?.Next»; await state.ClearAsync(); a = state.Value«?.Next»;")]
    [InlineData("a = state.Value«.Next»; await state.ClearAsync();")]
    [InlineData("n = 0« + state.Value.Count»; await state.ApplyAsync(s => s.Set(n));")]
    [InlineData("var x0 = state.Value; «var x@ = x#; x# = x@; x@.Count++; x@.Set(1);»")]
    [InlineData("a = await state.ReadAsync(); «a.Count++;»")]
    [InlineData("«if (a.Count > #) await state.ApplyAsync(s => s.Set(n)); await state.ClearAsync();» b = state.Value;")]
    [InlineData("«if (n > #) a.Set(1); else » a = state.Value;")]
    [InlineData("«var s# = state; n += s#.Value.Count; a = s#.Value; await s#.OverwriteAsync(a);»")]
    [InlineData("«await Many(n);» a = state.Value;", "async Task Many(int n) { «await state.ApplyAsync(s => s.Set(n));» }")]
    [InlineData("«P@.Count++;»", "Node P0 => state.Value; «Node P@ => P#;»")]
    [InlineData("", "", "«int _x#; [Operation] public void Add#() => _x#++;»")]
    [InlineData("«await state.ApplyAsync(s => s.Long(state.Value.Count));»", "", "[Operation] public void Long(int n) { «n++;» }")]
    [InlineData("if (state.Value.Count > 0) new GroupTransaction()«.Apply(state.Reference, s => s.Set(#))»;")]
    [InlineData("«await state.UpdateAsync(s => { if (s.Count > 0) n = #; return s; });»")]
    [InlineData("GroupTransaction t = new(); «t = t.Require(state.Reference, #); await G.TransactAsync(t);»", "IReplicationGroup G;")]
    [InlineData("await G.TransactAsync(new GroupTransaction()«.Require(state.Reference, #)»);", "IReplicationGroup G;")]
    public async Task Longer_code_needs_no_more_work_for_each_of_its_parts(string body, string ofGrain = "", string ofState = "")
    {
        var (small, medium, large) = (await StepsAsync(20), await StepsAsync(40), await StepsAsync(80));

        // Linear work doubles the difference, and quadratic work quadruples it.
        Assert.InRange((double)(large - medium) / (medium - small), 1, 2.2);

        async Task<long> StepsAsync(int count) =>
            (await RunAsync(Repeat(body, count), Repeat(ofGrain, count), Repeat(ofState, count))).Steps;
    }

    [Fact]
    public async Task A_read_is_followed_through_thousands_of_variables() => Assert.Equal(
        ["ORLREP009"], (await RunAsync(Repeat("var x0 = state.Value; «var x@ = x#;» x5000.Count++;", 5000))).Rules);

    /// <summary>Some libraries are not referenced here, so a part of this code has errors.</summary>
    [Theory]
    [InlineData("src")]
    [InlineData("samples")]
    [Trait("Takes", "longest")]
    public async Task The_repository_is_analyzed_as_if_each_class_were_a_replicated_grain(string folder)
    {
        const string Probe = """
            global using Orleans; global using Orleans.Runtime;
            static class Injected { public static Orleans.Replication.IReplicatedState<int> State, Unread; }
            """;

        var (_, rules) = await analyzers.RunAsync(
            CountingAnalyzers.Compile([Probe, .. CountingAnalyzers.Sources(folder).Select(AsGrains)]));

        Assert.Contains("ORLREP010", rules);
    }

    /// <summary>Makes each method an operation that ends with a read and two changes.</summary>
    private static string AsGrains(string source)
    {
        var root = CSharpSyntaxTree.ParseText(source).GetRoot();
        var end = SyntaxFactory.ParseStatement(
            "{ Injected.Unread.ClearAsync(); Injected.State.ReadAsync(); Injected.State.ClearAsync(); }");
        return root.ReplaceNodes(root.DescendantNodes().OfType<MemberDeclarationSyntax>(), (_, member) => member switch
        {
            ClassDeclarationSyntax => Mark(member, "Replicated"),
            MethodDeclarationSyntax method => Mark(method.WithBody(method.Body?.AddStatements(end)), "Operation"),
            _ => member,
        }).ToFullString();

        static MemberDeclarationSyntax Mark(MemberDeclarationSyntax member, string name) => member.WithoutLeadingTrivia()
            .AddAttributeLists(SyntaxFactory.AttributeList(
                [SyntaxFactory.Attribute(SyntaxFactory.ParseName($"global::Orleans.Replication.{name}"))]));
    }

    private static string Repeat(string text, int count) => string.Concat(text.Split('«', '»').SelectMany((part, place) =>
        Enumerable.Range(0, place % 2 == 0 ? 1 : count).Select(number => part
            .Replace("#", $"{number}", StringComparison.Ordinal).Replace("@", $"{number + 1}", StringComparison.Ordinal))));

    private static CSharpCompilation Grain(string body, string ofGrain = "", string ofState = "") => CountingAnalyzers.Compile([$$"""
        using Orleans; using Orleans.Replication;
        [GenerateSerializer]
        public record Node
        {
            [Id(0)] public int Count { get; set; }
            [Id(1)] public Node Next { get; set; }
            [Id(2)] public List<Node> Items { get; set; }
            [Operation] public void Set(int count) => Count = count;
            [Operation] public bool Take(int count) => (Count -= count) > 0;
            {{ofState}}
        }
        [Replicated]
        public class NodeGrain(IReplicatedState<Node> state)
        {
            Node Loop => Pass(Loop);
            Node Pass(Node node) { if (node is null) return Loop; return state.Value; }
            async Task SetAsync(int count) { await state.ApplyAsync(s => s.Set(count)); await SetAsync(count); }
            {{ofGrain}}
            async Task Run() { Node a = new(), b = new(); var n = 0; {{body}} }
        }
        """]);

    private Task<(long Steps, string[] Rules)> RunAsync(string body, string ofGrain = "", string ofState = "")
    {
        var code = Grain(body, ofGrain, ofState);
        Assert.Empty(code.GetDiagnostics().Where(problem => problem.Severity == DiagnosticSeverity.Error));
        return analyzers.RunAsync(code);
    }
}
