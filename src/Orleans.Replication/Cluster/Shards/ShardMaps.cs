using Orleans.Configuration;
using Orleans.Replication.Groups;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Backups;

namespace Orleans.Replication.Cluster.Shards;

/// <summary>Creates and reads the <see cref="ShardMap"/>s in the group <c>default</c>.</summary>
internal static class ShardMaps
{
    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(100);

    /// <summary>Creates the sets that do not exist yet, and checks the number of shards of the others. Only a new set needs the leader of the group.</summary>
    /// <exception cref="ReplicationConfigurationException">A set has another number of shards than the options, or its restore was interrupted.</exception>
    /// <param name="beforeCreation">Runs before the first new set, after the existing sets were checked. It may refuse the start.</param>
    public static async Task OpenAsync(
        RaftGroup group, KnownSets sets, RaftReplicationOptions options, Func<Task> beforeCreation, CancellationToken cancellationToken)
    {
        var mayCreate = false;
        foreach (var (name, set) in sets.All.OrderBy(set => Find(group, set.Key) is null))
        {
            // The first check prevents a new map with a wrong number of shards. The second one is for a map that this silo has only just received.
            CheckRestore(options, name, set, Find(group, name)?.Map);
            if (!mayCreate && Find(group, name) is null)
            {
                await beforeCreation().ConfigureAwait(false);
                mayCreate = true;
            }

            ShardMap? map;
            while ((map = Find(group, name)?.Map) is null)
                await TryCreateAsync(group, name, set, cancellationToken).ConfigureAwait(false);
            CheckRestore(options, name, set, map);
            if (map.Shards.Length != set.Count)
            {
                throw new ReplicationConfigurationException(
                    $"{nameof(RaftReplicationOptions)}.{nameof(RaftReplicationOptions.Shards)}: set '{name}' has {map.Shards.Length} shards, and its {nameof(set.Count)} is {set.Count}. The number of shards cannot "
                    + $"change, because it determines where the data of each grain is. Write {map.Shards.Length}. "
                    + "For another number, run: orleans-replication move NAME --shards COUNT --at ADDRESS");
            }
        }
    }

    /// <summary>Reads the map of a set from the local replica of the group <c>default</c>, with its version. Null while the set does not exist, or has the version that the caller knows.</summary>
    /// <exception cref="GroupUnavailableException">The replica is out of service.</exception>
    public static (ShardMap Map, long Version)? Find(RaftGroup group, string set, long knownVersion = 0) =>
        group.GetReader(ShardTable.TableName).TryGet(ShardTable.Key(set), out var record) && record.Version != knownVersion ? (ShardTable.Decode(record.Value), record.Version) : null;

    private static void CheckRestore(RaftReplicationOptions options, string name, RaftShardSetOptions set, ShardMap? map)
    {
        if (RestoredSet.Read(options.DataDirectory, name) is not { } restored)
            return;
        if (!restored.IsComplete)
            throw new ReplicationConfigurationException($"The restore of set '{name}' on this silo was interrupted. Repeat the command 'orleans-replication restore'.");
        if (map is not null && map.Shards.Length != restored.Count)
        {
            throw new ReplicationConfigurationException(
                $"Set '{name}' was restored from a backup with {restored.Count} shards, but its map in the group 'default' has {map.Shards.Length}. No {nameof(RaftShardSetOptions.Count)} fits both. "
                + $"Restore a backup with {map.Shards.Length} shards, or restore 'default' from the same cluster as the set. "
                + "To undo the restore, see 'Shard sets' in docs/repair/restore.md.");
        }

        if (set.Count != restored.Count)
        {
            throw new ReplicationConfigurationException(
                $"{nameof(RaftReplicationOptions)}.{nameof(RaftReplicationOptions.Shards)}: set '{name}' was restored from a backup with {restored.Count} shards, and its {nameof(set.Count)} is {set.Count}. "
                + $"Write {restored.Count}, or restore another backup. If the set should start empty, delete '{RestoredSet.PathOf(options.DataDirectory, name)}' and the folders of its shards.");
        }
    }

    /// <summary>Tries to write the map of a new set. Look for it afterwards.</summary>
    public static async Task TryCreateAsync(RaftGroup group, string name, RaftShardSetOptions set, CancellationToken cancellationToken)
    {
        try
        {
            await group.WaitForLeaderAsync(cancellationToken).ConfigureAwait(false);
            await group.ProposeAsync(new Command(ShardTable.TableName, ShardTable.Key(name), ShardTable.Encode(ShardMap.Create(set.Count, set.Replicas)), ExpectedVersion: 0), cancellationToken).ConfigureAwait(false);
        }
        catch (RaftException error) when (error is GroupUnavailableException or OutcomeUnknownException)
        {
            // The caller looks for the set again. Without a majority, the silo waits here, like the whole cluster.
            await Task.Delay(RetryDelay, cancellationToken).ConfigureAwait(false);
        }
    }
}
