using Orleans.Replication;

namespace Orleans.Configuration;

/// <summary>Options for a grain directory in a Raft group.</summary>
public sealed class RaftGrainDirectoryOptions
{
    /// <summary>The group that stores the directory. Must be the same on every silo of the cluster. Default: <c>"default"</c>.</summary>
    public string Group { get; set; } = ReplicationGroups.Default;
}
