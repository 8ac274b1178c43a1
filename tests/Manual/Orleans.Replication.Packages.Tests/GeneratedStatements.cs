using System.Text.RegularExpressions;

namespace Orleans.Replication.Packages.Tests;

/// <summary>Generates C# statements that compile in the grain of <see cref="AnalyzerWorkTests"/>.</summary>
internal sealed partial class GeneratedStatements(int seed)
{
    /// <summary>
    /// $S is a statement, $N a node, $I an integer and $B a condition. # makes a name unique. The first three forms of each
    /// kind have no parts.
    /// </summary>
    private static readonly Dictionary<char, string[]> Forms = new()
    {
        ['S'] =
        [
            "await state.ClearAsync();", "(a, b) = (b, a);", "n++;",
            "a = $N;", "b ??= $N;", "n += $I;", "$N.Count = $I;", "$N.Items.Add($N);", "$N?.Next?.Set($I);", "$N.Set($I);",
            "$N?.Next?.Count = $I;", "var (x#, (y#, _)) = ($N, ($I, $B)); x#.Count = y#;", "$S $S",
            "if ($B) { $S } else { $S }", "if ($B) return;", "while ($B) { $S }", "for (; $B; a = $N) { $S }",
            "foreach (var x# in $N.Items) { b = x#; $S }", "try { $S } catch (Exception) when ($B) { $S }",
            "switch ($I) { case 1: { $S } break; default: { $S } break; }", "lock ($N) { a = $N; }",
            "async Task F#() { $S await F#(); }", "Func<Task> f# = async () => { $S };", "await SetAsync($I);",
            "a = await state.ReadAsync().ConfigureAwait(false);", "(b, _) = await state.ReadVersionedAsync();",
            "n = await state.ReadAsync(s => s.Take($I) ? 1 : $I);", "var x# = $I; await state.ApplyAsync(s => s.Set(x#));",
            "await state.UpdateAsync(s => { if ($B) n = $I; return $N; });", "await state.ApplyAsync(s => s.Set(s.Count));",
            "new GroupTransaction().Apply(state.Reference, s => s.Take(n)).Apply(state.Reference, s => s.Set(n));",
            "((dynamic)$N).Next.Set($I);", "Interlocked.Add(ref n, $I);",
        ],
        ['N'] =
        [
            "a", "b", "state.Value",
            "Loop", "Pass($N)", "$N.Next", "($N?.Next?.Next)", "($N?.Items?[$I]?.Next)", "(($N?.Next)?.Next)", "($N ?? $N)",
            "($B ? $N : $N)", "((Node)(object)$N)", "(a = $N)", "($N with { Count = $I })", "(state?.Value?.Next)",
            "new Node { Next = { Count = $I }, Items = [$N, .. $N.Items] }", "(new[] { $N })[^1]", "new { Value = $N }.Value",
            "($I switch { 0 => $N, _ => $N })", "(from x# in $N.Items where $B select $N).First()",
        ],
        ['I'] =
        [
            "n", "a.Count", "nameof(IReplicatedState<Node>.Value).Length",
            "$N.Count", "($I + $I)", "($N?.Next?.Count ?? $I)", "$N.Items.Sum(x# => $I)", "($I, $N).Item1",
        ],
        ['B'] =
        [
            "(n > 0)", "(a == b)", "(state.Version == 0)",
            "($I < $I)", "($B && !$B)", "($N is { Next.Items: [_, ..] })", "$N.Take($I)",
        ],
    };

    private readonly Random _random = new(seed);
    private int _names;

    public string Next() => Expand('S', depth: 4);

    [GeneratedRegex(@"\$[SNIB]")]
    private static partial Regex Part();

    private string Expand(char kind, int depth) => Part().Replace(
        Forms[kind][_random.Next(depth == 0 ? 3 : Forms[kind].Length)].Replace("#", $"{_names++}", StringComparison.Ordinal),
        part => Expand(part.Value[1], depth - 1));
}
