using Orleans.Replication.Groups.ReadLeases;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Diagnostics;

namespace Orleans.Replication.Groups;

/// <summary>
/// The client of a group: proposes commands, and reads and watches records. It uses the replica of this silo, or a silo that has one. Replicated states and providers access groups only through
/// this interface. Registered as a keyed service with the name of the group as key. Available once replication has started. Throws only <see cref="ReplicationException"/>,
/// <see cref="ArgumentException"/> and <see cref="OperationCanceledException"/>.
/// </summary>
internal interface IGroupClient
{
    /// <summary>The name of the group.</summary>
    string Name { get; }

    /// <summary>The peer id of this process, recorded as the origin of its changes.</summary>
    string PeerId { get; }

    /// <summary>True when this process always has a replica. False for a shard, whose replica may move to another silo at any time.</summary>
    bool HasReplica { get; }

    /// <summary>The replica in this process that would answer a read now; null if there is none, or if that is not certain.</summary>
    LocalGroupClient? LocalReplica => null;

    /// <summary>True if the data has moved away from a group for which <see cref="HasReplica"/> holds. Callers may rely on that.</summary>
    bool WasLocal => false;

    /// <summary>How many commands a caller that collects its writes should have under way.</summary>
    int Depth => 1;

    /// <summary>False for the group in memory of the test package, which runs each operation at once.</summary>
    bool TakesBatches => true;

    /// <summary>The time limit of <see cref="ProposeAsync"/>. Never throws.</summary>
    TimeSpan WriteTimeout => TimeSpan.MaxValue;

    /// <summary>Counts the writes that end before they are proposed; null without a replica. Never throws.</summary>
    GroupMetrics? Metrics => null;

    /// <summary>False when this process already knows that the group is unavailable. Does not send a request.</summary>
    bool HasLeader { get; }

    /// <summary>Why the group is unavailable until an operator acts; null when no such reason is known.</summary>
    string? Fault { get; }

    /// <summary>The incarnation of the group (<see cref="RaftGroupStatus.Incarnation"/>); null while this process does not know it.</summary>
    string? Incarnation { get; }

    /// <summary>The silos that must run so that the group is available, as text for operators.</summary>
    string Members { get; }

    /// <summary>Waits, without a time limit, until the group is probably available.</summary>
    /// <exception cref="ReplicationConfigurationException">The configuration of this silo does not allow it to use the group.</exception>
    Task WaitForLeaderAsync(CancellationToken cancellationToken);

    /// <summary>Proposes a command. Waits until the command is committed, and applied by the replica that this client uses.</summary>
    /// <exception cref="ReplicationUnavailableException">Nothing was written.</exception>
    /// <exception cref="ReplicationOutcomeUnknownException">The command may have been applied.</exception>
    /// <exception cref="OperationRejectedException">The leader could not run the command, for example because it is malformed. Nothing was written.</exception>
    /// <exception cref="ArgumentException">The command is too large, or it is for a table that this process may not use. Nothing was written.</exception>
    ValueTask<CommandResult> ProposeAsync(Command command, CancellationToken cancellationToken);

    /// <summary>
    /// Refuses a write as busy before the caller has encoded it. Under overload, this saves most of the time and the memory of a
    /// refusal. Return the task without awaiting it, because each await throws again.
    /// </summary>
    /// <returns>A task that fails with a <see cref="ReplicationBusyException"/>; null if the caller should propose.</returns>
    ValueTask<T>? RefuseIfBusy<T>(ReadOnlySpan<byte> key) => null;

    /// <summary>Reads a record of a provider's table, linearizably.</summary>
    /// <returns>The record; null when it does not exist.</returns>
    ValueTask<StateRecord?> FindAsync(string table, ReadOnlyMemory<byte> key, CancellationToken cancellationToken);

    /// <summary>Reads ranges of a provider's table from one consistent snapshot, linearizably. Dispose the result soon.</summary>
    /// <param name="table">The table.</param>
    /// <param name="ranges">All ranges that the caller will read. Without a replica, reading other records throws an <see cref="InvalidOperationException"/>.</param>
    /// <param name="cancellationToken">Cancels the waiting.</param>
    ValueTask<IStateSnapshot> ReadAsync(string table, IReadOnlyList<RecordRange> ranges, CancellationToken cancellationToken);

    /// <summary>
    /// Like <see cref="ReadAsync"/>, but only for records that this process has read before and that never change, except that they may be deleted. A replica in this process is read without a request
    /// to the leader.
    /// </summary>
    ValueTask<IStateSnapshot> ReadAgainAsync(string table, IReadOnlyList<RecordRange> ranges, CancellationToken cancellationToken);

    /// <summary>
    /// Reads any number of records from one state of the group, linearizably. Only a few pages are in memory at a time.
    /// Through another silo, the scan ends if the caller takes no page for 30 seconds.
    /// </summary>
    /// <returns>At least one page.</returns>
    /// <exception cref="ReplicationUnavailableException">
    /// The scan has ended early. <see cref="RecordScan.After"/> continues it, in a later state.
    /// </exception>
    IAsyncEnumerable<RecordPage> ScanAsync(RecordScan scan, CancellationToken cancellationToken) => throw new NotSupportedException();

    /// <summary>Reads a collection of <see cref="Tables.ICollectionsTable"/>, from one state of a replica.</summary>
    /// <returns>The answer, in the format of the table.</returns>
    ValueTask<ReadOnlyMemory<byte>> QueryAsync(Tables.CollectionQuery query, CancellationToken cancellationToken) =>
        throw new NotSupportedException();

    /// <summary>
    /// Watches a journal of <see cref="Tables.IJournalTable"/>, or a collection. The handler is called after each change, and when changes
    /// may have been missed.
    /// </summary>
    /// <param name="journal">The key of the journal's header.</param>
    /// <param name="changed">Receives a version of the group. The journal may have changed up to this version. Must not block or throw.</param>
    /// <returns>Dispose it to end the watch.</returns>
    IDisposable WatchJournal(ReadOnlySpan<byte> journal, Action<long> changed);

    /// <summary>Reads the current record of <see cref="IStatesTable"/> from the replica of this process. Does not wait.</summary>
    /// <param name="state">The state (<see cref="StateKey"/>).</param>
    /// <param name="record">The record; version 0 when it does not exist.</param>
    /// <returns>False when this process has no replica now.</returns>
    bool TryReadReplica(byte[] state, out StateRecord record);

    /// <summary>Reads a record of <see cref="IStatesTable"/>.</summary>
    /// <param name="state">The state (<see cref="StateKey"/>).</param>
    /// <param name="consistency">How up to date the record must be.</param>
    /// <param name="maxStaleness">
    /// Maximum age of the replica's data, or null. Within this age, the replica answers without the leader.
    /// Beyond it, a <see cref="ReadConsistency.Stale"/> read fails, and a <see cref="ReadConsistency.Linearizable"/>
    /// read asks the leader.
    /// </param>
    /// <param name="cancellationToken">Cancels the waiting.</param>
    /// <returns>The record; version 0 when it does not exist.</returns>
    ValueTask<StateRecord> ReadStateAsync(byte[] state, ReadConsistency consistency, TimeSpan? maxStaleness, CancellationToken cancellationToken);

    /// <summary>Reads a state linearizably, together with its <see cref="ReadLease"/>.</summary>
    /// <param name="state">The state (<see cref="StateKey"/>).</param>
    /// <param name="known">The record of an earlier read. If the state is unchanged, the result has this one.</param>
    /// <param name="cancellationToken">Cancels the waiting.</param>
    ValueTask<LeasedRecord> ReadLeasedAsync(byte[] state, StateRecord known, CancellationToken cancellationToken) =>
        throw new NotSupportedException();

    /// <summary>Reads the last change of a state up to a version.</summary>
    /// <exception cref="VersionNotKeptException">The change is no longer kept.</exception>
    /// <exception cref="ArgumentOutOfRangeException">The group has not reached the version.</exception>
    ValueTask<RecordedChange> ReadStateAtAsync(byte[] state, GroupVersion version, CancellationToken cancellationToken);

    /// <summary>Watches one state, or all states of the group.</summary>
    /// <param name="state">The state; null for all.</param>
    /// <param name="fromVersion">The watch starts after this version; null for new changes only. These include each write
    /// that this process begins after the first <c>MoveNextAsync</c>, and none that was acknowledged to it
    /// before.</param>
    /// <returns>The changes, as defined by <see cref="IReplicatedState{TState}.WatchAsync"/> and <see cref="IReplicationGroup.WatchAsync"/>, in lists that are never empty.</returns>
    IAsyncEnumerable<IReadOnlyList<RecordedChange>> WatchStates(byte[]? state, GroupVersion? fromVersion);
}
