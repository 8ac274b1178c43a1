using Orleans.Providers.Streams.Common;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Runtime;
using Orleans.Streams;

namespace Orleans.Replication.Providers.Streams.Reading;

/// <summary>Notifies an agent that a stream has new events after a position. The cursor of each subscriber reads the events.</summary>
internal sealed class StreamNews(StreamId streamId, long after) : IBatchContainer
{
    /// <inheritdoc/>
    public StreamId StreamId => streamId;

    /// <inheritdoc/>
    /// <remarks>
    /// The start position of new subscribers. For a state, it is not the version of the change, because a compacted change
    /// replaces earlier changes, and the cursor must start before them to report it.
    /// </remarks>
    public StreamSequenceToken SequenceToken { get; } = new EventSequenceTokenV2(after + 1, Recipient.Unnamed);

    /// <summary>The new batches; null for changes of a state, and for news that only wake cursors.</summary>
    public IEnumerable<EventBatch>? Batches { get; init; }

    /// <summary>Returns the start of a subscriber that asks for all events from a position on.</summary>
    public static StreamSequenceToken TokenAt(long position) => new EventSequenceTokenV2(position, EventBatch.NoEvent);

    /// <summary>
    /// Returns the first position, from the given one on, that may have these news; null if all are before it.
    /// </summary>
    public long? FindFirst(long from) =>
        Batches is null ? Math.Max(from, after + 1) : Batches.FirstOrDefault(batch => batch.Position >= from)?.Position;

    /// <inheritdoc/>
    public IEnumerable<Tuple<T, StreamSequenceToken>> GetEvents<T>() => [];

    /// <inheritdoc/>
    public bool ImportRequestContext() => false;
}
