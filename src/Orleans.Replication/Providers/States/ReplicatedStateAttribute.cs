namespace Orleans.Replication;

/// <summary>
/// Injects a replicated state of the grain into a constructor parameter of type <see cref="IReplicatedState{TState}"/>, or a collection into one of
/// type <see cref="IReplicatedDictionary{TKey, TValue}"/>, <see cref="IReplicatedQueue{T}"/> or <see cref="IReplicatedLog{T}"/>. Works in
/// <see cref="ReplicatedAttribute">replicated</see> and in ordinary grains.
/// </summary>
/// <remarks>
/// The state can be read before <c>OnActivateAsync</c> runs, from this silo's replica. An activation does not wait for the group. So a grain can be activated without a
/// quorum, and can then read with <see cref="ReadConsistency.Stale"/>.
/// </remarks>
/// <param name="stateName">The name of the state, unique within the grain. The states of one grain are independent of each other.</param>
/// <param name="group">The name of the replication group or shard set that stores the state.</param>
[AttributeUsage(AttributeTargets.Parameter)]
public sealed class ReplicatedStateAttribute(string stateName, string group = ReplicationGroups.Default) : Attribute, IFacetMetadata
{
    /// <summary>The name of the state.</summary>
    public string StateName { get; } = stateName;

    /// <summary>The name of the replication group or shard set that stores the state.</summary>
    public string Group { get; } = group;

    /// <summary>The consistency of reads that do not specify one. Default: <see cref="ReadConsistency.Linearizable"/>.</summary>
    public ReadConsistency Consistency { get; set; } = ReadConsistency.Linearizable;

    /// <summary>
    /// Maximum age of the replica's data for <see cref="ReadConsistency.Stale"/> reads that do not specify a consistency, as hours, minutes and seconds (<c>"00:00:05"</c>). When the data is older,
    /// the read fails like <see cref="IReplicatedState{TState}.ReadStaleAsync"/>. Default: null, no limit.
    /// </summary>
    public string? MaxStaleness { get; set; }

    /// <summary>
    /// Makes the reads that do not specify a consistency like <see cref="IReplicatedState{TState}.ReadRecentAsync"/>,
    /// with this age in hours, minutes and seconds (<c>"00:00:00.05"</c>). Default: null, which leaves them as they
    /// are.
    /// </summary>
    public string? MaxAge { get; set; }

    /// <summary>
    /// Lets each process answer linearizable reads of this state from its memory, and makes each change wait for this
    /// time instead. Write hours, minutes and seconds, from <c>"00:00:00.01"</c> to <c>"00:00:02"</c>, for example
    /// <c>"00:00:00.25"</c>. Only for an <see cref="IReplicatedState{TState}"/>. Default: null, no lease.
    /// </summary>
    /// <remarks>
    /// Choose it for a state that is read many times within the lease, and that changes rarely. It also applies to
    /// <see cref="IReplicationGroup.GetState"/>, on silos and clients. The rates of the clocks must differ by at most
    /// 20 %. Do not use it on virtual machines whose host can pause them without notice.
    /// </remarks>
    public string? ReadLease { get; set; }
}
