using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Runtime;
using Orleans.Streams;

namespace Orleans.Replication.Providers.Streams.Reading;

/// <summary>
/// The next events of one subscriber. When its buffer is full, it notes where it must read the log again. So a slow subscriber
/// delays no other. Used only by the pulling agent, one turn at a time.
/// </summary>
/// <param name="position">The position of the first batch.</param>
/// <param name="index">The index of the first event in that batch, or a negative number for all.</param>
internal sealed class EventCursor(EventReader reader, StreamId stream, Recipient recipient, long position, int index)
    : IQueueCacheCursor
{
    public const long None = Progress.None;

    /// <summary>After a failure, Orleans continues or drops the subscriber within a few calls. It may leave the cursor open.</summary>
    private static readonly TimeSpan AbandonedAfter = TimeSpan.FromMinutes(10);

    private readonly Queue<EventBatch> _buffer = [];

    /// <summary>The batches that the agent has taken and may not have delivered.</summary>
    private readonly List<EventBatch> _taken = [];
    private EventBatch? _current;
    private long _bufferBytes;
    private long _takenBytes;
    private long _round;
    private long? _failedAt;
    private bool _hasBegun;

    public StreamId Stream => stream;

    public Recipient Recipient => recipient;

    public int Hash { get; } = StreamIndex.HashOf(stream.Namespace.Span, stream.Key.Span);

    /// <summary>The position from which the buffer lacks events; <see cref="None"/> if it has all that the reader has read.</summary>
    public long Missing { get; set; } = None;

    /// <summary>The batch before the cursor's position. Orleans has named it, and expects to find it first.</summary>
    public EventBatch? First { get; set; }

    /// <summary>True if it is worth reading the log again.</summary>
    public bool IsHungry => Missing != None && _bufferBytes < MaxBufferBytes / 2;

    /// <summary>The size of the batches that wait, or are being delivered.</summary>
    public long Bytes => _bufferBytes + _takenBytes;

    /// <summary>True if the subscriber only waits for the reader.</summary>
    public bool IsStarved => Missing != None && _buffer.Count == 0;

    /// <summary>The first position that the subscriber may still need; <see cref="None"/> if it has received everything.</summary>
    public long Undelivered => _failedAt is { } failed && reader.Time.GetElapsedTime(failed) > AbandonedAfter
        ? None
        : (_taken.FirstOrDefault() ?? First)?.Position ?? (_buffer.TryPeek(out var next) ? next.Position : Missing);

    private int MaxBufferBytes => reader.Memory.BufferBytes(isDelivering: _taken.Count > 0);

    public EventBatch? FindTaken(long at) => _taken.Find(batch => batch.Position == at && !batch.IsEmpty);

    /// <summary>Adds the next batch of the stream, unless earlier ones are missing.</summary>
    /// <remarks>An empty batch is worth a call only as the first one: the subscriber may not have named its start yet.</remarks>
    public void Offer(EventBatch batch)
    {
        if (Missing != None || batch.Position < position || (batch.IsEmpty && _hasBegun))
            return;
        if (_bufferBytes >= MaxBufferBytes)
        {
            Missing = batch.Position;
            return;
        }

        _hasBegun |= recipient.HasNamedStart || !reader.Progress.MayRepeat(batch.Position);
        _buffer.Enqueue(batch.For(recipient, batch.Position == position ? index : EventBatch.NoEvent));
        Account(buffer: batch.Bytes);
    }

    /// <summary>Causes a call of the subscriber, unless one is due anyway.</summary>
    /// <param name="end">The position after the last batch that the reader has read.</param>
    public void Prompt(long end)
    {
        if (Undelivered == None && position <= end)
            First = reader.Empty(stream, end - 1).For(recipient);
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
        {
            _taken.Clear();
            Account(taken: -_takenBytes);
        }

        (_round, _failedAt, _current, First) = (reader.Round, null, First, null);
        if (_current is null && _buffer.TryDequeue(out _current))
            Account(buffer: -_current.Bytes);
        if (_current is null)
            return false;
        _taken.Add(_current);
        Account(taken: _current.Bytes);
        return true;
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
        Account(-_bufferBytes, -_takenBytes);
    }

    private void Account(long buffer = 0, long taken = 0)
    {
        (_bufferBytes, _takenBytes) = (_bufferBytes + buffer, _takenBytes + taken);
        reader.Memory.Bytes += buffer + taken;
    }
}
