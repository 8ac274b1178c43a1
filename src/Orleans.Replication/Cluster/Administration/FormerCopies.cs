using Orleans.Replication.Model;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Cluster.Administration;

/// <summary>
/// Finds the copies of groups that a silo or the tool has left in a data folder. No merge reaches them, so they keep values that
/// were deleted later. They may be the last copy of other data, so only the operator deletes them.
/// </summary>
internal static class FormerCopies
{
    /// <summary>The folders of a restore, of a removed silo, of a verification, and of a command. Each can have any group.</summary>
    private static readonly string[] Prefixes = ["before-", "restoring-", "set-aside-", "setting-aside", "verify-", ScratchSpace.Prefix];

    /// <param name="data">The data folder.</param>
    /// <param name="name">A group or a shard set; empty for all.</param>
    /// <param name="isUsed">True for the name of a group that the silo uses.</param>
    /// <returns>The full paths, in order.</returns>
    public static List<string> Find(string data, string name, Func<string, bool> isUsed)
    {
        List<FileSystemInfo> found =
        [
            .. FoldersIn(data).Where(folder => Prefixes.Any(prefix => folder.Name.StartsWith(prefix, StringComparison.Ordinal))),
            .. new DirectoryInfo(data).EnumerateFiles().Where(file => file.Name is DataFolder.RestoreBackup or DataFolder.RestoreDownload),
            .. FoldersIn(Path.Combine(data, BackupCopies.FolderName)).Where(copy => IsChosen(BackupCopies.GroupOf(copy.Name))),
        ];
        foreach (var folder in FoldersIn(GroupFolder.GroupsIn(data)).Where(folder => IsChosen(folder.Name)))
        {
            if (folder.Name.Contains(PathNames.AsideMark, StringComparison.Ordinal) || (PathNames.IsGroup(folder.Name) && !isUsed(folder.Name)))
                found.Add(folder);
            else
                found.AddRange(FoldersIn(folder.FullName).Where(part => Quarantine.IsQuarantine(part.Name)));
        }

        return [.. found.Select(copy => copy.FullName).Order(StringComparer.Ordinal)];

        bool IsChosen(string group) => name.Length == 0 || group == name || group.StartsWith($"{name}.", StringComparison.Ordinal);
    }

    private static DirectoryInfo[] FoldersIn(string path)
    {
        try
        {
            return new DirectoryInfo(path).GetDirectories("*", new EnumerationOptions());
        }
        catch (DirectoryNotFoundException)
        {
            // For example, the shard has just moved to another silo.
            return [];
        }
    }
}
