namespace Orleans.Configuration;

/// <summary>Options of a shard set (<see cref="RaftReplicationOptions.Shards"/>).</summary>
public sealed class RaftShardSetOptions
{
    /// <summary>The maximum number of shards in all sets together.</summary>
    internal const int MaxCount = 256;

    /// <summary>
    /// The number of shards: 1 to 256 in all sets together. It determines where the data of each grain is, so a set
    /// keeps it: <c>orleans-replication move</c> brings the data to a set with another number. Must be the same on every silo.
    /// There is no default.
    /// </summary>
    public int Count { get; set; }

    /// <summary>
    /// The number of silos that have a replica of each shard: 1, 3 or 5. Default: 3, which survives the loss of one silo. With fewer silos, each has a replica. Can be changed: give all silos the new value.
    /// Must be the same on every silo.
    /// </summary>
    public int Replicas { get; set; } = 3;

    /// <inheritdoc/>
    public override string ToString() => $"{Count} shards with {Replicas} replicas";
}
