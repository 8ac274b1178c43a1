using System.Text.RegularExpressions;

namespace Orleans.Replication.Model;

/// <summary>
/// Finds the file or folder that a path means, when no shell has expanded it. The releases used every path literally, so a
/// literal path that has data always wins: a silo keeps its folder, even one named <c>~/data</c>.
/// </summary>
internal static partial class TypedPath
{
    /// <summary>Removes quotes and spaces around a path, and expands <c>~</c> and environment variables.</summary>
    /// <param name="written">The path as it was typed.</param>
    /// <param name="variable">Returns the value of an environment variable; null uses those of this process.</param>
    /// <exception cref="FormatException">The literal path does not exist, and its meaning is unknown.</exception>
    public static string Resolve(string written, Func<string, string?>? variable = null)
    {
        string meant;
        try
        {
            meant = Expand(written, variable ?? Environment.GetEnvironmentVariable);
        }
        catch (FormatException error) when (!string.IsNullOrWhiteSpace(written))
        {
            return Path.Exists(written)
                ? written
                : throw new FormatException($"{error.Message} If the name is meant literally, create the folder first.", error);
        }

        // An empty folder with the literal name may be the mount point of a new disk.
        return meant != written && (HasData(written) || (Path.Exists(written) && !HasData(meant))) ? written : meant;
    }

    /// <summary>True if the path would mean another one, if it did not exist.</summary>
    public static bool IsLiteral(string path)
    {
        try
        {
            return Expand(path, Environment.GetEnvironmentVariable) != path;
        }
        catch (FormatException)
        {
            return true;
        }
    }

    private static bool HasData(string path) => File.Exists(path) || DataFolder.IsUsed(path);

    private static string Expand(string written, Func<string, string?> variable)
    {
        var path = SettingText.Clean(written);
        if (path.Length == 0)
            throw new FormatException("Write a path.");
        if (path.Any(char.IsControl))
            throw new FormatException(@"It contains a control character. In JSON, write a backslash as \\.");
        if (Comment().IsMatch(path))
            throw new FormatException("It ends with a comment. Write the comment on a line of its own.");
        if (path is ['-', '-', ..])
            throw new FormatException("It is the next argument of the command line. Write a path before it.");
        if (path.Contains("://", StringComparison.Ordinal) || (!OperatingSystem.IsWindows() && WindowsRoot().IsMatch(path)))
            throw new FormatException("Write a path of this machine, such as /var/lib/silo.");
        if (!OperatingSystem.IsWindows())
            path = path.Replace(@"\ ", " ", StringComparison.Ordinal).Replace('\\', '/');
        if (Placeholders.Find(Variable().Replace(path, "_")) is { } placeholder)
            throw new FormatException($"{placeholder} is a placeholder. {Placeholders.Advice}");
        if (path is ['~', not ('/' or '\\'), ..])
            throw new FormatException("Write the home folder of this user in full.");
        return Variable().Replace(path, match =>
        {
            var name = match.Groups["name"] is { Success: true } found ? found.Value : "HOME";
            var value = variable(name) ?? (name is "HOME" or "USERPROFILE" ? variable("HOME") ?? variable("USERPROFILE") : null);
            return SettingText.Clean(value ?? "") is { Length: > 0 } clean
                ? clean
                : throw new FormatException($"The environment variable {name} is not set. Set it, or write the path in full.");
        });
    }

    [GeneratedRegex(@"\s[#;]\s")]
    private static partial Regex Comment();

    [GeneratedRegex(@"^([A-Za-z]:[\\/]|\\\\)")]
    private static partial Regex WindowsRoot();

    [GeneratedRegex(@"^~|\$\{(?<name>\w+)\}|\$\((?<name>\w+)\)|\$(env:)?(?<name>[A-Za-z_]\w*)|%(?<name>[A-Za-z_]\w*)%")]
    private static partial Regex Variable();
}
