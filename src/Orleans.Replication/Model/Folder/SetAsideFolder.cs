using System.Globalization;
using Orleans.Configuration;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Model;

/// <summary>How far a replica has come.</summary>
/// <param name="Incarnation">Null if the replica has no history.</param>
internal readonly record struct ReplicaPosition(string? Incarnation, long Index);

/// <summary>
/// The key and the replicas of a removed silo with <see cref="RaftReplicationOptions.DisposableDataDirectory"/>. Its stop writes
/// the file <c>left-cluster</c>. Its next start moves them to a folder <c>set-aside-N</c>, and joins as a new silo. They may be the
/// last copy of the data (SAFETY 40), so that folder is a complete data folder.
/// </summary>
internal sealed class SetAsideFolder(string path)
{
    private const string Prefix = "set-aside-";

    /// <summary>Exists while files are moved, so that the next start continues after a crash.</summary>
    private const string Unfinished = "setting-aside";

    /// <summary>Has the incarnation of <c>default</c>, and then a line <c>INDEX NAME</c> for each group.</summary>
    private const string Mark = DataFolder.LeftCluster;

    public string FullName => Path.GetFullPath(path);

    /// <summary>True if a folder has the files of a silo that has left its cluster at its stop.</summary>
    public static bool IsMarked(string dataDirectory) => File.Exists(Path.Combine(dataDirectory, Mark));

    /// <summary>Call this after the replicas have closed.</summary>
    /// <param name="lastIndexes">The last log entry of each group.</param>
    public static void MarkRemoved(string dataDirectory, IReadOnlyDictionary<string, long> lastIndexes)
    {
        var lines = lastIndexes.Select(group => FormattableString.Invariant($"{group.Value} {group.Key}"))
            .Prepend(ReadIncarnation(dataDirectory, ReplicationGroups.Default));
        DurableFile.WriteText(Path.Combine(dataDirectory, Mark), string.Join('\n', lines));
    }

    /// <summary>Call this before the key is read. After a crash, the next call continues.</summary>
    public static void CreateIfRemoved(RaftReplicationOptions options)
    {
        var data = options.DataDirectory;
        var unfinished = Path.Combine(data, Unfinished);
        if (!Directory.Exists(unfinished))
        {
            if (!IsMarked(data))
                return;
            DataFolderVersion.RequireKnown(data, options.NewestVersion);

            // Without the option, an operator may add the silo again. After a restore or a recovery, it is a new member.
            var incarnation = ReadIncarnation(data, ReplicationGroups.Default);
            if (!options.DisposableDataDirectory || incarnation is null || incarnation != ReadMark(data).FirstOrDefault())
            {
                HeldFiles.Delete(Path.Combine(data, Mark));
                DurableFile.SyncFolder(data);
                return;
            }

            PrivateFile.CreateFolder(unfinished);
            DurableFile.SyncFolder(data);
        }

        foreach (var name in DataFolder.OfMember.Where(name => Path.Exists(Path.Combine(data, name))))
            Renames.Move(Path.Combine(data, name), Path.Combine(unfinished, name));
        DurableFile.SyncFolder(unfinished);
        DurableFile.SyncFolder(data);
        var number = FindNumbered(data).Select(NumberOf).DefaultIfEmpty().Max() + 1;
        DurableFile.RenameFolder(unfinished, Path.Combine(data, FormattableString.Invariant($"{Prefix}{number}")));
    }

    /// <summary>Returns the folders in a data folder, the oldest first. A folder without the mark belongs to someone else.</summary>
    public static List<SetAsideFolder> FindAll(string dataDirectory) =>
        [.. FindNumbered(dataDirectory).Where(IsMarked).OrderBy(NumberOf).Select(folder => new SetAsideFolder(folder))];

    /// <summary>Deletes this folder if the replicas of this silo have everything that it has.</summary>
    /// <param name="applied">The replicas of this silo that serve, by the names of their groups.</param>
    /// <returns>Null if the folder was deleted; otherwise the reason to keep it.</returns>
    public string? TryDelete(IReadOnlyDictionary<string, ReplicaPosition> applied)
    {
        var groups = GroupFolder.GroupsIn(path);
        var deleted = Path.Combine(path, "deleted");
        if (Directory.Exists(groups))
        {
            if (FindReasonToKeep(applied) is { } reason)
                return reason;

            // A part of the files could not be compared again.
            DurableFile.RenameFolder(groups, deleted);
        }

        foreach (var folder in new[] { LogHolder.PathOf(path), deleted }.Where(Directory.Exists))
            HeldFiles.DeleteFolder(folder);
        foreach (var file in DataFolder.OfMember.Except([Mark]))
            HeldFiles.Delete(Path.Combine(path, file));
        if (Directory.EnumerateFileSystemEntries(path).Any(entry => Path.GetFileName(entry) != Mark))
            return "it has files that this silo has not moved there";
        HeldFiles.Delete(Path.Combine(path, Mark));
        HeldFiles.DeleteFolder(path, recursive: false);
        return null;
    }

    private string? FindReasonToKeep(IReadOnlyDictionary<string, ReplicaPosition> applied)
    {
        var lines = ReadMark(path).Skip(1).Select(line => line.Split(' ', 2)).ToLookup(line => line[^1], line => line[0]);
        var groups = new DirectoryInfo(GroupFolder.GroupsIn(path)).EnumerateDirectories().Select(folder => folder.Name);
        foreach (var group in groups.Order(StringComparer.Ordinal))
        {
            if (!long.TryParse(lines[group].FirstOrDefault(), NumberStyles.None, CultureInfo.InvariantCulture, out var last))
                return $"it has the files of '{group}', which the removed silo had not opened";
            if (!applied.TryGetValue(group, out var now))
                return $"this silo has not caught up with group '{group}'";
            if (last == 0)
                continue;
            if (now.Incarnation != ReadIncarnation(path, group))
                return $"its group '{group}' belongs to another cluster, or to the time before a restore or a recovery";
            if (now.Index <= last)
                return FormattableString.Invariant(
                    $"its group '{group}' ends at log index {last}, and this silo has not passed that");
        }

        return null;
    }

    private static IEnumerable<string> FindNumbered(string dataDirectory) => Directory.Exists(dataDirectory)
        ? Directory.EnumerateDirectories(dataDirectory, Prefix + "*", new EnumerationOptions { IgnoreInaccessible = true })
            .Where(folder => NumberOf(folder) > 0)
        : [];

    /// <returns>0 for a folder with another kind of name.</returns>
    private static int NumberOf(string folder) =>
        int.TryParse(Path.GetFileName(folder)[Prefix.Length..], CultureInfo.InvariantCulture, out var number) ? number : 0;

    private static string[] ReadMark(string dataDirectory) =>
        IsMarked(dataDirectory) ? File.ReadAllLines(Path.Combine(dataDirectory, Mark)) : [];

    private static string? ReadIncarnation(string dataDirectory, string group)
    {
        try
        {
            return MembersFile.Read(Path.Combine(GroupFolder.PathOf(dataDirectory, group), "members"))?.Incarnation;
        }
        catch (Raft.RaftStorageException)
        {
            return null;
        }
    }
}
