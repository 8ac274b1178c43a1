using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.Groups.Collections;

/// <summary>Sends the commands and queries of one collection. Thread-safe.</summary>
/// <param name="group">The group that stores the collection.</param>
/// <param name="header">The key of its header (<see cref="CollectionKeys"/>).</param>
/// <param name="holder">The grain that is recorded as the origin of changes; null for none.</param>
/// <param name="time">The clock of this process.</param>
internal sealed class CollectionClient(IGroupClient group, byte[] header, GrainId? holder, TimeProvider time)
{
    private readonly byte[] _origin = OriginFormat.Encode(new(group.PeerId, holder));

    public IGroupClient Group => group;

    public byte[] Origin => _origin;

    public byte[] Header => header;

    public TimeProvider Time => time;

    /// <summary>The consistency of reads that do not specify one.</summary>
    public ReadConsistency Consistency { get; init; }

    /// <summary>
    /// Maximum age of the replica's data, for reads that do not specify a consistency; null for no limit.
    /// </summary>
    public TimeSpan? MaxStaleness { get; init; }

    /// <summary>Runs before each change that can add data. An exception refuses the change.</summary>
    public Action? BeforeAdding { get; init; }

    /// <summary>Starts a change or a query. The caller writes its fields.</summary>
    public static FieldWriter Begin(CollectionRequest kind) => new FieldWriter().Byte((byte)kind);

    /// <summary>Creates the command for a change, and disposes the writer.</summary>
    public static Command ToCommand(byte[] header, ReadOnlySpan<byte> origin, FieldWriter change)
    {
        using (change)
        {
            var payload = StateCommand.Begin(StateCommandKind.Collection, origin).Rest(change.WrittenMemory.Span).ToArray();
            return new(ICollectionsTable.TableName, header, payload);
        }
    }

    /// <summary>Commits a change, and disposes the writer.</summary>
    /// <returns>The answer.</returns>
    public async ValueTask<ReadOnlyMemory<byte>> ProposeAsync(FieldWriter change, CancellationToken cancellationToken) =>
        (await ProposeAsync(change, layout: [], cancellationToken).ConfigureAwait(false)).Payload;

    /// <summary>
    /// Commits an operation. Repeats it with its layout, if the leader <see cref="Rejection.AsksForLayout">asks for
    /// that</see>.
    /// </summary>
    /// <returns>The answer, and the version of the collection; that is 0 if it has no record.</returns>
    public async ValueTask<CommandResult> ProposeAsync(
        FieldWriter change, byte[] layout, CancellationToken cancellationToken)
    {
        if ((CollectionRequest)change.WrittenMemory.Span[0] is CollectionRequest.Set or CollectionRequest.Append or CollectionRequest.Apply)
            BeforeAdding?.Invoke();
        var command = ToCommand(header, _origin, change);
        var result = await group.ProposeAsync(command, cancellationToken).ConfigureAwait(false);
        if (result.Status == CommandStatus.Rejected && Rejection.AsksForLayout(result.Payload))
        {
            command = new(command.Table, header, (byte[])[.. command.Payload.Span, .. layout]);
            result = await group.ProposeAsync(command, cancellationToken).ConfigureAwait(false);
        }

        return result.Status == CommandStatus.Ok ? result : throw Rejection.Decode(result.Payload);
    }

    /// <summary>Commits a change that answers a number.</summary>
    public async ValueTask<long> ProposeForNumberAsync(FieldWriter change, CancellationToken cancellationToken) =>
        FieldReader.Body(await ProposeAsync(change, cancellationToken).ConfigureAwait(false)).Int64();

    /// <summary>
    /// Runs a query. The group's time only advances with commands. So if an expiry is due by this process's clock, a command brings the
    /// time up to date first. Otherwise an idle group would return expired items.
    /// </summary>
    public async ValueTask<QueryAnswer> QueryAsync(byte[] query, ReadConsistency? consistency, CancellationToken cancellationToken)
    {
        var asked = new CollectionQuery(header, query, consistency ?? Consistency, consistency is null ? MaxStaleness : null);
        var answer = QueryAnswer.Parse(await group.QueryAsync(asked, cancellationToken).ConfigureAwait(false));
        if (asked.Consistency == ReadConsistency.Stale || answer.NextExpiry == SweepTime.Never
            || time.GetUtcNow().UtcTicks < Math.Max(answer.NextExpiry, answer.Time + 1))
        {
            return answer;
        }

        try
        {
            await ProposeAsync(Begin(CollectionRequest.Sweep).Int64(0), cancellationToken).ConfigureAwait(false);
        }
        catch (ReplicationException)
        {
            // The first answer is right for the group's time.
            return answer;
        }

        return QueryAnswer.Parse(await group.QueryAsync(asked, cancellationToken).ConfigureAwait(false));
    }
}

/// <summary>Repeats a query whenever a collection may have changed. Not thread-safe.</summary>
internal sealed class CollectionWatch(CollectionClient client) : IDisposable
{
    /// <summary>No notification reports a stopped replica or a moved collection. The next query finds them.</summary>
    private static readonly TimeSpan CheckInterval = TimeSpan.FromSeconds(3);

    private readonly Lock _lock = new();
    private TaskCompletionSource _changed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private IDisposable? _subscription;
    private string? _group;
    private long _reported;

    /// <summary>Runs a query on a state that includes all reported changes. Later changes end the next <see cref="WaitAsync"/>.</summary>
    public async ValueTask<QueryAnswer> QueryAsync(byte[] query, CancellationToken cancellationToken)
    {
        cancellationToken.ThrowIfCancellationRequested();
        if (client.Group.Name is var name && name != _group)
        {
            _subscription?.Dispose();
            lock (_lock)
                _reported = 0;
            (_subscription, _group) = (client.Group.WatchJournal(client.Header, OnChanged), name);
        }

        long reported;
        lock (_lock)
            (reported, _changed) = (_reported, new(TaskCreationOptions.RunContinuationsAsynchronously));

        // The silo that answers may be behind the one that has reported the change.
        var answer = await client.QueryAsync(query, ReadConsistency.Stale, cancellationToken).ConfigureAwait(false);
        return answer.Version >= reported
            ? answer
            : await client.QueryAsync(query, ReadConsistency.Linearizable, cancellationToken).ConfigureAwait(false);
    }

    public async ValueTask WaitAsync(CancellationToken cancellationToken) =>
        await _changed.Task.WaitAsync(CheckInterval, client.Time, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

    public void Dispose() => _subscription?.Dispose();

    private void OnChanged(long version)
    {
        lock (_lock)
        {
            _reported = Math.Max(_reported, version);
            _changed.TrySetResult();
        }
    }
}
