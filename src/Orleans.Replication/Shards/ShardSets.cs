using System.Globalization;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Backups;
using Orleans.Runtime;

namespace Orleans.Replication.Shards;

/// <summary>
/// The shard sets in the options. Each shard is a group of its own. The <see cref="ShardMap"/> in the group <c>default</c> says which silos have replicas (<see cref="ShardReplicas"/>).
/// </summary>
internal static class ShardSets
{
    /// <summary>The maximum number of shards in all sets together. With more, a start takes too long: each shard has a database and an election of its own.</summary>
    public const int MaxCount = 256;

    /// <summary>The number of shards that one call uses at the same time. A silo may have a limited number of open requests to others (<see cref="Access.AccessProtocol.MaxRequestsOfSilo"/>).</summary>
    private const int MaxParallel = 8;

    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(100);

    /// <summary>The name of a shard's group, which is also the name of its folder.</summary>
    public static string GroupOf(string set, int shard) => string.Create(CultureInfo.InvariantCulture, $"{set}.{shard}");

    /// <summary>True if a group is a shard of a set in the options.</summary>
    public static bool IsShard(RaftReplicationOptions options, string group) => SetOf(options, group) is not null;

    /// <summary>The set that a group belongs to; null for a group that is not a shard.</summary>
    public static string? SetOf(RaftReplicationOptions options, string group) =>
        group.LastIndexOf('.') is var end and > 0 && group[..end] is var set && options.Shards.ContainsKey(set) ? set : null;

    /// <summary>The number of shards in the set that a group belongs to; 0 for a group that is not a shard.</summary>
    public static int CountOf(RaftReplicationOptions options, string group) => SetOf(options, group) is { } set ? options.Shards[set].Count : 0;

    /// <summary>The name of the group that has the data of a grain.</summary>
    /// <param name="options">Contains the shard sets.</param>
    /// <param name="name">The name of a group or of a shard set.</param>
    /// <param name="grain">The grain.</param>
    public static string GroupOf(RaftReplicationOptions options, string name, GrainId grain) =>
        options.Shards.TryGetValue(name, out var set) ? GroupOf(name, ShardKey.GetShard(grain, set.Count)) : name;

    /// <summary>Returns the client of the group that has the data of a grain.</summary>
    /// <param name="services">The silo's services.</param>
    /// <param name="name">The name of a group or of a shard set.</param>
    /// <param name="grain">The grain.</param>
    public static IGroupClient GetGroupClient(this IServiceProvider services, string name, GrainId grain) =>
        services.GetRequiredKeyedService<IGroupClient>(GroupOf(services.GetRequiredService<IOptions<RaftReplicationOptions>>().Value, name, grain));

    /// <summary>Returns the clients of all groups that a name stands for: those of all shards, or the one of the group.</summary>
    /// <param name="services">The silo's services.</param>
    /// <param name="name">The name of a group or of a shard set.</param>
    public static IReadOnlyList<IGroupClient> GetGroupClients(this IServiceProvider services, string name)
    {
        var sets = services.GetRequiredService<IOptions<RaftReplicationOptions>>().Value.Shards;
        var groups = sets.TryGetValue(name, out var set) ? Enumerable.Range(0, set.Count).Select(shard => GroupOf(name, shard)) : [name];
        return [.. groups.Select(group => services.GetRequiredKeyedService<IGroupClient>(group))];
    }

    /// <summary>Uses several groups, <see cref="MaxParallel"/> at the same time. Fails if one of them fails.</summary>
    public static Task ForEachAsync(this IReadOnlyList<IGroupClient> groups, Func<IGroupClient, CancellationToken, Task> use, CancellationToken cancellationToken) => Parallel.ForEachAsync(
        groups, new ParallelOptions { MaxDegreeOfParallelism = MaxParallel, CancellationToken = cancellationToken }, (group, stop) => new ValueTask(use(group, stop)));

    /// <summary>Creates the sets that do not exist yet, and checks the number of shards of the others. Only a new set needs the leader of the group.</summary>
    /// <exception cref="ReplicationConfigurationException">A set has another number of shards than the options, or its restore was interrupted.</exception>
    public static async Task OpenAsync(RaftGroup group, RaftReplicationOptions options, CancellationToken cancellationToken)
    {
        foreach (var (name, set) in options.Shards)
        {
            // The first check prevents a new map with a wrong number of shards. The second one is for a map that this silo has only just received.
            CheckRestore(options, name, Find(group, name)?.Map);
            ShardMap? map;
            while ((map = Find(group, name)?.Map) is null)
                await TryCreateAsync(group, name, set, cancellationToken).ConfigureAwait(false);
            CheckRestore(options, name, map);
            if (map.Shards.Length != set.Count)
            {
                throw new ReplicationConfigurationException(
                    $"{nameof(RaftReplicationOptions)}.{nameof(RaftReplicationOptions.Shards)}: set '{name}' has {map.Shards.Length} shards, and its {nameof(set.Count)} is {set.Count}. The number of shards cannot "
                    + $"change, because it determines where the data of each grain is. Write {map.Shards.Length}. For another number, add a set with a new name, and let the application copy its data.");
            }
        }
    }

    /// <summary>Reads the map of a set from the local replica of the group <c>default</c>, with its version. Null while the set does not exist, or has the version that the caller knows.</summary>
    /// <exception cref="GroupUnavailableException">The replica is out of service.</exception>
    public static (ShardMap Map, long Version)? Find(RaftGroup group, string set, long knownVersion = 0) =>
        group.GetReader(ShardTable.TableName).TryGet(ShardTable.Key(set), out var record) && record.Version != knownVersion ? (ShardTable.Decode(record.Value), record.Version) : null;

    private static void CheckRestore(RaftReplicationOptions options, string name, ShardMap? map)
    {
        if (RestoredSet.Read(options.DataDirectory, name) is not { } restored)
            return;
        if (!restored.IsComplete)
            throw new ReplicationConfigurationException($"The restore of set '{name}' on this silo was interrupted. Repeat the command 'orleans-replication restore'.");
        if (map is not null && map.Shards.Length != restored.Count)
        {
            throw new ReplicationConfigurationException(
                $"Set '{name}' was restored from a backup with {restored.Count} shards, but its map in the group 'default' has {map.Shards.Length}. No {nameof(RaftShardSetOptions.Count)} fits both. "
                + $"Restore a backup with {map.Shards.Length} shards, or restore 'default' from the same cluster as the set. To undo the restore, see 'Shard sets' in docs/backup-and-recovery.md.");
        }

        if (options.Shards[name] is var set && set.Count != restored.Count)
        {
            throw new ReplicationConfigurationException(
                $"{nameof(RaftReplicationOptions)}.{nameof(RaftReplicationOptions.Shards)}: set '{name}' was restored from a backup with {restored.Count} shards, and its {nameof(set.Count)} is {set.Count}. "
                + $"Write {restored.Count}, or restore another backup. If the set should start empty, delete '{RestoredSet.PathOf(options.DataDirectory, name)}' and the folders of its shards.");
        }
    }

    private static async Task TryCreateAsync(RaftGroup group, string name, RaftShardSetOptions set, CancellationToken cancellationToken)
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
