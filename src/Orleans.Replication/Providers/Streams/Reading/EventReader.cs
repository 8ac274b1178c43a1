using Microsoft.Extensions.Logging;
using Orleans.Replication.Groups.Collections;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Runtime;
using Orleans.Streams;

namespace Orleans.Replication.Providers.Streams.Reading;

/// <summary>
/// Reads one log for a pulling agent, fills the cursors of its subscribers, and reports to its <see cref="Progress"/> what they
/// still need. Used only by the agent, one turn at a time.
/// </summary>
internal sealed partial class EventReader(
    string provider, EventPages pages, Progress progress, CursorMemory memory, TimeSpan checkpointInterval,
    TimeProvider time, ILogger logger)
{
    /// <summary>Maximum number of reads in one round for cursors that miss events.</summary>
    private const int MaxCatchUps = 32;

    private static readonly TimeSpan EndPause = TimeSpan.FromMilliseconds(50);

    private readonly Dictionary<StreamId, List<EventCursor>> _cursors = [];

    /// <summary>The cursors that miss events, in the order in which they may read.</summary>
    private readonly List<EventCursor> _behind = [];

    /// <summary>The streams that have lost a starved cursor since the last round, and its position.</summary>
    private readonly Dictionary<StreamId, long> _dropped = [];

    /// <summary>The last page. New cursors mostly start in it. It ends at -1 until the checkpoint is read.</summary>
    private EventPage _recent = new(-1, -1, Array.Empty<EventBatch>().ToLookup(batch => batch.StreamId));

    // A position in the log (see EventPack). The agent knows of all streams that have events before it.
    // Checkpoint <= _given <= _recent.To.
    private long _given;

    /// <summary>True if the agent delivers several batches in one call.</summary>
    public bool TakesSeveral { get; init; }

    public TimeProvider Time => time;

    public Progress Progress => progress;

    /// <summary>The number of calls of <see cref="ReadAsync"/>.</summary>
    public long Round { get; private set; }

    public CursorMemory Memory => memory;

    /// <summary>The position after the last event, at the last read.</summary>
    public long End => pages.End;

    /// <summary>Adds the streams whose subscribers have something to do. The agent must process them before it calls again.</summary>
    /// <exception cref="ReplicationException">The log is unavailable. The news that were added are valid.</exception>
    public async Task ReadAsync(List<StreamNews> news, CancellationToken cancellationToken)
    {
        Round++;
        if (_recent.To < 0)
        {
            var start = await pages.ReadCheckpointAsync(cancellationToken).ConfigureAwait(true);
            await progress.LoadAsync(start, pages.End, pages.SaveCheckpointAsync, cancellationToken).ConfigureAwait(true);
            _recent = _recent with { From = start, To = start };
        }

        _given = _recent.To;
        var pending = progress.IsDue ? Report(cancellationToken) : [];
        progress.SaveRewinds();
        memory.BeginRound();

        // Orleans drops the subscribers of a stream without news, even if they have not received all events. If it has done so
        // while it did not read, the news make it open their cursors again.
        news.AddRange(_dropped.Select(dropped => new StreamNews(dropped.Key, dropped.Value - 1)));
        news.AddRange(pending.Select(stream => new StreamNews(stream, _given - 1)));
        _dropped.Clear();
        PromptResumed(news);
        var page = await pages.ReadAsync(_recent.To, cancellationToken).ConfigureAwait(true);
        progress.Idle?.First = pages.First;
        if (page is not null)
        {
            _recent = page;
            foreach (var batches in page.Streams)
            {
                progress.Rewinds?.Read(batches);
                news.Add(new StreamNews(batches.Key, batches.First().Position - 1) { Batches = batches });
                _cursors.GetValueOrDefault(batches.Key)?.ForEach(cursor => Fill(cursor, batches, 0));
            }
        }

        await CatchUpAsync(news, cancellationToken).ConfigureAwait(true);
    }

    /// <summary>Opens a cursor at an event, or at the oldest one after it. Without a token, it starts with the next news.</summary>
    public EventCursor Open(StreamId stream, StreamSequenceToken? token)
    {
        if (!_cursors.TryGetValue(stream, out var cursors))
            _cursors[stream] = cursors = [];
        var recipient = new Recipient(token);
        token ??= StreamNews.TokenAt(_given);
        var (position, isAfter) = (Math.Max(-1, token.SequenceNumber), token.EventIndex == EventBatch.End);
        var isForeign = position > (isAfter ? pages.End - 1 : pages.End) || EventBatch.HasForeignType(token);
        EventCursor cursor;
        if (isForeign)
        {
            // Orleans skips all that a new cursor has before the token. So this one gets its events in the next round.
            LogForeignToken(stream, provider, token);
            _behind.Add(cursor = new(this, stream, recipient, 0, EventBatch.NoEvent) { Missing = progress.Checkpoint });
        }
        else if (isAfter)
        {
            // Orleans skips this batch if it was delivered. If the subscriber has just refused it, a cursor still has it.
            var first = cursors.Select(other => other.FindTaken(position)).FirstOrDefault(batch => batch is not null);
            cursor = new(this, stream, recipient, position + 1, EventBatch.NoEvent)
            {
                First = (first ?? Empty(stream, position)).For(recipient),
            };
            Seek(cursor, position + 1);
        }
        else
        {
            Seek(cursor = new(this, stream, recipient, position, token.EventIndex), Math.Max(0, position));
        }

        cursors.Add(cursor);
        return cursor;
    }

    /// <summary>Waits until the agent has read all that was stored before the call, also through an outage.</summary>
    public async Task WaitForEndAsync(CancellationToken cancellationToken)
    {
        for (long? end = null; ;)
        {
            try
            {
                if (end is null)
                    await pages.ReadCheckpointAsync(cancellationToken).ConfigureAwait(true);
                if (_recent.To >= (end ??= pages.End))
                    return;
            }
            catch (ReplicationException)
            {
                // The group's own alarms report this.
            }

            await Task.Delay(end is null ? checkpointInterval : EndPause, time, cancellationToken).ConfigureAwait(true);
        }
    }

    /// <summary>Returns a batch without events.</summary>
    public EventBatch Empty(StreamId stream, long position) => EventBatch.Empty(stream, position, pages.Serializer);

    public void Remove(EventCursor cursor)
    {
        if (cursor.Missing != EventCursor.None && _behind.Remove(cursor) && cursor.IsStarved)
            _dropped[cursor.Stream] = Math.Min(cursor.Missing, _dropped.GetValueOrDefault(cursor.Stream, EventCursor.None));
        if (_cursors.TryGetValue(cursor.Stream, out var cursors) && cursors.Remove(cursor) && cursors.Count == 0)
            _cursors.Remove(cursor.Stream);
    }

    /// <summary>
    /// Causes a delivery to each idle subscription that was resumed, so that its rewind need not wait for the next event. If the
    /// agent has no cursors for the stream, the news open them, and the next check finds the subscription again.
    /// </summary>
    private void PromptResumed(List<StreamNews> news)
    {
        foreach (var (id, stream, _) in progress.Idle?.Resumed ?? [])
        {
            news.Add(new StreamNews(stream, _given - 1));
            foreach (var cursor in _cursors.GetValueOrDefault(stream, []).Where(cursor => (cursor.Recipient.Subscription ?? id) == id))
                cursor.Prompt(_given);
        }

        progress.Idle?.Resumed.Clear();
    }

    /// <summary>Lets a cursor that misses nothing before a position continue there.</summary>
    private void Seek(EventCursor cursor, long position)
    {
        if (position < _recent.From && pages.Find(cursor, position) is var next && next < _recent.From)
        {
            cursor.Missing = next;
            _behind.Add(cursor);
        }
        else
        {
            Fill(cursor, _recent.Streams[cursor.Stream], position);
        }
    }

    private void Fill(EventCursor cursor, IEnumerable<EventBatch> batches, long from)
    {
        if (cursor.Missing != EventCursor.None)
            return;
        foreach (var batch in batches)
        {
            // Later events come as news. They must not come twice.
            if (batch.Position >= from && batch.Position < _recent.To)
                cursor.Offer(batch);
        }

        if (cursor.Missing != EventCursor.None)
            _behind.Add(cursor);
    }

    /// <summary>Reads about one page again, for the cursors that have waited longest, and for all others that can use it.</summary>
    private async Task CatchUpAsync(List<StreamNews> news, CancellationToken cancellationToken)
    {
        for (var (reads, bytes) = (0, 0); reads < MaxCatchUps && bytes < OffsetLog.PageBytes; reads++)
        {
            var page = _behind.Find(cursor => cursor.IsHungry) is not { } first ? null
                : first.Missing < _recent.From ? await pages.ReadAgainAsync(first, _behind, cancellationToken).ConfigureAwait(true)
                : _recent with { Bytes = 0, Cursors = _behind.FindAll(cursor => cursor.Missing >= _recent.From) };
            if (page is null)
                return;
            bytes += page.Bytes;

            // The agent may have closed cursors during the read.
            var served = _behind.Intersect(page.Cursors).ToList();
            _behind.RemoveAll(served.ToHashSet().Contains);
            foreach (var cursor in served)
            {
                (var start, cursor.Missing) = (cursor.Missing, EventCursor.None);
                Fill(cursor, page.Streams[cursor.Stream], start);
                if (cursor.Missing == EventCursor.None)
                    Seek(cursor, page.To);
                news.Add(new StreamNews(cursor.Stream, _recent.To - 1));
            }
        }
    }

    /// <returns>The streams with undelivered events.</returns>
    private List<StreamId> Report(CancellationToken cancellationToken)
    {
        var pending = _cursors.Values.SelectMany(cursors => cursors).Where(cursor => cursor.Undelivered != EventCursor.None).ToList();

        // A cursor that Orleans has abandoned has nothing undelivered. It must not take the room of others for good.
        memory.Bytes = pending.Sum(cursor => cursor.Bytes);

        // Some subscriber may resume with an old token at any moment. Only its events after the checkpoint hold that back.
        progress.Save(
            _dropped.Values.Append(_given).Min(),
            pending.Select(
                cursor => (pages.Find(cursor, Math.Max(progress.Checkpoint, cursor.Undelivered)), cursor.Recipient.Awaited)));
        var streams = pending.ConvertAll(cursor => cursor.Stream);
        progress.Tidy(streams.Concat(_dropped.Keys), pages.First, cancellationToken);
        return streams;
    }

    [LoggerMessage(Level = LogLevel.Warning,
        Message = "A subscriber of stream {Stream} has a token that provider '{Provider}' does not know: {Token}. It gets all "
            + "undelivered events. If it compares tokens to skip repeats, clear the token that it has stored.")]
    private partial void LogForeignToken(StreamId stream, string provider, StreamSequenceToken token);
}
