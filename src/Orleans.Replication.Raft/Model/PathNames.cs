namespace Orleans.Replication.Raft.Model;

/// <summary>
/// Checks names before they are used in a path. Names of groups and files come from options, arguments, backups and messages of peers. They must not lead to a place outside of the
/// intended folder.
/// </summary>
internal static class PathNames
{
    /// <summary>The rule for group names, for error messages.</summary>
    public const string GroupRule = "1 to 64 letters, digits, '-', '_' or '.'; the first and the last character are not '.', and the name is not a Windows device name";

    /// <summary>The part of a folder name that marks the old folder of a restored group: <c>groups/&lt;group&gt;.before-&lt;incarnation&gt;</c>.</summary>
    public const string AsideMark = ".before-";

    /// <summary>The start of the name of a folder that is being deleted. The name of a group cannot start with it.</summary>
    public const string RemovedMark = "~";

    private const int MaxGroupChars = 64;
    private const int MaxFileChars = 128;

    private static readonly string[] Devices =
        ["CON", "PRN", "AUX", "NUL", .. Enumerable.Range(0, 10).SelectMany(i => new[] { $"COM{i}", $"LPT{i}" })];

    /// <summary>True if a group can have this name.</summary>
    public static bool IsGroup(string? name) => IsSafe(name, MaxGroupChars) && !name!.Contains(AsideMark, StringComparison.Ordinal);

    /// <summary>True if a file of a backup or a snapshot can have this name.</summary>
    public static bool IsFile(string? name) => IsSafe(name, MaxFileChars);

    /// <exception cref="ArgumentException">A group cannot have this name.</exception>
    public static string RequireGroup(string name) =>
        IsGroup(name) ? name : throw new ArgumentException($"'{name}' cannot be the name of a group. A name has {GroupRule}.");

    private static bool IsSafe(string? name, int maxChars) =>
        name is { Length: > 0 } && name.Length <= maxChars
        && name.All(c => char.IsAsciiLetterOrDigit(c) || c is '-' or '_' or '.')
        && name[0] != '.' && name[^1] != '.'
        && !Devices.Contains(name.Split('.')[0], StringComparer.OrdinalIgnoreCase);
}
