using Orleans.Providers.Streams.Common;
using Orleans.Replication.Groups.Collections;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Replication.Tables;
using Orleans.Runtime;
using Orleans.Serialization;

namespace Orleans.Replication.Providers.Streams.Reading;

/// <summary>Reads the batches of one log by their positions (<see cref="EventPack"/>). Not thread-safe.</summary>
/// <remarks>Reads are stale: a replica has only committed events, and the positions keep them in order.</remarks>
internal sealed class EventPages(OffsetLog log, Serializer serializer, DeliveryStatus status)
{
    private const int PageItems = 4096;

    private readonly StreamIndex _index = new();

    /// <summary>The position after the last event, at the last read.</summary>
    public long End { get; private set; }

    /// <summary>The first position that the log still had at the last read.</summary>
    public long First { get; private set; }

    public Serializer Serializer => serializer;

    public async Task<long> ReadCheckpointAsync(CancellationToken cancellationToken)
    {
        var start = await log.ReadAsync(0, 0, 1, ReadConsistency.Linearizable, cancellationToken).ConfigureAwait(true);
        End = Math.Max(End, EventPack.PositionOf(start.Extent.NextOffset));
        return EventPack.PositionOf(Math.Max(start.Consumed, start.Extent.FirstOffset));
    }

    public Task SaveCheckpointAsync(long position) =>
        log.ConsumeAsync(EventPack.OffsetOf(position), CancellationToken.None).AsTask();

    /// <summary>Returns the first position, from the given one on, that may have an event for a cursor.</summary>
    public long Find(EventCursor cursor, long from) =>
        Math.Max(from, EventPack.PositionOf(_index.FindStart(cursor.Hash, EventPack.OffsetOf(from))));

    /// <summary>Reads the next page, with the batches of all streams.</summary>
    /// <returns>Null if the replica has nothing from this position on.</returns>
    public Task<EventPage?> ReadAsync(long from, CancellationToken cancellationToken) =>
        ReadAsync(EventPack.OffsetOf(from), OffsetLog.PageBytes, null, cancellationToken);

    /// <summary>Reads the next part of the log that a cursor misses.</summary>
    /// <param name="behind">The page has only the batches for those of these cursors that miss a part of it.</param>
    /// <returns>Null if the replica does not have that part yet.</returns>
    public Task<EventPage?> ReadAgainAsync(EventCursor cursor, List<EventCursor> behind, CancellationToken cancellationToken)
    {
        var first = EventPack.OffsetOf(cursor.Missing);
        return ReadAsync(first, Math.Max(1, _index.FindBytes(cursor.Hash, first, OffsetLog.PageBytes)), behind, cancellationToken);
    }

    private async Task<EventPage?> ReadAsync(long first, int maxBytes, List<EventCursor>? behind, CancellationToken cancellationToken)
    {
        var read = await log.ReadAsync(first, PageItems, maxBytes, ReadConsistency.Stale, cancellationToken)
            .ConfigureAwait(true);
        End = Math.Max(End, EventPack.PositionOf(read.Extent.NextOffset));
        First = EventPack.PositionOf(read.Extent.FirstOffset);
        _index.Trim(read.Extent.FirstOffset);

        // Without items, the retention has removed all from that offset on.
        var end = read.Items.Count > 0 ? read.Items[^1].Offset + 1 : read.Extent.NextOffset;
        if (end <= first)
            return null;
        var (from, to) = (EventPack.PositionOf(first), EventPack.PositionOf(end));
        var cursors = behind?.FindAll(cursor => cursor.Missing >= from && cursor.Missing < to);
        var wanted = cursors?.Select(cursor => cursor.Hash).ToHashSet();
        var (batches, hashes, bytes) = (new List<EventBatch>(), new List<int>(), 0);
        foreach (var item in read.Items)
        {
            hashes.Clear();
            Decode(item, wanted, batches, hashes);
            _index.Add(first, item.Offset + 1, hashes, item.Value.Length);
            (first, bytes) = (item.Offset + 1, bytes + item.Value.Length);
        }

        return new(from, to, batches.ToLookup(batch => batch.StreamId)) { Bytes = bytes, Cursors = cursors ?? [] };
    }

    private void Decode(LogItem<ReadOnlyMemory<byte>> item, HashSet<int>? wanted, List<EventBatch> batches, List<int> hashes)
    {
        var position = EventPack.PositionOf(item.Offset);
        try
        {
            foreach (var batch in EventPack.Decode(item.Value))
            {
                hashes.Add(EventBatch.HashStream(batch));
                if (wanted is null || wanted.Contains(hashes[^1]))
                    batches.Add(EventBatch.Decode(position, batch, serializer));
                position++;
            }
        }
        catch (Exception error) when (error is UnreadableStateException or ArgumentException)
        {
            status.Skipped(default, new EventSequenceTokenV2(position), default, error);
        }
    }
}

/// <summary>Batches with positions from <paramref name="From"/> to before <paramref name="To"/>.</summary>
internal sealed record EventPage(long From, long To, ILookup<StreamId, EventBatch> Streams)
{
    public int Bytes { get; init; }

    /// <summary>The cursors for which it was read again.</summary>
    public List<EventCursor> Cursors { get; init; } = [];
}
