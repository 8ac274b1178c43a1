using Orleans.Replication.Raft.Runtime;

namespace Orleans.Replication.Raft.Storage;

/// <summary>
/// The copies of states from which backups are written. They lie outside the folders of their groups, because writing
/// can take hours, and the folder of a shard is deleted when the shard has moved to another member.
/// </summary>
internal static class BackupCopies
{
    public const string FolderName = "backup-copies";

    /// <summary>Ends the group's name in the name of a copy.</summary>
    private const char Separator = '+';

    /// <summary>Returns a path that does not exist yet. Its parent exists.</summary>
    public static string NewPath(string dataDirectory, string group)
    {
        var copies = Path.Combine(dataDirectory, FolderName);
        PrivateFile.CreateFolder(copies);
        return Path.Combine(copies, group + Separator + Convert.ToHexStringLower(Platform.Current.RandomBytes(8)));
    }

    /// <summary>Returns the group of a copy, from the last part of its path.</summary>
    public static string GroupOf(string copy) => copy.Split(Separator)[0];

    /// <summary>Deletes what an earlier process has left. The caller must have locked the data folder.</summary>
    public static void DeleteAll(string dataDirectory) => Delete(Path.Combine(dataDirectory, FolderName));

    /// <summary>Deletes a copy, if it exists. After a failure, the next start tries again.</summary>
    public static void Delete(string copy)
    {
        try
        {
            if (Directory.Exists(copy))
                HeldFiles.DeleteFolder(copy);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // The copy only takes space.
        }
    }
}
