using Orleans.Replication.Groups.States;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Replication.Raft;
using Orleans.Runtime;
using Orleans.Streams;

namespace Orleans.Replication.Providers.Streams.Reading;

/// <summary>The cache of a pulling agent. It reads the events from the history of the replica. So no event is in memory twice, subscribers do not delay each other, and each subscriber can start at any version.</summary>
internal sealed class HistoryCache(RaftGroup group, IServiceProvider services) : IQueueCache
{
    private readonly StateHistory _history = group.Tables.OfType<IStatesTable>().Single().History;
    private readonly HashSet<HistoryCursor> _cursors = [];
    private readonly Lock _gate = new();
    private volatile bool _isInterrupted;

    /// <summary>
    /// The version up to which the agent has processed its messages. A subscriber without a version starts here. The last published version would be too late: a change may have come after the
    /// subscription, before the agent received it. The subscriber expects this change.
    /// </summary>
    public long Given { get; set; }

    /// <summary>Reports that a cursor could not read its events. The receiver then restarts at the position of the slowest subscriber.</summary>
    public void Interrupt() => _isInterrupted = true;

    /// <summary>Returns true if <see cref="Interrupt"/> was called since the last call of this method.</summary>
    public bool EndInterruption()
    {
        var was = _isInterrupted;
        _isInterrupted = false;
        return was;
    }

    /// <summary>Returns the version up to which all subscribers have received their events.</summary>
    /// <param name="seen">The version up to which the agent knows all subscribers. The result is never higher.</param>
    /// <exception cref="RaftException">The replica is out of service.</exception>
    public long DeliveredUpTo(long seen) => FindPending(seen).Select(cursor => cursor.Done).Append(seen).Min();

    /// <summary>Returns the cursors whose subscribers lack events up to a version.</summary>
    /// <exception cref="RaftException">The replica is out of service.</exception>
    public List<HistoryCursor> FindPending(long seen)
    {
        lock (_gate)
            return [.. _cursors.Where(cursor => cursor.Done < seen && cursor.IsPending)];
    }

    public void Remove(HistoryCursor cursor)
    {
        lock (_gate)
            _cursors.Remove(cursor);
    }

    /// <inheritdoc/>
    /// <remarks>With a token, the cursor starts with the event of the token, or the next one after it. Without a token, it starts with the next event that the agent receives.</remarks>
    public IQueueCacheCursor GetCacheCursor(StreamId streamId, StreamSequenceToken? token) => Add(streamId, token);

    /// <inheritdoc/>
    public QueueCacheCursorResult<IQueueCacheCursor> TryGetCacheCursorAtPosition(StreamId streamId, StreamSubscriptionStartPosition startPosition) =>
        QueueCacheCursorResult<IQueueCacheCursor>.FromCursor(Add(streamId, startPosition switch
        {
            StreamSubscriptionStartPosition.Latest => null,
            StreamSubscriptionStartPosition.EarliestAvailable => StreamNews.TokenAt(0),
            _ => throw new ArgumentOutOfRangeException(nameof(startPosition), startPosition, "Unknown start position."),
        }));

    /// <inheritdoc/>
    public int GetMaxAddCount() => StateHistory.MaxChangesInView;

    /// <inheritdoc/>
    public void AddToCache(IList<IBatchContainer> messages)
    {
    }

    /// <inheritdoc/>
    public bool TryPurgeFromCache(out IList<IBatchContainer> purgedItems)
    {
        purgedItems = [];
        return false;
    }

    /// <inheritdoc/>
    public bool IsUnderPressure() => false;

    private HistoryCursor Add(StreamId streamId, StreamSequenceToken? token)
    {
        var stream = StateStreams.TryGetState(streamId, out var grain, out var stateName)
            ? new StateStream(streamId, StateKey.Encode(grain, stateName), group, _history, services)
            : null;
        var cursor = new HistoryCursor(this, stream, new(token), token is null ? Given : Math.Max(0, token.SequenceNumber - 1));
        lock (_gate)
            _cursors.Add(cursor);
        return cursor;
    }
}

/// <summary>The position of one subscriber in the history of one state.</summary>
internal sealed class HistoryCursor(HistoryCache cache, StateStream? stream, Recipient recipient, long after)
    : IQueueCacheCursor
{
    private readonly Queue<RecordedChange> _next = new();
    private StateChangeBatch? _current;

    /// <summary>The version up to which the subscriber has received all events.</summary>
    public long Done { get; private set; } = after;

    public Recipient Recipient => recipient;

    /// <summary>True while there are events that the subscriber may not have received.</summary>
    public bool IsPending => stream is not null && (_current is not null || stream.Read(Done).Count > 0);

    /// <inheritdoc/>
    public IBatchContainer? GetCurrent(out Exception? exception)
    {
        exception = null;
        return _current;
    }

    /// <inheritdoc/>
    /// <remarks>The agent calls this method after it has delivered the current event.</remarks>
    public bool MoveNext()
    {
        if (_current is not null)
            Done = _current.Change.Version;
        _current = null;
        if (stream is null)
            return false;
        try
        {
            if (_next.Count == 0)
            {
                foreach (var change in stream.Read(Done))
                    _next.Enqueue(change);
            }

            if (!_next.TryDequeue(out var next))
                return false;
            _current = stream.ToBatch(next, recipient);
            return true;
        }
        catch (RaftException)
        {
            // The replica is out of service. When it is available again, the receiver restarts at the position of the slowest subscriber.
            cache.Interrupt();
            return false;
        }
    }

    /// <inheritdoc/>
    public void Refresh(StreamSequenceToken token)
    {
    }

    /// <inheritdoc/>
    public void RecordDeliveryFailure()
    {
    }

    /// <inheritdoc/>
    public void Dispose() => cache.Remove(this);
}
