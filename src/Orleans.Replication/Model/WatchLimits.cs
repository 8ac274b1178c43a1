using Orleans.Configuration;

namespace Orleans.Replication.Model;

/// <summary>
/// The number of watches that a process can have through other silos. Each watch is a stream. The limits of the caller,
/// of the access service and of the transport all follow from here, and so from the options.
/// </summary>
internal static class WatchLimits
{
    /// <summary>The watches of the application, beside one for each shard.</summary>
    public const int Basic = 32;

    /// <summary>The number of shards in the settings, which all silos know from their start. Also works with invalid options.</summary>
    public static int ShardsOf(RaftReplicationOptions options) =>
        (int)Math.Clamp(options.Shards.Values.Sum(set => set?.Count ?? 0L), 0, RaftShardSetOptions.MaxCount);

    /// <summary>
    /// The watches that shards and further groups add: each has one for its journals, and each shard one for the application.
    /// </summary>
    public static int AddedBy(RaftReplicationOptions options) => (2 * ShardsOf(options)) + options.Groups.Count;
}
