using Orleans.Replication.Cluster.Messages;

namespace Orleans.Replication.Data;

/// <summary>A change that a command of the tool would make.</summary>
/// <param name="Head">The new record; null for a deletion.</param>
internal sealed record PlannedChange(EntryPlace Place, ReadOnlyMemory<byte>? Head);

/// <summary>Finds out what planned changes would do to the unique indexes that this silo declares. It writes nothing.</summary>
internal interface IUniqueKeys
{
    /// <summary>Returns the keys that the states take, keep and release, and the stored owners of each taken key.</summary>
    /// <exception cref="ReplicationUnavailableException">An index is incomplete, so the owners of a key are unknown.</exception>
    /// <exception cref="Network.Rpc.RpcException">The keys of a new value are unknown.</exception>
    Task<List<KeyUse>> ListAsync(IReadOnlyList<PlannedChange> changes, EntryReader reader, CancellationToken cancellationToken);
}
