namespace Orleans.Replication.Raft.Storage;

/// <summary>
/// Keeps a group out of the folder of another group whose name differs only in case. Such names are valid where the
/// file system distinguishes them. By default, those of Windows and macOS do not.
/// </summary>
internal static class FolderCase
{
    /// <exception cref="RaftStorageException">The path leads to a folder with another name.</exception>
    public static void RequireExact(string folder)
    {
        var name = Path.GetFileName(folder);
        if (Path.GetDirectoryName(Path.GetFullPath(folder)) is not { } parent)
            return;

        // Usually, one question to the file system is enough, and the parent need not be listed.
        var flipped = string.Concat(name.Select(c => char.IsUpper(c) ? char.ToLowerInvariant(c) : char.ToUpperInvariant(c)));
        if (Directory.Exists(Path.Combine(parent, flipped)) && Directory.Exists(folder))
            RequireListed(folder, [.. new DirectoryInfo(parent).EnumerateDirectories().Select(entry => entry.Name)]);
    }

    /// <param name="folder">A path that exists.</param>
    /// <param name="listed">The names in its parent.</param>
    public static void RequireListed(string folder, string[] listed)
    {
        var name = Path.GetFileName(folder);
        if (!listed.Contains(name, StringComparer.Ordinal)
            && listed.FirstOrDefault(other => other.Equals(name, StringComparison.OrdinalIgnoreCase)) is { } found)
        {
            throw new RaftStorageException(
                $"'{folder}' is the folder of group '{found}', because this file system ignores case. Write '{found}' if you "
                + "mean that group. To use both names, put the data folder on a case-sensitive volume.");
        }
    }
}
