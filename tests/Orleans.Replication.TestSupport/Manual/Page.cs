using System.Text.RegularExpressions;

namespace Orleans.Replication.Docs.Tests;

/// <summary>A Markdown file of the repository.</summary>
internal sealed partial record Page(string Path, string[] Lines)
{
    /// <summary>The checkout, or the copy of a release that build/compat.sh names.</summary>
    public static string Root { get; } = Environment.GetEnvironmentVariable("MANUAL_ROOT") ?? FindRoot();

    /// <summary>All Markdown files: the root, <c>docs</c>, and the READMEs of packages, samples and tests.</summary>
    public static IReadOnlyList<Page> All { get; } = [.. Directory.EnumerateFiles(Root, "*.md", new EnumerationOptions { RecurseSubdirectories = true })
        .Select(file => System.IO.Path.GetRelativePath(Root, file).Replace('\\', '/'))
        .Where(path => !Ignored().IsMatch(path))
        .Order(StringComparer.Ordinal)
        .Select(Read)];

    public static Page Read(string path) => new(path, File.ReadAllLines(System.IO.Path.Combine(Root, path)));

    /// <summary>The code blocks of a language, each with the number of its first line.</summary>
    public IEnumerable<(int Line, string Code)> CodeBlocks(string language)
    {
        for (var i = 0; i < Lines.Length; i++)
        {
            if (!Lines[i].StartsWith("```", StringComparison.Ordinal))
                continue;
            var (first, end) = (i + 1, Array.IndexOf(Lines, "```", i + 1));
            if (Lines[i] == "```" + language)
                yield return (first + 1, string.Join('\n', Lines[first..end]));
            i = end;
        }
    }

    private static string FindRoot()
    {
        var folder = new DirectoryInfo(AppContext.BaseDirectory);
        while (!File.Exists(System.IO.Path.Combine(folder.FullName, "Orleans.Replication.slnx")))
            folder = folder.Parent ?? throw new DirectoryNotFoundException("Run these tests from a checkout.");
        return folder.FullName;
    }

    [GeneratedRegex("(^|/)(bin|obj|node_modules|artifacts)/")]
    private static partial Regex Ignored();
}
