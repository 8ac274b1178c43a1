using Orleans.Runtime;

namespace Orleans.Replication;

/// <summary>
/// A replication group: transactions on several states, and access to the states of any grain. Available by dependency injection in grains and silo services:
/// <see cref="IReplicationGroup"/> is the group <c>default</c>, and <c>[FromKeyedServices("name")] IReplicationGroup</c> is the group with that name.
/// It works while replication runs on the silo.
/// </summary>
/// <remarks>
/// Clients and silos without a replica can use this service too, when remote access is configured. They send each call to a silo with a replica. "This silo's replica" is then the replica
/// of that silo, which may be a different one for each call. When the group does not exist, the first call throws.
/// <para>The name may also be that of a shard set. Then the grain of a state decides its shard, and all states of a transaction must be in one shard.</para>
/// </remarks>
public interface IReplicationGroup
{
    /// <summary>The group's name.</summary>
    string Name { get; }

    /// <summary>
    /// Commits a transaction as one command: either all of its changes are applied, exactly once, or none. The transaction is linearizable with every other command and read. Waits until the
    /// transaction is applied by this silo's replica, so that later reads here include all of its changes.
    /// </summary>
    /// <remarks>
    /// All conditions are checked first, against the states before the transaction. Then the steps run in order, and each step sees the changes of the steps before it. All states that the
    /// transaction changes get the same version. A watch gets one event for each changed state.
    /// </remarks>
    /// <param name="transaction">The transaction. It may be used again for another attempt; each call is a new command.</param>
    /// <param name="cancellationToken">Cancels the waiting, not the transaction.</param>
    /// <returns>The versions and results. Or the conflicts, or the step that has cancelled it: then nothing was changed.</returns>
    /// <exception cref="TransactionRejectedException">An operation threw. Nothing was written.</exception>
    /// <exception cref="ReplicationUnavailableException">
    /// Nothing was written: no leader or quorum in time, too many queued writes, or an operation that the leader does not know (<see cref="OperationNotYetAvailableException"/>).
    /// </exception>
    /// <exception cref="ReplicationOutcomeUnknownException">The call timed out. The whole transaction may have been applied.</exception>
    /// <exception cref="ReplicationConfigurationException">
    /// The silo has no group with this name, or the leader cannot read a state as the type that the operation expects. Nothing was written.
    /// </exception>
    /// <exception cref="ArgumentException">
    /// The transaction is empty, contains a state of another group, contains states of several shards, has more than <see cref="GroupTransaction.MaxParts"/> parts, is larger than the group's <c>MaxCommandBytes</c>, or
    /// contains objects nested more than 256 levels deep. Nothing was written.
    /// </exception>
    ValueTask<TransactionResult> TransactAsync(GroupTransaction transaction, CancellationToken cancellationToken = default);

    /// <summary>Gets a state of any grain, from this silo's replica. Does not wait, and does not activate the grain.</summary>
    /// <exception cref="ArgumentException">The state belongs to another group, or the reference has no grain or no name.</exception>
    /// <exception cref="ReplicationConfigurationException">The silo has no group with this name.</exception>
    /// <exception cref="ReplicationUnavailableException">Replication has not started on this silo.</exception>
    IReplicatedState<TState> GetState<TState>(StateReference<TState> state);

    /// <summary>Gets a dictionary of any grain. Does not wait, and does not activate the grain. Throws like <see cref="GetState"/>.</summary>
    IReplicatedDictionary<TKey, TValue> GetDictionary<TKey, TValue>(DictionaryReference<TKey, TValue> dictionary) =>
        throw new NotSupportedException($"{GetType()} has no collections.");

    /// <summary>Gets a queue of any grain. Does not wait, and does not activate the grain. Throws like <see cref="GetState"/>.</summary>
    IReplicatedQueue<T> GetQueue<T>(LogReference<T> queue) => throw new NotSupportedException($"{GetType()} has no collections.");

    /// <summary>Gets a log of any grain. Does not wait, and does not activate the grain. Throws like <see cref="GetState"/>.</summary>
    IReplicatedLog<T> GetLog<T>(LogReference<T> log) => throw new NotSupportedException($"{GetType()} has no collections.");

    /// <summary>
    /// Watches all states of the group. Returns each change once, in commit order, as this silo's replica applies it. The changes of one transaction follow each other and have the same version.
    /// To resume, on this silo or another one, pass the version of the last event. All events with this version must have been processed.
    /// </summary>
    /// <remarks>
    /// A replica keeps the last changes in memory, and none from before its start. When changes after <paramref name="fromVersion"/> are no longer kept, or the reader is too slow, the watch
    /// first returns the current value of every state that has changed since (<see cref="StateChangeKind.Compacted"/>), in the order of the versions. Every later change follows.
    /// These events do not include states that were deleted in the meantime. An exact copy of the group must therefore start again with version 0, which returns all existing states.
    /// To find the changed states, the replica reads all states of the group once and holds their keys in memory.
    /// </remarks>
    /// <param name="fromVersion">The watch starts after this version. 0: with all states. Null: with the next change.</param>
    /// <param name="cancellationToken">Ends the watch.</param>
    /// <exception cref="ReplicationUnavailableException">This silo's replica is out of service or stopping. Resume on another silo.</exception>
    /// <exception cref="ReplicationConfigurationException">The silo has no group with this name.</exception>
    /// <exception cref="ArgumentOutOfRangeException"><paramref name="fromVersion"/> is negative.</exception>
    /// <exception cref="NotSupportedException">This is a shard set. Watch each of its shards: <c>[FromKeyedServices("name.0")] IReplicationGroup</c> and so on.</exception>
    IAsyncEnumerable<GroupChange> WatchAsync(long? fromVersion = null, CancellationToken cancellationToken = default);

    /// <summary>Deserializes the state of an event of <see cref="WatchAsync"/>.</summary>
    /// <exception cref="ReplicationConfigurationException">The state cannot be read as a <typeparamref name="TState"/>.</exception>
    StateChange<TState> Read<TState>(GroupChange change);
}

/// <summary>
/// Identifies one replicated state of any grain, for <see cref="IReplicationGroup"/>. Get a reference from <see cref="IReplicatedState{TState}.Reference"/>, or create one from the grain id
/// and the name in the grain's <c>[ReplicatedState]</c>. References may be sent to other silos.
/// </summary>
/// <param name="Grain">The grain that owns the state.</param>
/// <param name="StateName">The state's name within the grain.</param>
/// <param name="Group">The name of the state's replication group, or of its shard set.</param>
/// <typeparam name="TState">
/// The type of the state. Use the same type as the grain: after a write with another type, the grain can no longer read its state.
/// </typeparam>
[GenerateSerializer, Immutable]
[Alias("Orleans.Replication.StateReference`1")]
public readonly record struct StateReference<TState>(
    [property: Id(0)] GrainId Grain,
    [property: Id(1)] string StateName,
    [property: Id(2)] string Group = "default")
{
    /// <summary>The state's name and grain, as error messages show them.</summary>
    public override string ToString() => $"'{StateName}' of {Grain}";
}

/// <summary>A change of any state of a group: an event of <see cref="IReplicationGroup.WatchAsync"/>.</summary>
[GenerateSerializer, Immutable]
[Alias("Orleans.Replication.GroupChange")]
public sealed class GroupChange
{
    /// <summary>The name of the group, or of the shard set.</summary>
    [Id(0)]
    public required string Group { get; init; }

    /// <summary>The grain that owns the state.</summary>
    [Id(1)]
    public required GrainId Grain { get; init; }

    /// <summary>The state's name within the grain.</summary>
    [Id(2)]
    public required string StateName { get; init; }

    /// <summary>The kind of change.</summary>
    [Id(3)]
    public required StateChangeKind Kind { get; init; }

    /// <summary>The version of the change. It is never less than the version of an earlier event of the watch. All changes of one transaction have the same version.</summary>
    [Id(4)]
    public required long Version { get; init; }

    /// <inheritdoc cref="StateChange{TState}.Timestamp"/>
    [Id(5)]
    public DateTimeOffset Timestamp { get; init; }

    /// <inheritdoc cref="StateChange{TState}.Origin"/>
    [Id(6)]
    public ChangeOrigin Origin { get; init; }

    /// <summary>The new state, serialized by Orleans; empty when the state does not exist. <see cref="IReplicationGroup.Read{TState}"/> deserializes it.</summary>
    [Id(7)]
    public ReadOnlyMemory<byte> State { get; init; }
}
