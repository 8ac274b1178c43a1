using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Groups.Collections;
using Orleans.Replication.Tables;
using Orleans.Runtime;
using Orleans.Serialization;
using Orleans.Streams;

namespace Orleans.Replication.Providers.Streams;

/// <summary>
/// Reads one log for a pulling agent, fills the cursors of its subscribers, and saves the checkpoint: the position before which
/// every subscriber has received every event. Another agent starts there. Used only by the agent, one turn at a time.
/// </summary>
/// <remarks>Reads are stale: a replica has only committed events, and the positions keep them in order.</remarks>
internal sealed partial class EventReader(
    string provider, OffsetLog log, TimeSpan checkpointInterval, Serializer serializer, TimeProvider time, ILogger logger)
{
    private const int PageItems = 4096;
    private const int MaxBufferedBytes = 16 << 20;

    private readonly Dictionary<StreamId, List<EventCursor>> _cursors = [];

    /// <summary>The cursors that miss events, in the order in which they may read.</summary>
    private readonly List<EventCursor> _behind = [];

    /// <summary>The streams that have lost a starved cursor since the last round, and its position.</summary>
    private readonly Dictionary<StreamId, long> _dropped = [];

    /// <summary>The last page, which ends at <see cref="_next"/>. New cursors mostly start in it.</summary>
    private Page _recent = new(0, 0, Array.Empty<EventBatch>().ToLookup(batch => batch.StreamId));

    // Positions (EventPack). _given <= _next. The agent has processed the news before _given. -1 until the checkpoint is read.
    private long _given;
    private long _next = -1;
    private long _end;
    private long _saved;
    private long _delivered;
    private long _savedAt = time.GetTimestamp();
    private Task _saving = Task.CompletedTask;

    /// <summary>True if the agent delivers several batches in one call.</summary>
    public bool TakesSeveral { get; init; }

    public TimeProvider Time => time;

    /// <summary>The number of calls of <see cref="ReadAsync"/>.</summary>
    public long Round { get; private set; }

    /// <summary>The size of the buffers of all cursors.</summary>
    public long BufferedBytes { get; set; }

    /// <summary>The size at which the buffer of a cursor is full.</summary>
    public int CursorBytes => BufferedBytes < MaxBufferedBytes ? 2 * OffsetLog.PageBytes : 8 << 10;

    /// <summary>Adds the streams whose subscribers have something to do. The agent must process them before it calls again.</summary>
    /// <exception cref="ReplicationException">The log is unavailable. The news that were added are valid.</exception>
    public async Task ReadAsync(List<IBatchContainer> news, CancellationToken cancellationToken)
    {
        Round++;
        if (_next < 0)
        {
            var start = await log.ReadAsync(0, 0, 1, ReadConsistency.Linearizable, cancellationToken).ConfigureAwait(true);
            _next = _saved = EventPack.PositionOf(Math.Max(start.Consumed, start.Extent.FirstOffset));
            (_recent, _end) = (_recent with { From = _next, To = _next }, EventPack.PositionOf(start.Extent.NextOffset));
        }

        _given = _next;
        var pending = SaveWhenDue();

        // Orleans drops the subscribers of a stream without news, even if they have not received all events. If it has done so
        // while it did not read, the news make it open their cursors again.
        news.AddRange(_dropped.Select(dropped => new StreamNews(dropped.Key, dropped.Value - 1)));
        news.AddRange(pending.Select(stream => new StreamNews(stream, _given - 1)));
        _dropped.Clear();
        if (await ReadPageAsync(_next, cancellationToken).ConfigureAwait(true) is { } page)
        {
            (_recent, _next) = (page, page.To);
            foreach (var batches in page.Streams)
            {
                news.Add(new StreamNews(batches.Key, batches.First().Position - 1));
                _cursors.GetValueOrDefault(batches.Key)?.ForEach(cursor => Fill(cursor, batches));
            }
        }

        await CatchUpAsync(news, cancellationToken).ConfigureAwait(true);
    }

    /// <summary>Opens a cursor at an event, or at the oldest one after it. Without a token, it starts with the next news.</summary>
    public EventCursor Open(StreamId stream, StreamSequenceToken? token)
    {
        var isAfter = token?.EventIndex == EventBatch.End;
        var (position, index) = token is null ? (_given, 0)
            : token.SequenceNumber > (isAfter ? _end - 1 : _end) ? (_recent.From, 0) // The log never had it, or has lost it in a restore.
            : isAfter ? (token.SequenceNumber + 1, 0)
            : (Math.Max(0, token.SequenceNumber), token.EventIndex);
        var cursor = new EventCursor(this, stream, position, index)
        {
            Delivered = isAfter ? EventBatch.Empty(stream, token!.SequenceNumber, serializer) : null,
        };
        if (!_cursors.TryGetValue(stream, out var cursors))
            _cursors[stream] = cursors = [];
        cursors.Add(cursor);
        if (position >= _recent.From)
        {
            Fill(cursor, _recent.Streams[stream]);
        }
        else
        {
            cursor.Missing = position;
            _behind.Add(cursor);
        }

        return cursor;
    }

    public void Remove(EventCursor cursor)
    {
        if (_behind.Remove(cursor) && cursor.IsStarved)
            _dropped[cursor.Stream] = Math.Min(cursor.Missing, _dropped.GetValueOrDefault(cursor.Stream, EventCursor.None));
        if (_cursors.TryGetValue(cursor.Stream, out var cursors) && cursors.Remove(cursor) && cursors.Count == 0)
            _cursors.Remove(cursor.Stream);
    }

    private void Fill(EventCursor cursor, IEnumerable<EventBatch> batches)
    {
        if (cursor.Missing != EventCursor.None)
            return;
        foreach (var batch in batches)
            cursor.Offer(batch);
        if (cursor.Missing != EventCursor.None)
            _behind.Add(cursor);
    }

    /// <summary>Reads one page again, for the cursor that has waited longest, and for all others that can use it.</summary>
    private async Task CatchUpAsync(List<IBatchContainer> news, CancellationToken cancellationToken)
    {
        if (_behind.Find(cursor => cursor.IsHungry) is not { } first
            || await ReadPageAsync(first.Missing, cancellationToken).ConfigureAwait(true) is not { } page)
        {
            return;
        }

        // Later events come as news. They must not come twice.
        var end = Math.Min(page.To, _next);
        var served = _behind.Where(cursor => cursor.Missing >= page.From && cursor.Missing < end).ToHashSet();
        _behind.RemoveAll(served.Contains);
        foreach (var cursor in served)
        {
            (var start, cursor.Missing) = (cursor.Missing, EventCursor.None);
            Fill(cursor, page.Streams[cursor.Stream].Where(batch => batch.Position >= start && batch.Position < end));
            if (cursor.Missing == EventCursor.None && end < _next)
            {
                cursor.Missing = end;
                _behind.Add(cursor);
            }

            news.Add(new StreamNews(cursor.Stream, _next - 1));
        }
    }

    /// <returns>Null if the replica has nothing from this position on.</returns>
    private async Task<Page?> ReadPageAsync(long from, CancellationToken cancellationToken)
    {
        var first = EventPack.OffsetOf(from);
        var page = await log.ReadAsync(first, PageItems, OffsetLog.PageBytes, ReadConsistency.Stale, cancellationToken).ConfigureAwait(true);
        _end = Math.Max(_end, EventPack.PositionOf(page.Extent.NextOffset));

        // Without items, the retention has removed all from that offset on.
        var to = page.Items.Count > 0 ? page.Items[^1].Offset + 1 : page.Extent.NextOffset;
        return to > first
            ? new(EventPack.PositionOf(first), EventPack.PositionOf(to), page.Items.SelectMany(Decode).ToLookup(batch => batch.StreamId))
            : null;
    }

    private List<EventBatch> Decode(LogItem<ReadOnlyMemory<byte>> item)
    {
        var (batches, position) = (new List<EventBatch>(), EventPack.PositionOf(item.Offset));
        try
        {
            foreach (var batch in EventPack.Decode(item.Value))
                batches.Add(EventBatch.Decode(position++, batch, serializer));
        }
        catch (Exception error) when (error is UnreadableStateException or ArgumentException)
        {
            LogMalformed(error, item.Offset, provider);
        }

        return batches;
    }

    /// <summary>Saves the checkpoint of one interval ago: a new subscriber has no cursor until it has told the agent its start.</summary>
    /// <returns>Once in each interval, the streams with undelivered events.</returns>
    private List<StreamId> SaveWhenDue()
    {
        if (!_saving.IsCompleted || time.GetElapsedTime(_savedAt) < checkpointInterval)
            return [];
        _savedAt = time.GetTimestamp();
        var pending = _cursors.Values.SelectMany(cursors => cursors).Where(cursor => cursor.Undelivered != EventCursor.None).ToList();
        var now = pending.Select(cursor => cursor.Undelivered).Concat(_dropped.Values).Append(_given).Min();
        (var delivered, _delivered) = (Math.Min(_delivered, now), now);
        if (delivered > _saved)
            _saving = SaveAsync(delivered);
        return pending.ConvertAll(cursor => cursor.Stream);
    }

    [SuppressMessage("Design", "CA1031", Justification = "The save is retried. Without it, some events are delivered again.")]
    private async Task SaveAsync(long delivered)
    {
        try
        {
            await log.ConsumeAsync(EventPack.OffsetOf(delivered), CancellationToken.None).ConfigureAwait(false);
            _saved = delivered;
        }
        catch (Exception error)
        {
            LogNotSaved(error, provider);
        }
    }

    [LoggerMessage(Level = LogLevel.Error,
        Message = "Item {Offset} of a queue of stream provider '{Provider}' has malformed events. They are skipped.")]
    private partial void LogMalformed(Exception error, long offset, string provider);

    [LoggerMessage(Level = LogLevel.Debug, Message = "Could not save a checkpoint of stream provider '{Provider}'. Retrying.")]
    private partial void LogNotSaved(Exception error, string provider);

    /// <summary>All batches with positions from <paramref name="From"/> to before <paramref name="To"/>.</summary>
    private sealed record Page(long From, long To, ILookup<StreamId, EventBatch> Streams);
}
