using Orleans.Configuration;
using Orleans.Replication.Model;
using Orleans.Replication.Raft.Backups;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Cluster.Backups.Restores;

/// <summary>
/// The mark of a group <c>default</c> that the command <c>restore --voters</c> has restored alone, and that does not know the other
/// groups of its cluster. It counts until that group is opened. A group that the settings get later is new.
/// </summary>
internal static class PartialRestore
{
    public static void Mark(string dataDirectory, string incarnation) => DurableFile.WriteText(PathIn(dataDirectory), incarnation);

    /// <exception cref="ReplicationConfigurationException">The silo would found a group of its settings empty.</exception>
    public static void RequireAllGroups(RaftReplicationOptions options)
    {
        var data = options.DataDirectory;
        if (!File.Exists(PathIn(data)))
            return;
        if (GroupFolder.FindRestored(data, ReplicationGroups.Default) is not { IsUnopened: true } restored
            || restored.Incarnation != File.ReadAllText(PathIn(data)))
        {
            HeldFiles.Delete(PathIn(data));
            return;
        }

        var missing = options.Groups.Where(group => !HasGroup(data, group)).Concat(options.Shards.Keys.Where(set => !HasSet(data, set)))
            .Except(options.RestoreWithout).ToList();
        if (missing.Count == 0)
            return;
        throw new ReplicationConfigurationException(
            $"The group 'default' was restored from a partial backup, and this silo lacks {string.Join(", ", missing.Select(name => $"'{name}'"))}. "
            + "Restore each from its own backup with 'orleans-replication restore --voters'. If other silos have them, or to start with these "
            + $"empty on purpose, set {RaftReplicationOptions.ConfigurationSection}:{nameof(options.RestoreWithout)}={string.Join(',', missing)}");
    }

    private static bool HasGroup(string data, string group) =>
        GroupFolder.Exists(data, group) && (GroupFolder.FindRestored(data, group) is not null || GroupFolder.FindFounder(data, group) is null);

    /// <remarks>A silo that has kept its disk may have had no shard of a set. Its former group <c>default</c> was moved aside.</remarks>
    private static bool HasSet(string data, string set) => RestoredSet.Read(data, set) is not null
        || Directory.EnumerateDirectories(GroupFolder.GroupsIn(data), $"{set}.*").Any()
        || Directory.EnumerateDirectories(GroupFolder.GroupsIn(data), $"{ReplicationGroups.Default}{PathNames.AsideMark}*").Any();

    private static string PathIn(string dataDirectory) => Path.Combine(dataDirectory, DataFolder.RestorePartial);
}
