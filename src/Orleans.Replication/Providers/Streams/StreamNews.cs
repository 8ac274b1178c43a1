using Orleans.Providers.Streams.Common;
using Orleans.Runtime;
using Orleans.Streams;

namespace Orleans.Replication.Providers.Streams;

/// <summary>Notifies an agent that a stream has new events after a position. The cursor of each subscriber reads the events.</summary>
internal sealed class StreamNews(StreamId streamId, long after) : IBatchContainer
{
    /// <summary>The event index of a token that names only a position. No subscriber has such a token.</summary>
    public const int NoEvent = -1;

    /// <inheritdoc/>
    public StreamId StreamId => streamId;

    /// <inheritdoc/>
    /// <remarks>
    /// The start position of new subscribers. For a state, it is not the version of the change, because a compacted change
    /// replaces earlier changes, and the cursor must start before them to report it.
    /// </remarks>
    public StreamSequenceToken SequenceToken { get; } = TokenAt(after + 1);

    /// <summary>The new batches; null for changes of a state, and for news that only wake cursors.</summary>
    public IEnumerable<IBatchContainer>? Batches { get; init; }

    public static StreamSequenceToken TokenAt(long position) => new EventSequenceTokenV2(position, NoEvent);

    /// <inheritdoc/>
    public IEnumerable<Tuple<T, StreamSequenceToken>> GetEvents<T>() => [];

    /// <inheritdoc/>
    public bool ImportRequestContext() => false;
}
