using System.Text.RegularExpressions;

namespace Orleans.Replication.Docs.Tests;

/// <summary>Links within the repository lead somewhere.</summary>
public sealed partial class LinkTests
{
    /// <summary>The READMEs of packages are also shown outside the repository, where relative links lead nowhere.</summary>
    private const string Repository = "https://github.com/OWNER/Orleans.Replication/blob/main/";

    [Fact]
    public void Every_link_leads_to_a_file_a_heading_or_a_member()
    {
        var broken = Page.All.SelectMany(page => page.Lines.SelectMany((line, index) => Link().Matches(line)
            .Select(link => Check(page, link.Groups["text"].Value, link.Groups["target"].Value) is { } problem ? $"{page.Path}:{index + 1}: {problem}" : null)))
            .OfType<string>();

        Assert.True(!broken.Any(), $"Links are broken:\n{string.Join('\n', broken)}");
    }

    [Fact]
    public void READMEs_of_packages_have_full_links()
    {
        var relative = Page.All.Where(page => page.Path.StartsWith("src/", StringComparison.Ordinal) || page.Path.StartsWith("templates/", StringComparison.Ordinal))
            .SelectMany(page => page.Lines.SelectMany(line => Link().Matches(line)).Select(link => $"{page.Path}: {link.Groups["target"].Value}"))
            .Where(link => !link.Contains("https://", StringComparison.Ordinal));

        Assert.True(!relative.Any(), $"Write {Repository}… instead of relative links:\n{string.Join('\n', relative)}");
    }

    [Fact]
    public void The_menu_has_every_page()
    {
        var menu = Page.Read("docs/README.md").Lines.Where(line => line.StartsWith("- [", StringComparison.Ordinal))
            .Select(line => $"docs/{Link().Match(line).Groups["target"].Value}");
        var pages = Page.All.Select(page => page.Path).Where(path => path.Split('/') is ["docs", _, _]);

        // Few readers need this page, so they reach it through Upgrades.
        Assert.Empty(pages.Except(menu).Except(["docs/operate/upgrade-from-0-1.md"]));
        var upgrades = string.Join('\n', Page.Read("docs/operate/upgrades.md").Lines);
        Assert.Contains("](upgrade-from-0-1.md)", upgrades, StringComparison.Ordinal);
    }

    private static string? Check(Page page, string text, string target)
    {
        if (target.StartsWith(Repository, StringComparison.Ordinal))
            return Check(Page.Read("README.md"), text, target[Repository.Length..]);
        if (target.Contains(':', StringComparison.Ordinal))
            return null; // Another site.
        var parts = target.Split('#');
        var path = parts[0].Length == 0
            ? page.Path
            : Path.GetRelativePath(Page.Root, Path.Combine(Page.Root, Path.GetDirectoryName(page.Path)!, parts[0])).Replace('\\', '/');
        var file = Path.Combine(Page.Root, path);
        if (!Path.Exists(file))
            return $"'{target}' does not exist.";
        if (parts.Length > 1 && !Headings(Page.Read(path)).Contains(parts[1]))
            return $"{path} has no heading '#{parts[1]}'.";

        // [`GroupLog.AppendAsync`](…/GroupLog.cs) names a member of that file.
        var member = text.Trim('`').Split('<')[0].Split('.')[^1];
        return path.EndsWith(".cs", StringComparison.Ordinal) && text.StartsWith('`') && !Regex.IsMatch(File.ReadAllText(file), $@"\b{Regex.Escape(member)}\b")
            ? $"{path} has no '{member}'. Name the method that does this now, or remove the step."
            : null;
    }

    /// <summary>The anchors that GitHub makes of a page's headings.</summary>
    private static IEnumerable<string> Headings(Page page) => page.Lines
        .Where(line => line.StartsWith('#'))
        .Select(line => NotInAnchors().Replace(line.TrimStart('#').Trim().ToLowerInvariant(), "").Replace(' ', '-'));

    [GeneratedRegex(@"\[(?<text>[^\]]+)\]\((?<target>[^)\s]+)\)")]
    private static partial Regex Link();

    [GeneratedRegex(@"[^\w\- ]")]
    private static partial Regex NotInAnchors();
}
