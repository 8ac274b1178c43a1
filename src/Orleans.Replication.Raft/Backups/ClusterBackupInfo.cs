namespace Orleans.Replication.Raft;

/// <summary>Describes a backup of a whole cluster: all its groups and shards, at one consistent cut.</summary>
public sealed record ClusterBackupInfo
{
    /// <summary>The unique id of the backup.</summary>
    public required string Id { get; init; }

    /// <summary>The name of the cluster.</summary>
    public required string Cluster { get; init; }

    /// <summary>The id of the service that owns the data.</summary>
    public required string Service { get; init; }

    /// <summary>The cluster version.</summary>
    public required int ClusterVersion { get; init; }

    /// <summary>The time of the cut, by the clock of the silo that took the backup.</summary>
    public required DateTimeOffset Created { get; init; }

    /// <summary>The longest time for which the groups held new writes.</summary>
    public required TimeSpan Pause { get; init; }

    /// <summary>All groups and shards, in the order of the file. The first one is <c>default</c>.</summary>
    public required IReadOnlyList<ClusterBackupGroup> Groups { get; init; }

    /// <summary>The shard sets. Their shards are in <see cref="Groups"/>.</summary>
    public required IReadOnlyList<ClusterBackupSet> Sets { get; init; }
}

/// <summary>A group or a shard in the backup of a cluster.</summary>
public sealed record ClusterBackupGroup
{
    /// <summary>The name of the group. A shard has the name <c>SET.NUMBER</c>.</summary>
    public required string Name { get; init; }

    /// <inheritdoc cref="RaftBackupInfo.Incarnation"/>
    public required string Incarnation { get; init; }

    /// <inheritdoc cref="RaftBackupInfo.Index"/>
    public required long Index { get; init; }

    /// <inheritdoc cref="RaftBackupInfo.Commands"/>
    public required long Commands { get; init; }

    /// <inheritdoc cref="RaftBackupInfo.LastCommand"/>
    public required DateTimeOffset LastCommand { get; init; }

    /// <summary>The size of the group's part of the file.</summary>
    public required long Bytes { get; init; }

    internal static ClusterBackupGroup Of(RaftBackupInfo info, long bytes) => new()
    {
        Name = info.Group,
        Incarnation = info.Incarnation,
        Index = info.Index,
        Commands = info.Commands,
        LastCommand = info.LastCommand,
        Bytes = bytes,
    };
}

/// <summary>A shard set in the backup of a cluster.</summary>
public sealed record ClusterBackupSet
{
    /// <summary>The name of the set.</summary>
    public required string Name { get; init; }

    /// <summary>The number of shards.</summary>
    public required int Count { get; init; }

    /// <summary>The number of replicas that each shard should have.</summary>
    public required int Replicas { get; init; }
}
