using System.Text.RegularExpressions;

namespace Orleans.Replication.Docs.Tests;

/// <summary>Reads the code blocks under <c>docs/operate</c> and <c>docs/repair</c>, for the tests that run them.</summary>
internal static partial class Procedure
{
    /// <summary>The trait with which a test names a section whose commands it runs.</summary>
    public const string Trait = "Follows";

    /// <summary>The commands of each section, by its link: <c>repair/restore.md#restore</c>.</summary>
    public static ILookup<string, Step> Steps { get; } = Page.All
        .Where(page => page.Path.Split('/') is ["docs", "operate" or "repair", ..])
        .SelectMany(Read).ToLookup(step => step.Section);

    private static IEnumerable<Step> Read(Page page)
    {
        var (section, isCode) = ("", false);
        var lines = Array.ConvertAll(page.Lines, line => line.Trim());
        foreach (var (index, line) in lines.Index())
        {
            if (IsFence(line))
            {
                isCode = !isCode;
            }
            else if (!isCode && line.StartsWith('#'))
            {
                section = $"{page.Path["docs/".Length..]}#{Punctuation().Replace(line, "").Trim().Replace(' ', '-').ToLowerInvariant()}";
            }
            else if (isCode && Command().IsMatch(line))
            {
                var output = lines.Skip(index + 1).TakeWhile(next => !IsFence(next) && !Command().IsMatch(next));
                yield return new(section, index + 1, line.TrimStart('$', ' '), [.. output]);
            }
        }
    }

    private static bool IsFence(string line) => line.StartsWith("```", StringComparison.Ordinal);

    /// <summary>The tests have neither Docker nor Kubernetes.</summary>
    [GeneratedRegex(@"^(?!(\$ )?(docker|kubectl) )(mv |.*\borleans-replication )")]
    private static partial Regex Command();

    [GeneratedRegex(@"[^\w\- ]")]
    private static partial Regex Punctuation();
}

/// <summary>A command of the manual, with the output that the page shows.</summary>
internal sealed record Step(string Section, int Line, string Command, string[] Output)
{
    /// <summary>Replaces placeholders and example values.</summary>
    public string[] Fill(params (string Word, string Value)[] values) =>
        [.. Command.Split(' ').Select(word => Array.Find(values, one => one.Word == word).Value ?? word)];
}
