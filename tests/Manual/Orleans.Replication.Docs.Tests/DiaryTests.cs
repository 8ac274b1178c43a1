using System.Text.RegularExpressions;

namespace Orleans.Replication.Docs.Tests;

/// <summary>The guides describe today's product. What depends on the version that a reader runs is on one page.</summary>
public sealed partial class DiaryTests
{
    /// <summary>These are about old data, name what was measured, or are for contributors.</summary>
    private static readonly string[] MayNameReleases =
    [
        "docs/operate/upgrades.md", "docs/operate/upgrade-from-0-1.md",
        "docs/reference/performance.md", "docs/reference/formats.md", "docs/internals/",
    ];

    [Fact]
    public void No_guide_names_a_release()
    {
        var found =
            from page in Page.All
            where page.Path.StartsWith("docs/", StringComparison.Ordinal)
            where !MayNameReleases.Any(start => page.Path.StartsWith(start, StringComparison.Ordinal))
            from line in page.Lines.Index()
            where Release().IsMatch(line.Item)
            select $"{page.Path}:{line.Index + 1}: {line.Item}";

        Assert.True(!found.Any(), $"Move these to CHANGELOG.md or docs/operate/upgrades.md:\n{string.Join('\n', found)}");
    }

    [Theory]
    [InlineData("Releases up to 0.5.0 store views without this check.", true)]
    [InlineData("It needs 0.12.1.", true)]
    [InlineData("Data of the preview must be converted.", true)]
    [InlineData("Listen on 10.0.2.1, with Orleans 10.4.2.", false)]
    [InlineData("The status shows 0.7.0+5be0a3c1.", false)]
    public void A_release_is_recognized(string line, bool namesRelease) => Assert.Equal(namesRelease, Release().IsMatch(line));

    /// <summary>A version with a commit after it is a sample of output.</summary>
    [GeneratedRegex(@"(?<![\d.])0\.[1-9]\d*\.\d+(?![\d+]|\.\d)|\bthe preview\b", RegexOptions.IgnoreCase)]
    private static partial Regex Release();
}
