using System.Globalization;
using Orleans.Configuration;
using Orleans.Replication.Groups.Catalog;
using Orleans.Runtime;

namespace Orleans.Replication.Groups;

/// <summary>
/// The shard sets in the options, with those that moves have added (<see cref="Learn"/>). Each shard is a group of its own.
/// The <see cref="Cluster.Shards.ShardMap"/> in the group <c>default</c> says which silos have replicas
/// (<see cref="Cluster.Shards.ShardReplicas"/>).
/// </summary>
internal static class ShardSets
{
    /// <summary>The maximum number of shards in all sets together. With more, a start takes too long: each shard has a database and an election of its own.</summary>
    public const int MaxCount = RaftShardSetOptions.MaxCount;

    /// <summary>The number of shards that one call uses at the same time. A silo may have a limited number of open requests to others (<see cref="Access.AccessProtocol.MaxRequestsOfSilo"/>).</summary>
    private const int MaxParallel = 8;

    private static readonly Lock Learning = new();

    /// <summary>
    /// Adds the sets that the catalog keeps, and the options lack. The dictionary is replaced, never changed, so other threads
    /// may read it. A set is never removed.
    /// </summary>
    public static void Learn(RaftReplicationOptions options, CatalogContent catalog)
    {
        lock (Learning)
        {
            foreach (var entry in catalog.Entries.Where(entry => entry.Replicas > 0))
            {
                var name = DataNames.Split(entry.Name).Name;
                var set = new RaftShardSetOptions { Count = catalog.CountOf(name), Replicas = entry.Replicas, IsFromCatalog = true };
                if (!options.Shards.ContainsKey(name) && !options.Groups.Contains(name))
                    options.Shards = new Dictionary<string, RaftShardSetOptions>(options.Shards) { [name] = set };
            }
        }
    }

    /// <summary>The names of the shards of a set; for the count 0, the name of the group.</summary>
    public static string[] GroupsOf(string place, int count) =>
        count == 0 ? [place] : [.. Enumerable.Range(0, count).Select(shard => GroupOf(place, shard))];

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

    /// <summary>Uses all groups of a provider. Starts again if the data has moved meanwhile.</summary>
    /// <param name="groups">Returns the groups that have the data now.</param>
    /// <param name="use">Uses them.</param>
    public static async Task FollowAsync(this Func<IReadOnlyList<IGroupClient>> groups, Func<IReadOnlyList<IGroupClient>, Task> use)
    {
        while (true)
        {
            var used = groups();
            try
            {
                await use(used).ConfigureAwait(false);
                return;
            }
            catch (ReplicationConfigurationException) when (groups()[0].Name != used[0].Name)
            {
                // The next attempt uses the new place.
            }
        }
    }

    /// <summary>Uses several groups, <see cref="MaxParallel"/> at the same time. Fails if one of them fails.</summary>
    public static Task ForEachAsync(this IReadOnlyList<IGroupClient> groups, Func<IGroupClient, CancellationToken, Task> use, CancellationToken cancellationToken) => Parallel.ForEachAsync(
        groups, new ParallelOptions { MaxDegreeOfParallelism = MaxParallel, CancellationToken = cancellationToken }, (group, stop) => new ValueTask(use(group, stop)));
}
