using System.Text.RegularExpressions;
using System.Xml.Linq;

namespace Orleans.Replication.Packages.Tests;

/// <summary>The packages contain and require what they should.</summary>
[Trait("Takes", "medium")]
public sealed class PackageTests
{
    public static TheoryData<string> Packages => [.. Feed.Packages.Select(file => Path.GetFileName(file))];

    [Theory]
    [MemberData(nameof(Packages), DisableDiscoveryEnumeration = true)]
    public void Packages_of_this_repository_depend_on_exact_versions_of_each_other(string package)
    {
        var own = Feed.Dependencies(Path.Combine(Feed.Folder, package)).Where(dependency => dependency.Key.StartsWith("Orleans.Replication", StringComparison.Ordinal));

        Assert.All(own, dependency => Assert.Matches(@"^\[[^,]+\]$", dependency.Value));
    }

    [Theory]
    [InlineData("Orleans.Replication.Raft", "DotNext.Net.Cluster")]
    [InlineData("Orleans.Replication.Journaling", "Microsoft.Orleans.Journaling")]
    public void A_dependency_without_a_stable_interface_has_an_exact_version(string package, string dependency) =>
        Assert.Matches(@"^\[[^,]+\]$", Feed.Dependencies(Feed.Find(package))[dependency]);

    [Theory]
    [MemberData(nameof(Packages), DisableDiscoveryEnumeration = true)]
    public void No_package_accepts_the_next_major_version_of_Orleans(string package) => Assert.All(
        Feed.Dependencies(Path.Combine(Feed.Folder, package)).Where(other => other.Key.StartsWith("Microsoft.Orleans", StringComparison.Ordinal)),
        orleans => Assert.Matches(@"^\[10\.[^,]+(\]|, ?11\.0\.0-0\))$", orleans.Value));

    [Theory]
    [MemberData(nameof(Packages), DisableDiscoveryEnumeration = true)]
    public void Only_a_preview_needs_a_preview(string package)
    {
        var lowest = Feed.Dependencies(Path.Combine(Feed.Folder, package)).Values.Select(range => range.Split(',')[0]);

        Assert.True(IsPreview(Path.GetFileName(package)) || !lowest.Any(IsPreview), $"{package} needs {string.Join(' ', lowest)}.");

        static bool IsPreview(string version) => Regex.IsMatch(version, @"\d-");
    }

    [Theory]
    [MemberData(nameof(Packages), DisableDiscoveryEnumeration = true)]
    public void The_version_of_a_package_is_above_those_of_all_releases(string package)
    {
        var version = Version.Parse(Regex.Match(package, @"\d+\.\d+\.\d+").Value);
        var released = File.ReadLines(Path.Combine(Root(), "build/releases.txt"))
            .Where(line => line is [not '#', ..])
            .Max(line => Version.Parse(line.Split(' ')[1]));

        Assert.True(version > released, $"{package} needs a version above {released}, which is released.");
    }

    [Fact]
    public void The_values_are_inside_the_silo_package()
    {
        Assert.Contains("lib/net11.0/Orleans.Replication.Values.dll", Feed.Files(Feed.Find("Orleans.Replication")));
        Assert.All(Feed.Packages, package => Assert.DoesNotContain("Orleans.Replication.Values", Feed.Dependencies(package).Keys));
    }

    [Fact]
    public void A_package_depends_only_on_what_its_project_references()
    {
        var project = XDocument.Load(Path.Combine(Root(), "src/Orleans.Replication.Journaling/Orleans.Replication.Journaling.csproj"));
        var references = project.Descendants().Where(element => element.Name.LocalName is "PackageReference" or "ProjectReference")
            .Select(element => element.Attribute("Include")!.Value)
            .Select(reference => reference.EndsWith(".csproj", StringComparison.Ordinal) ? Path.GetFileNameWithoutExtension(reference) : reference);

        Assert.Equal(references.Order(StringComparer.Ordinal), Feed.Dependencies(Feed.Find("Orleans.Replication.Journaling")).Keys.Order(StringComparer.Ordinal));
    }

    [Theory]
    [MemberData(nameof(Packages), DisableDiscoveryEnumeration = true)]
    public void Every_package_has_a_readme_and_an_icon(string package)
    {
        var files = Feed.Files(Path.Combine(Feed.Folder, package));

        Assert.Contains("README.md", files);
        Assert.Contains("icon.png", files);
    }

    private static string Root()
    {
        var folder = new DirectoryInfo(AppContext.BaseDirectory);
        while (!File.Exists(Path.Combine(folder.FullName, "Orleans.Replication.slnx")))
            folder = folder.Parent ?? throw new DirectoryNotFoundException("Run these tests from a checkout.");
        return folder.FullName;
    }
}
