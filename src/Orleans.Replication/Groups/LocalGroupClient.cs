using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.ReadLeases;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Diagnostics;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Groups;

/// <summary>Uses a group through the replica of this silo. A read sends at most one request to the leader, and copies only the records that the caller uses.</summary>
internal sealed class LocalGroupClient(RaftGroup group) : IGroupClient
{
    private readonly IStatesTable? _states = group.Tables.OfType<IStatesTable>().FirstOrDefault();
    private readonly FenceTable? _fences = FenceTable.Of(group);
    private readonly IJournalTable? _journals = group.Tables.OfType<IJournalTable>().FirstOrDefault();
    private readonly ICollectionsTable? _collections = group.Tables.OfType<ICollectionsTable>().FirstOrDefault();

    /// <inheritdoc/>
    public string Name => group.Name;

    /// <inheritdoc/>
    public string PeerId => group.LocalId;

    /// <inheritdoc/>
    public bool HasReplica => true;

    /// <inheritdoc/>
    public LocalGroupClient LocalReplica => this;

    /// <inheritdoc/>
    public int Depth => group.Started?.Reads.Overlap.Depth ?? 1;

    /// <inheritdoc/>
    public TimeSpan WriteTimeout => group.ProposalTimeout;

    /// <inheritdoc/>
    public GroupMetrics? Metrics => group.Started?.Metrics;

    /// <inheritdoc/>
    public bool HasLeader => group.GetStatus().Leader is not null;

    /// <inheritdoc/>
    public string? Fault => group.GetStatus().Fault is { } fault ? $"this silo's replica of group '{Name}' is out of service: {fault}" : null;

    /// <inheritdoc/>
    public string? Incarnation => group.GetStatus().Incarnation;

    /// <inheritdoc/>
    public string Members => group.NeededVoters;

    /// <summary>The replica has applied all changes up to this version.</summary>
    public GroupVersion AppliedVersion => AppliedVersionOf(group);

    private StateHistory History => (_states ?? throw new InvalidOperationException($"Group '{Name}' has no table of states.")).History;

    /// <inheritdoc/>
    public Task WaitForLeaderAsync(CancellationToken cancellationToken) => group.WaitForLeaderAsync(cancellationToken);

    /// <inheritdoc/>
    public async ValueTask<CommandResult> ProposeAsync(Command command, CancellationToken cancellationToken)
    {
        try
        {
            return await group.ProposeAsync(command, cancellationToken).ConfigureAwait(false);
        }
        catch (RaftException error)
        {
            throw RaftErrors.Translate(error);
        }
    }

    /// <inheritdoc/>
    public ValueTask<T>? RefuseIfBusy<T>(ReadOnlySpan<byte> key) =>
        group.RefuseIfFull<T>(key, static message => new ReplicationBusyException(message));

    /// <inheritdoc/>
    public ValueTask<StateRecord?> FindAsync(string table, ReadOnlyMemory<byte> key, CancellationToken cancellationToken) => ReadAsync(
        group, ReadConsistency.Linearizable, maxStaleness: null, (client: this, table, key), static at =>
            at.client.Get(at.table, at.key.Span) is { Version: > 0 } record ? record : default(StateRecord?), cancellationToken);

    /// <summary>Like <see cref="FindAsync"/>, but without the leader: reads the replica if that has applied a version.</summary>
    /// <returns>False if it has not, or if it cannot serve the record now. <see cref="FindAsync"/> then waits, or reports why.</returns>
    public bool TryFindApplied(string table, ReadOnlySpan<byte> key, long version, out StateRecord? record)
    {
        record = null;
        try
        {
            // After a failure, the group opens another replica, which may have applied less.
            var replica = group.Replica;
            if (!HasApplied(version))
                return false;
            record = Get(table, key) is { Version: > 0 } found ? found : null;
            return group.Replica == replica;
        }
        catch (Exception error) when (error is ReplicationException || RaftErrors.OfRead(error, Name) is not null)
        {
            return false;
        }
    }

    /// <summary>True if the replica has all writes that were acknowledged more than <paramref name="maxAge"/> ago.</summary>
    public bool IsRecent(TimeSpan maxAge) => group.Started?.Engine.Staleness <= maxAge;

    /// <inheritdoc/>
    public ValueTask<IStateSnapshot> ReadAsync(string table, IReadOnlyList<RecordRange> ranges, CancellationToken cancellationToken) =>
        OpenAsync(table, ranges, ReadConsistency.Linearizable, cancellationToken);

    /// <inheritdoc/>
    public ValueTask<IStateSnapshot> ReadAgainAsync(string table, IReadOnlyList<RecordRange> ranges, CancellationToken cancellationToken) =>
        OpenAsync(table, ranges, ReadConsistency.Stale, cancellationToken);

    /// <inheritdoc/>
    public IAsyncEnumerable<RecordPage> ScanAsync(RecordScan scan, CancellationToken cancellationToken) => scan.RunAsync(group, cancellationToken);

    /// <inheritdoc/>
    public ValueTask<ReadOnlyMemory<byte>> QueryAsync(CollectionQuery query, CancellationToken cancellationToken) =>
        ReadAsync(group, query.Consistency, query.MaxStaleness, (client: this, query), static at => at.client.Answer(at.query), cancellationToken);

    /// <inheritdoc/>
    public IDisposable WatchJournal(ReadOnlySpan<byte> journal, Action<long> changed) =>
        (_journals ?? throw new InvalidOperationException($"Group '{Name}' has no table of journals.")).Feed.Subscribe(journal, changed);

    /// <inheritdoc/>
    public bool TryReadReplica(byte[] state, out StateRecord record)
    {
        if (group.IsBehindFailedReplica)
            throw new ReplicationUnavailableException($"This silo's replica of group '{Name}' catches up after a failure. Retry later.");
        try
        {
            record = Get(IStatesTable.TableName, state, mayBeStale: true);
            return true;
        }
        catch (Exception error) when (RaftErrors.OfRead(error, Name) is { } translated)
        {
            throw translated;
        }
    }

    /// <inheritdoc/>
    public ValueTask<StateRecord> ReadStateAsync(byte[] state, ReadConsistency consistency, TimeSpan? maxStaleness, CancellationToken cancellationToken) =>
        ReadAsync(group, consistency, maxStaleness, (client: this, state),
            static at => at.client.Get(IStatesTable.TableName, at.state), cancellationToken);

    /// <inheritdoc/>
    public ValueTask<LeasedRecord> ReadLeasedAsync(byte[] state, StateRecord known, CancellationToken cancellationToken) =>
        ReadAsync(
            group, ReadConsistency.Linearizable, maxStaleness: null, (group, state, known),
            static at => LeasedRecord.Read(at.group, at.state, at.known), cancellationToken);

    /// <inheritdoc/>
    public async ValueTask<RecordedChange> ReadStateAtAsync(byte[] state, GroupVersion version, CancellationToken cancellationToken)
    {
        try
        {
            _fences?.RequireHere(IStatesTable.TableName, state);
            return await new PastState(group, state, History).ReadAsync(version.Number, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception error) when (RaftErrors.OfRead(error, Name) is { } translated)
        {
            throw translated;
        }
    }

    /// <inheritdoc/>
    public IAsyncEnumerable<IReadOnlyList<RecordedChange>> WatchStates(byte[]? state, GroupVersion? fromVersion)
    {
        var watch = state is null
            ? StateWatch.AllAsync(group, History, fromVersion?.Number)
            : StateWatch.OneAsync(group, History, state, fromVersion?.Number);
        return _fences is null ? watch : watch.UntilFencedAsync(_fences, IStatesTable.TableName, state ?? []);
    }

    /// <inheritdoc cref="AppliedVersion"/>
    public static GroupVersion AppliedVersionOf(RaftGroup group) => new(group.Replica?.State.Position.Commands ?? 0);

    /// <summary>Waits until the replica is as up to date as the consistency requires, then reads it.</summary>
    /// <param name="group">The group.</param>
    /// <param name="consistency">How up to date the replica must be.</param>
    /// <param name="maxStaleness">See <see cref="IGroupClient.ReadStateAsync"/>.</param>
    /// <param name="argument">The argument of <paramref name="read"/>.</param>
    /// <param name="read">Reads the replica. May be called twice; the result of the last call is returned.</param>
    /// <param name="cancellationToken">Cancels the waiting.</param>
    /// <exception cref="ReplicationUnavailableException">The replica's data is older than the limit, or no leader answered.</exception>
    public static async ValueTask<TResult> ReadAsync<TArgument, TResult>(
        RaftGroup group, ReadConsistency consistency, TimeSpan? maxStaleness, TArgument argument, Func<TArgument, TResult> read, CancellationToken cancellationToken)
    {
        try
        {
            switch (consistency)
            {
                case ReadConsistency.Stale when !group.IsBehindFailedReplica:
                    if (maxStaleness is { } limit)
                        RequireNotOlderThan(group, limit);
                    return read(argument);
                case ReadConsistency.Linearizable when maxStaleness is { } maxAge:
                    await group.WaitUntilRecentAsync(maxAge, cancellationToken).ConfigureAwait(false);
                    return read(argument);
                case ReadConsistency.Linearizable or ReadConsistency.Stale:
                    await group.ReadBarrierAsync(cancellationToken).ConfigureAwait(false);
                    return read(argument);
                case ReadConsistency.Lease:
                    return await group.ReadByLeaseAsync(argument, read, cancellationToken).ConfigureAwait(false);
                default:
                    throw new ArgumentOutOfRangeException(nameof(consistency), consistency, "Unknown consistency.");
            }
        }
        catch (Exception error) when (RaftErrors.OfRead(error, group.Name) is { } translated)
        {
            throw translated;
        }
    }

    private bool HasApplied(long version) => !group.IsBehindFailedReplica && AppliedVersion.Number >= version;

    // Get a new reader each time: it throws when the replica is out of service.
    private StateRecord Get(string table, ReadOnlySpan<byte> key, bool mayBeStale = false)
    {
        // A gate may open or close during the read.
        _fences?.RequireHere(table, key, mayBeStale);
        var found = group.GetReader(table).TryGet(key, out var record) ? record : default;
        _fences?.RequireHere(table, key, mayBeStale);
        return found;
    }

    private ReadOnlyMemory<byte> Answer(in CollectionQuery query)
    {
        var table = _collections ?? throw new InvalidOperationException($"Group '{Name}' has no table of collections.");
        using var pin = group.Pin();

        // A change of a stream provider's place checks the logs while it holds them.
        _fences?.RequireHere(
            ICollectionsTable.TableName, query.Header, mayBeStale: QueueKeys.Contains(ICollectionsTable.TableName, query.Header));
        return table.Answer(query, new(ReplacedRecords.Of(pin, ICollectionsTable.TableName), pin.Position.Commands, pin.Position.Time));
    }

    private ValueTask<IStateSnapshot> OpenAsync(
        string table, IReadOnlyList<RecordRange> ranges, ReadConsistency consistency, CancellationToken cancellationToken) =>
        ReadAsync(
            group, consistency, maxStaleness: null, (client: this, table, ranges),
            static IStateSnapshot (at) => at.client.Open(at.table, at.ranges), cancellationToken);

    private LocalSnapshot Open(string table, IReadOnlyList<RecordRange> ranges)
    {
        RequireHere(table, ranges);
        var snapshot = new LocalSnapshot(ReplacedRecords.Open(group, table), group.Name);
        try
        {
            RequireHere(table, ranges);
            return snapshot;
        }
        catch
        {
            snapshot.Dispose();
            throw;
        }
    }

    private void RequireHere(string table, IReadOnlyList<RecordRange> ranges)
    {
        for (var i = 0; i < ranges.Count; i++)
            _fences?.RequireHere(table, ranges[i].First.Span);
    }

    // Called before the read, so that the data that is read cannot be older than the age that is checked.
    private static void RequireNotOlderThan(RaftGroup group, TimeSpan maxStaleness)
    {
        var staleness = group.GetStaleness();
        if (staleness <= maxStaleness)
            return;
        throw new ReplicationUnavailableException(
            $"This silo's replica of group '{group.Name}' {(staleness is { } age ? $"was last up to date {age} ago" : "has not been up to date since its start")}; "
            + $"the requested limit is {maxStaleness}. "
            + "Read with a higher limit, or with ReadRecentAsync, which asks the leader instead.");
    }
}

/// <summary>A snapshot of the replica of this silo. Translates disk errors, which can occur while the snapshot is read.</summary>
internal sealed class LocalSnapshot(IStateSnapshot snapshot, string group) : IStateSnapshot
{
    /// <inheritdoc/>
    public bool TryGet(ReadOnlySpan<byte> key, out StateRecord record)
    {
        try
        {
            return snapshot.TryGet(key, out record);
        }
        catch (RaftException error)
        {
            throw RaftErrors.Translate(error);
        }
    }

    /// <inheritdoc/>
    public IEnumerable<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> Scan(ReadOnlyMemory<byte> prefix) => Translate(snapshot.Scan(prefix));

    /// <inheritdoc/>
    public IEnumerable<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> ScanRange(ReadOnlyMemory<byte> first, ReadOnlyMemory<byte>? end) => Translate(snapshot.ScanRange(first, end));

    /// <inheritdoc/>
    public void Dispose() => snapshot.Dispose();

    private IEnumerable<T> Translate<T>(IEnumerable<T> rows)
    {
        using var row = rows.GetEnumerator();
        while (true)
        {
            try
            {
                if (!row.MoveNext())
                    yield break;
            }
            catch (Exception error) when (RaftErrors.OfRead(error, group) is { } translated)
            {
                throw translated;
            }

            yield return row.Current;
        }
    }
}
