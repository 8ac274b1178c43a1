using Orleans.Runtime;
using Orleans.Streams;

namespace Orleans.Replication.Providers.Streams;

/// <summary>
/// The next events of one subscriber. When its buffer is full, it notes where it must read the log again. So a slow subscriber
/// delays no other. Used only by the pulling agent, one turn at a time.
/// </summary>
/// <param name="position">The position of the first batch.</param>
/// <param name="index">The index of the first event in that batch.</param>
internal sealed class EventCursor(EventReader reader, StreamId stream, long position, int index) : IQueueCacheCursor
{
    public const long None = long.MaxValue;

    /// <summary>After a failure, Orleans continues or drops the subscriber within a few calls. It may leave the cursor open.</summary>
    private static readonly TimeSpan AbandonedAfter = TimeSpan.FromMinutes(10);

    private readonly Queue<EventBatch> _buffer = [];
    private EventBatch? _current;
    private long _bytes;
    private long _round;
    private long? _failedAt;

    /// <summary>The first position that the agent has taken and may not have delivered.</summary>
    private long _taken = None;

    public StreamId Stream => stream;

    /// <summary>The position from which the buffer lacks events; <see cref="None"/> if it has all that the reader has read.</summary>
    public long Missing { get; set; } = None;

    /// <summary>A batch that was delivered before this cursor. Orleans expects to find it first, and skips it.</summary>
    public EventBatch? Delivered { get; set; }

    /// <summary>True if it is worth reading the log again.</summary>
    public bool IsHungry => Missing != None && _bytes < reader.CursorBytes / 2;

    /// <summary>True if the subscriber only waits for the reader.</summary>
    public bool IsStarved => Missing != None && _buffer.Count == 0;

    /// <summary>The first position that the subscriber may still need; <see cref="None"/> if it has received everything.</summary>
    public long Undelivered => _failedAt is { } failed && reader.Time.GetElapsedTime(failed) > AbandonedAfter
        ? None
        : Math.Min(_taken, _buffer.TryPeek(out var next) ? next.Position : Missing);

    /// <summary>Adds the next batch of the stream, unless earlier ones are missing.</summary>
    public void Offer(EventBatch batch)
    {
        if (Missing != None || batch.Position < position || batch.IsEmpty)
            return;
        if (_bytes >= reader.CursorBytes)
        {
            Missing = batch.Position;
            return;
        }

        _buffer.Enqueue(batch.Position == position && index > 0 ? batch.From(index) : batch);
        Account(batch.Bytes);
    }

    /// <inheritdoc/>
    public IBatchContainer? GetCurrent(out Exception? exception)
    {
        exception = null;
        return _current;
    }

    /// <inheritdoc/>
    /// <remarks>
    /// The agent asks for a batch when it has delivered the previous one. With <c>BatchContainerBatchSize</c>, it takes several
    /// in one turn. Then only a call in a later round of the reader proves the delivery.
    /// </remarks>
    public bool MoveNext()
    {
        if (!reader.TakesSeveral || _round != reader.Round)
            _taken = None;
        (_round, _failedAt, _current, Delivered) = (reader.Round, null, Delivered, null);
        if (_current is null && _buffer.TryDequeue(out _current))
        {
            _taken = Math.Min(_taken, _current.Position);
            Account(-_current.Bytes);
        }

        return _current is not null;
    }

    /// <inheritdoc/>
    public void Refresh(StreamSequenceToken token)
    {
    }

    /// <inheritdoc/>
    public void RecordDeliveryFailure() => _failedAt = reader.Time.GetTimestamp();

    /// <inheritdoc/>
    public void Dispose()
    {
        reader.Remove(this);
        _buffer.Clear();
        Account(-_bytes);
    }

    private void Account(long bytes) => (_bytes, reader.BufferedBytes) = (_bytes + bytes, reader.BufferedBytes + bytes);
}
