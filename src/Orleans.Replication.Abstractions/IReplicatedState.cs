namespace Orleans.Replication;

/// <summary>
/// A grain's state, replicated to every member of its group. Changes are applied one at a time, each exactly once. An acknowledged change is on the disks of a majority and is never lost.
/// </summary>
/// <remarks>
/// Thread-safe. Each read and each event of a watch has a new object, which the caller may change. Only reads of a type with
/// <see cref="ImmutableAttribute"/> share one object, if none of its stored members can be changed. That is faster. When
/// the state does not exist, reads return the initial state (a new <typeparamref name="TState"/>) and version 0.
/// <para>Every member can throw these exceptions: <see cref="ReplicationUnavailableException"/> when this silo's replica is out of service or stopping (nothing was written);
/// <see cref="ReplicationConfigurationException"/> when this silo cannot read the state as a <typeparamref name="TState"/>. Members with a cancellation token can also throw
/// <see cref="OperationCanceledException"/>; a write may or may not have happened then.</para>
/// <para>A client, and a silo without a replica, send each call to a silo with a replica. "This silo's replica" is then the replica of that silo, which may be a different one for each
/// call. <see cref="Value"/> and <see cref="Version"/> return the result of the last read, write or deletion through this object; before that, the initial state and 0. Linearizable
/// reads and lease reads include the caller's own earlier writes. Stale reads may miss them, and may return an older state than the read before.</para>
/// <para>For a state in a shard set, <see cref="Value"/> and <see cref="Version"/> also return the result of the last read, write or deletion, except in
/// <see cref="ReplicatedAttribute">replicated</see> grains.</para>
/// </remarks>
/// <typeparam name="TState">The type of the state. Orleans must be able to serialize it. Use an immutable record if possible.</typeparam>
public interface IReplicatedState<TState>
{
    /// <summary>Identifies this state in calls to <see cref="IReplicationGroup"/>.</summary>
    StateReference<TState> Reference { get; }

    /// <summary>The current state in this silo's replica. Does not wait. The replica may be behind acknowledged writes.</summary>
    /// <remarks>
    /// Do not compute a write from it: <c>Value.Count++; await WriteAsync(Value)</c> loses increments in a replicated
    /// grain, because its other activations write too. Use an operation, or <c>UpdateAsync</c>.
    /// <para>There is one object for each version and each instance of this interface. A change that is not written stays
    /// in this object until the version changes. No read returns it.</para>
    /// </remarks>
    TState Value { get; }

    /// <summary>
    /// The version of <see cref="Value"/>; 0 when the state does not exist. Versions of one state always increase, even when the state is deleted and created again. To read a value together
    /// with its version, use <see cref="ReadVersionedAsync"/>.
    /// </summary>
    long Version { get; }

    /// <summary>Reads the state from this silo's replica, with the given <paramref name="consistency"/>.</summary>
    /// <exception cref="ReplicationUnavailableException">No leader confirmed its leadership in time. Not thrown for <see cref="ReadConsistency.Stale"/>.</exception>
    ValueTask<TState> ReadAsync(ReadConsistency? consistency = null, CancellationToken cancellationToken = default);

    /// <summary>Reads a part of the state, or a value computed from it, from this silo's replica.</summary>
    /// <exception cref="ReplicationUnavailableException">No leader confirmed its leadership in time. Not thrown for <see cref="ReadConsistency.Stale"/>.</exception>
    ValueTask<TResult> ReadAsync<TResult>(
        Func<TState, TResult> projection,
        ReadConsistency? consistency = null,
        CancellationToken cancellationToken = default);

    /// <summary>
    /// Reads the state from this silo's replica without waiting, and throws when the replica may be older than a limit. The actual age can be slightly higher than the limit: by the network
    /// delay of the leader's last message, and by the time that a leader needs to notice that it has lost its majority.
    /// </summary>
    /// <param name="maxStaleness">
    /// Maximum time since the replica last had all committed entries of its leader. Heartbeats update this time; their interval is a third of the minimum election timeout (default: 100 ms).
    /// </param>
    /// <param name="cancellationToken">Cancels waiting for another silo. Not used when this silo has a replica.</param>
    /// <exception cref="ReplicationUnavailableException">The replica is older than the limit, or has not been up to date since the silo started.</exception>
    /// <exception cref="ArgumentOutOfRangeException"><paramref name="maxStaleness"/> is negative.</exception>
    ValueTask<VersionedState<TState>> ReadStaleAsync(TimeSpan maxStaleness, CancellationToken cancellationToken = default);

    /// <summary>
    /// Reads a state that has every write which was acknowledged more than <paramref name="maxAge"/> ago. If this silo's
    /// replica is not known to be that recent, the read asks the leader. All such reads of a group share that request.
    /// </summary>
    /// <param name="maxAge">The limit. It counts from the start of the last request to the leader.</param>
    /// <param name="cancellationToken">Cancels the waiting.</param>
    /// <exception cref="ReplicationUnavailableException">
    /// The replica is older, and no leader answered in time.
    /// </exception>
    /// <exception cref="ArgumentOutOfRangeException"><paramref name="maxAge"/> is negative.</exception>
    ValueTask<VersionedState<TState>> ReadRecentAsync(TimeSpan maxAge, CancellationToken cancellationToken = default)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(maxAge, TimeSpan.Zero);
        return ReadVersionedAsync(ReadConsistency.Linearizable, cancellationToken);
    }

    /// <summary>Reads the state together with its version.</summary>
    /// <exception cref="ReplicationUnavailableException">No leader confirmed its leadership in time. Not thrown for <see cref="ReadConsistency.Stale"/>.</exception>
    ValueTask<VersionedState<TState>> ReadVersionedAsync(
        ReadConsistency? consistency = null,
        CancellationToken cancellationToken = default);

    /// <summary>
    /// Runs an operation on the state. The operation takes effect exactly once. Waits until the new state is committed and applied by this silo's replica, so that later reads here include it.
    /// </summary>
    /// <returns>The operation's result.</returns>
    /// <exception cref="OperationRejectedException">The operation threw, took too long, or made a state that cannot be stored. Nothing was written.</exception>
    /// <exception cref="ReplicationUnavailableException">
    /// Nothing was written: no leader or quorum in time, too many queued writes, or a leader that does not know the operation (<see cref="OperationNotYetAvailableException"/>).
    /// </exception>
    /// <exception cref="ReplicationOutcomeUnknownException">The call timed out. The operation may have been applied.</exception>
    /// <exception cref="ArgumentException">The operation is too large, or its objects are nested more than 256 levels deep. Nothing was written.</exception>
    /// <exception cref="ReplicationConfigurationException">
    /// The leader cannot read the state as a <typeparamref name="TState"/>. Nothing was written. To change the type of a state, clear the state first.
    /// </exception>
    ValueTask<TResult> ApplyAsync<TResult>(IReplicatedOperation<TState, TResult> operation, CancellationToken cancellationToken = default);

    /// <summary>
    /// Replaces the whole state. Waits until the new state is committed and applied by this silo's replica.
    /// </summary>
    /// <param name="state">The new state.</param>
    /// <param name="expectedVersion">
    /// The version that the state must have; 0 when it must not exist. Null means the version that this grain call or request
    /// has read, and no condition if it has read none. A replicated grain gets an exception for null. If the last write is
    /// meant to win, call <c>OverwriteAsync</c>.
    /// </param>
    /// <param name="cancellationToken">Cancels the waiting, not the write.</param>
    /// <returns>The new version.</returns>
    /// <exception cref="VersionMismatchException">The state has another version. Nothing was written.</exception>
    /// <exception cref="ReplicationUnavailableException">Nothing was written: no leader or quorum in time, or too many queued writes.</exception>
    /// <exception cref="ReplicationOutcomeUnknownException">The call timed out. The state may have been written.</exception>
    /// <exception cref="ArgumentException">The state is too large, or its objects are nested more than 256 levels deep. Nothing was written.</exception>
    ValueTask<long> WriteAsync(TState state, long? expectedVersion = null, CancellationToken cancellationToken = default);

    /// <summary>Deletes the state, whatever its version; see <see cref="ClearAsync(long?, CancellationToken)"/>.</summary>
    ValueTask<bool> ClearAsync(CancellationToken cancellationToken = default);

    /// <summary>Deletes the state. Reads then return the initial state and version 0. Waits until the deletion is committed and applied by this silo's replica.</summary>
    /// <param name="expectedVersion">The version that the state must have; null for no condition.</param>
    /// <param name="cancellationToken">Cancels the waiting, not the deletion.</param>
    /// <returns>True when the state existed.</returns>
    /// <exception cref="VersionMismatchException">The state has another version. Nothing was written.</exception>
    /// <exception cref="ReplicationUnavailableException">Nothing was written: no leader or quorum in time, or too many queued writes.</exception>
    /// <exception cref="ReplicationOutcomeUnknownException">The call timed out. The state may have been deleted.</exception>
    ValueTask<bool> ClearAsync(long? expectedVersion, CancellationToken cancellationToken = default);

    /// <summary>
    /// Watches the state. Returns each change after <paramref name="fromVersion"/> once, in the order of the versions, as this silo's replica applies it. Runs until it is cancelled. To resume,
    /// on this silo or another one, pass the version of the last event. A replica that has not reached this version yet waits until it has.
    /// </summary>
    /// <remarks>
    /// A replica keeps the last 10,000 changes of its group in memory, at most 64 MiB, and none from before its start. When requested changes are no longer kept, the next event has the kind
    /// <see cref="StateChangeKind.Compacted"/> and contains the current state. A slow reader does not delay other readers or writers.
    /// An operation that does not change the state causes no event.
    /// </remarks>
    /// <param name="fromVersion">
    /// The watch starts after this version. 0: with the first change of the state, also from before a deletion. Null:
    /// with the next change that this replica applies.
    /// </param>
    /// <param name="cancellationToken">Ends the watch.</param>
    /// <exception cref="ReplicationUnavailableException">This silo's replica is out of service or stopping. Resume on another silo.</exception>
    /// <exception cref="ArgumentOutOfRangeException"><paramref name="fromVersion"/> is negative.</exception>
    IAsyncEnumerable<StateChange<TState>> WatchAsync(long? fromVersion = null, CancellationToken cancellationToken = default);

    /// <summary>
    /// Reads the state as it was at a version: the last change up to that version, with its time and origin. The version may be any version of the group, for example the version of a change to
    /// another state. A replica that has not reached the version yet waits until it has.
    /// </summary>
    /// <remarks>
    /// Uses the same changes in memory as <see cref="WatchAsync"/>. The current state is always available, but its time and origin only while the change is in memory.
    /// </remarks>
    /// <param name="version">The version, at least 1.</param>
    /// <param name="cancellationToken">Cancels the waiting.</param>
    /// <returns>
    /// The change that produced this state. The kind is <see cref="StateChangeKind.Written"/>, or <see cref="StateChangeKind.Cleared"/> when the state did not exist. The version of a
    /// <see cref="StateChangeKind.Cleared"/> change is 0 when this replica does not know when the state was deleted.
    /// </returns>
    /// <exception cref="VersionNotKeptException">This replica no longer keeps the change.</exception>
    /// <exception cref="ArgumentOutOfRangeException">The version is less than 1, or the group has not reached it yet.</exception>
    /// <exception cref="ReplicationUnavailableException">The replica is behind, and no leader confirmed its leadership in time.</exception>
    ValueTask<StateChange<TState>> ReadAtAsync(long version, CancellationToken cancellationToken = default);
}

/// <summary>How up to date the result of a read must be.</summary>
public enum ReadConsistency
{
    /// <summary>
    /// The read includes every write that was acknowledged, on any silo, before the read started. Costs one request to the leader. Concurrent reads on a silo share this request.
    /// </summary>
    Linearizable = 0,

    /// <summary>
    /// Same guarantee as <see cref="Linearizable"/>, but only while the clock drift between silos is at most the group's <c>MaxClockDrift</c> (default 0.2: 200 ms each second). A lease read
    /// costs no message on the leader's silo, and one request to the leader on other silos. Without a valid lease, the read is <see cref="Linearizable"/>.
    /// Stopped processes, suspended machines and changes of the wall clock are safe. Do not use lease reads on virtual machines whose host can pause them without notice.
    /// </summary>
    Lease = 1,

    /// <summary>The current state in this silo's replica. Does not wait, and its age has no limit. Works without a quorum.</summary>
    Stale = 2,
}

/// <summary>A state and its version.</summary>
/// <param name="Value">The state; the initial state when it does not exist.</param>
/// <param name="Version">Its version; 0 when the state does not exist.</param>
/// <typeparam name="TState">The state.</typeparam>
[GenerateSerializer, Immutable]
[Alias("Orleans.Replication.VersionedState`1")]
public readonly record struct VersionedState<TState>([property: Id(0)] TState Value, [property: Id(1)] long Version)
{
    /// <summary>False when the state does not exist. <see cref="Value"/> is the initial state then.</summary>
    public bool Exists => Version != 0;
}
