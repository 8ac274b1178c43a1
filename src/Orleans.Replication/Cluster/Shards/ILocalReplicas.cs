using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Rules;

namespace Orleans.Replication.Cluster.Shards;

/// <summary>The replicas of this silo, with the methods that add and remove those of shards.</summary>
internal interface ILocalReplicas : IReplicationHost
{
    /// <summary>The file whose lock keeps other processes out of the data folder until this silo stops; null before the start.</summary>
    FileStream? FolderLock { get; }

    /// <summary>Finds the replica of a group on this silo; null when there is none.</summary>
    RaftGroup? Find(string name);

    /// <summary>Reports this silo's folder for a shard that is not founded yet.</summary>
    /// <param name="name">The name of the shard's group.</param>
    /// <param name="create">Whether to create the folder if it does not exist.</param>
    /// <exception cref="RaftStorageException">The folder cannot be used.</exception>
    FounderReport PrepareShard(string name, bool create);

    /// <summary>Opens the replica of a shard on this silo.</summary>
    /// <param name="name">The name of the shard's group.</param>
    /// <param name="genesis">See <see cref="RaftGroupOptions.Genesis"/>.</param>
    /// <param name="voters">See <see cref="RaftGroupOptions.Voters"/>.</param>
    /// <param name="cancellationToken">Cancels the opening.</param>
    /// <exception cref="RaftStorageException">The folder of the replica cannot be used.</exception>
    Task OpenShardAsync(string name, Genesis genesis, IReadOnlyList<RaftPeer> voters, CancellationToken cancellationToken);

    /// <summary>Closes the replica of a shard on this silo, and deletes its data.</summary>
    Task DeleteShardAsync(string name, CancellationToken cancellationToken);

    /// <summary>Closes the replica of a shard on this silo, and renames its folder, because another incarnation has replaced it.</summary>
    Task SetShardAsideAsync(string name, string successor, CancellationToken cancellationToken);
}
