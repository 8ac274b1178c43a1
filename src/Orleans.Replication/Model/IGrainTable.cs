using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication;

/// <summary>
/// Declares to which grain each record of an <see cref="IReplicatedTable"/> belongs. Implement it on the table's class. A table
/// without it is backed up, but its group cannot be moved.
/// </summary>
public interface IGrainTable
{
    /// <summary>Returns the owner of a record; null if the key is malformed. Called on any thread. Must not throw.</summary>
    /// <param name="key">The record's key.</param>
    RecordOwner? FindOwner(ReadOnlySpan<byte> key);
}

/// <summary>The owner of a record. Records with equal owners belong together.</summary>
/// <param name="Grain">The grain. It decides the shard.</param>
/// <param name="Provider">The name of the provider; empty if the table has only one.</param>
/// <param name="Name">The name of the grain's state; empty if it has none.</param>
/// <param name="UnitBytes">The length of the key prefix that all records of this owner share, and no other record has.</param>
public readonly record struct RecordOwner(GrainId Grain, string Provider, string Name, int UnitBytes);
