namespace Orleans.Replication.Cluster.Shards;

/// <summary>The states of a shard, as operators see them.</summary>
internal static class ShardStates
{
    /// <summary>All replicas are where they should be.</summary>
    public const string Ok = "ok";

    /// <summary>A replica moves.</summary>
    public const string Moving = "moving";

    /// <summary>A silo with a replica does not answer.</summary>
    public const string UnderReplicated = "under-replicated";

    /// <summary>No majority of the shard's silos answers.</summary>
    public const string WithoutLeader = "without leader";

    /// <summary>The shard is not founded yet. It waits for a report from every silo of the cluster that is not lost.</summary>
    public const string New = "new";
}
