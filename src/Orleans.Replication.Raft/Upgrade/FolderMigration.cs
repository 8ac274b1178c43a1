using Orleans.Replication.Raft.Storage;
using Orleans.Replication.Raft.Upgrade.Format1;

namespace Orleans.Replication.Raft.Upgrade;

/// <summary>Converts the data folders of a stopped cluster in format 1 into one backup for each group.</summary>
internal static class FolderMigration
{
    /// <summary>Writes all backups or none. Does not change the data folders.</summary>
    /// <param name="path">The backup of the group 'default', or of the only group. Other groups get <c>path.GROUP</c>.</param>
    /// <param name="dataDirectories">The data folders, as full paths.</param>
    /// <param name="only">The only group to convert; null for all groups.</param>
    /// <exception cref="ArgumentException">A path or the group is invalid.</exception>
    /// <exception cref="RaftStorageException">The folders cannot be converted without a loss. The message has the reason.</exception>
    public static async Task<MigrationResult> RunAsync(
        string path, IReadOnlyList<string> dataDirectories, string? only, TimeProvider time, CancellationToken cancellationToken)
    {
        var all = FindGroups(path, dataDirectories, only);
        var (opened, written) = (new List<Format1Folder>(), new List<MigratedGroup>());
        try
        {
            var migrations = new List<GroupMigration>();
            foreach (var group in only is null ? all : [only])
            {
                var first = opened.Count;
                foreach (var data in dataDirectories.Where(data => GroupFolder.Exists(data, group)))
                    opened.Add(new Format1Folder(GroupFolder.PathOf(data, group)));
                migrations.Add(opened.Skip(first).Any(GroupMigration.HasData)
                    ? new GroupMigration(group, opened.Skip(first), cancellationToken)
                    : throw new RaftStorageException(
                        $"These folders have no data of group '{group}'. Add the folders of its voters, or choose other groups with --group."));
            }

            foreach (var migration in migrations.Where(migration => !migration.IsEmpty))
            {
                var file = migrations.Count == 1 || migration.Group == "default" ? path : $"{path}.{migration.Group}";
                var backup = await migration.WriteAsync(file, time.GetUtcNow(), cancellationToken).ConfigureAwait(false);
                written.Add(new(file, migration.Source, backup));
            }

            return new MigrationResult(
                written,
                [.. migrations.Where(migration => migration.IsEmpty).Select(migration => migration.Group)],
                [.. all.Except(migrations.Select(migration => migration.Group))]);
        }
        catch
        {
            // A part of the backups could be mistaken for all of them.
            written.ForEach(group => HeldFiles.Delete(group.File));
            throw;
        }
        finally
        {
            opened.ForEach(folder => folder.Dispose());
        }
    }

    private static List<string> FindGroups(string path, IReadOnlyList<string> dataDirectories, string? only)
    {
        if (Path.Exists(path))
            throw new ArgumentException($"'{path}' already exists. Choose another name: a backup never replaces a file.");
        if (!Directory.Exists(Path.GetDirectoryName(path)))
            throw new ArgumentException($"The folder of '{path}' does not exist.");
        var groups = new SortedSet<string>(StringComparer.Ordinal);
        foreach (var data in dataDirectories)
        {
            if (dataDirectories.Count(other => other == data) > 1)
                throw new ArgumentException($"'{data}' is given twice. Give each member once.");
            if (path.StartsWith(data + Path.DirectorySeparatorChar, StringComparison.Ordinal))
                throw new ArgumentException($"'{path}' is inside the data folder '{data}', which must stay unchanged. Choose another place.");
            groups.UnionWith(Format1Guard.GroupsIn(data) is { Count: > 0 } found
                ? found
                : throw new ArgumentException($"'{data}' is not a data folder, because it has no groups. Specify the DataDirectory of a silo."));
        }

        return only is null || groups.Contains(only)
            ? [.. groups]
            : throw new ArgumentException($"These folders have no group '{only}', only {string.Join(", ", groups)}.");
    }
}

/// <summary>The result of a migration.</summary>
/// <param name="Groups">The converted groups.</param>
/// <param name="Empty">The groups to which nothing was ever written. They have no backup.</param>
/// <param name="LeftOut">The other groups in the folders, if the caller has chosen one.</param>
internal sealed record MigrationResult(IReadOnlyList<MigratedGroup> Groups, IReadOnlyList<string> Empty, IReadOnlyList<string> LeftOut);

/// <summary>A converted group.</summary>
/// <param name="File">The path of its backup.</param>
/// <param name="Source">The folder that had the most advanced state.</param>
/// <param name="Backup">The description of the backup.</param>
internal sealed record MigratedGroup(string File, string Source, RaftBackupInfo Backup);
