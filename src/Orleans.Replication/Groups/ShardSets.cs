using System.Globalization;
using Orleans.Configuration;

namespace Orleans.Replication.Groups;

/// <summary>
/// Names and uses the shards of a set (<see cref="KnownSets"/>). Each shard is a group of its own.
/// The <see cref="Cluster.Shards.ShardMap"/> in the group <c>default</c> says which silos have replicas
/// (<see cref="Cluster.Shards.ShardReplicas"/>).
/// </summary>
internal static class ShardSets
{
    /// <summary>The maximum number of shards in all sets together. With more, a start takes too long: each shard has a database and an election of its own.</summary>
    public const int MaxCount = RaftShardSetOptions.MaxCount;

    /// <summary>The number of shards that one call uses at the same time. A silo may have a limited number of open requests to others (<see cref="Access.AccessProtocol.MaxRequestsOfSilo"/>).</summary>
    private const int MaxParallel = 8;

    /// <summary>The names of the shards of a set; for the count 0, the name of the group.</summary>
    public static string[] GroupsOf(string place, int count) =>
        count == 0 ? [place] : [.. Enumerable.Range(0, count).Select(shard => GroupOf(place, shard))];

    /// <summary>The name of a shard's group, which is also the name of its folder.</summary>
    public static string GroupOf(string set, int shard) => string.Create(CultureInfo.InvariantCulture, $"{set}.{shard}");

    /// <summary>True if a name has the form of <see cref="GroupOf"/>.</summary>
    public static bool MayBeShard(string group) => group.LastIndexOf('.') is > 0 and var end
        && int.TryParse(group.AsSpan(end + 1), NumberStyles.None, CultureInfo.InvariantCulture, out _);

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
    public static Task ForEachAsync(
        this IReadOnlyList<IGroupClient> groups, Func<IGroupClient, CancellationToken, Task> use, CancellationToken cancellationToken) =>
        groups is [var only] ? use(only, cancellationToken) : Parallel.ForEachAsync(
            groups, new ParallelOptions { MaxDegreeOfParallelism = MaxParallel, CancellationToken = cancellationToken },
            (group, stop) => new ValueTask(use(group, stop)));
}
