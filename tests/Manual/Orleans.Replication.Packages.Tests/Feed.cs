using System.IO.Compression;
using System.Text.RegularExpressions;
using System.Xml.Linq;

namespace Orleans.Replication.Packages.Tests;

/// <summary>The folder with this repository's packages, which the build of this project makes.</summary>
internal static class Feed
{
    public static string Folder { get; } = Path.Combine(AppContext.BaseDirectory, "feed");

    public static IReadOnlyList<string> Packages { get; } = [.. Directory.EnumerateFiles(Folder, "*.nupkg").Order(StringComparer.Ordinal)];

    /// <summary>The package with this id, of any version.</summary>
    public static string Find(string id) => Packages.Single(file => Regex.IsMatch(Path.GetFileName(file), $@"^{Regex.Escape(id)}\.\d"));

    public static IReadOnlyList<string> Files(string package)
    {
        using var archive = ZipFile.OpenRead(package);
        return [.. archive.Entries.Select(entry => entry.FullName)];
    }

    /// <summary>The packages that a package depends on, with the versions it accepts.</summary>
    public static IReadOnlyDictionary<string, string> Dependencies(string package)
    {
        using var archive = ZipFile.OpenRead(package);
        using var manifest = archive.Entries.Single(entry => entry.FullName.EndsWith(".nuspec", StringComparison.Ordinal)).Open();
        return XDocument.Load(manifest).Descendants().Where(element => element.Name.LocalName == "dependency")
            .ToDictionary(dependency => dependency.Attribute("id")!.Value, dependency => dependency.Attribute("version")!.Value);
    }
}
