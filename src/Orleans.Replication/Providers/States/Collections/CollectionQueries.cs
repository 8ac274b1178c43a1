using System.Buffers;
using Orleans.Replication.Groups.Collections;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Providers.States.Collections;

/// <summary>Answers the queries of collections (<see cref="CollectionRequest"/>) on any replica.</summary>
internal static class CollectionQueries
{
    /// <summary>Maximum number of expired items that one page steps over.</summary>
    private const int MaxExpiredInPage = 10_000;

    /// <inheritdoc cref="ICollectionsTable.Answer"/>
    /// <param name="history">The latest changes of the dictionaries.</param>
    public static ReadOnlyMemory<byte> Answer(in CollectionQuery query, in QueriedState state, StateHistory history)
    {
        var reader = FieldReader.Body(query.Payload);
        var kind = (CollectionRequest)reader.Byte();
        if (!CollectionKeys.IsHeader(query.Header) || (query.Header[^1] == CollectionKeys.LogHeader) != (kind == CollectionRequest.Read))
            throw Unknown();
        if (kind == CollectionRequest.Read)
            return Read(new(state.Records, query.Header, state.Time), ref reader, query, state, history).ToArray();
        var dictionary = new StoredDictionary(state.Records, query.Header, state.Time);
        return (kind switch
        {
            CollectionRequest.Count => QueryAnswer.Begin(state, dictionary.NextExpiry).Int64(dictionary.Count()),
            CollectionRequest.Get => Get(dictionary.WithKeys(reader.Text()), ref reader, query, state),
            CollectionRequest.Range => Range(dictionary.WithKeys(reader.Text()), ref reader, query, state),
            CollectionRequest.Changes => Changes(dictionary.WithKeys(reader.Text()), reader.Int64(), query, state, history),
            _ => throw Unknown(),
        }).ToArray();
    }

    private static FieldWriter Read(
        StoredLog log, ref FieldReader asked, in CollectionQuery query, in QueriedState state, StateHistory history)
    {
        var extent = log.Extent;
        var (first, maxItems, maxBytes) = (Math.Max(asked.Int64(), extent.FirstOffset), asked.Int64(), Math.Min(asked.Int64(), query.MaxAnswerBytes));
        var answer = QueryAnswer.Begin(state, log.NextExpiry)
            .Int64(extent.FirstOffset).Int64(extent.NextOffset).Int64(extent.Bytes).Int64(log.Consumed);
        if (!asked.IsEnd && !log.Continues(new(first, asked.Int64()), isRestored: history.Gaps.Gaps.Count > 0))
            return answer.Int64(-1);
        var start = answer.Int64(log.HasGaps ? OffsetLog.OwnOffsets : first).WrittenMemory.Length;
        foreach (var (offset, time, _, value) in log.Read(first, maxBytes > 0 ? Math.Max(maxItems, 0) : 0))
        {
            if (log.HasGaps)
                answer.Int64(offset);
            if (answer.Int64(time).Bytes(value.Span).WrittenMemory.Length - start >= maxBytes)
                break;
        }

        return answer;
    }

    private static FieldWriter Get(StoredDictionary dictionary, ref FieldReader asked, in CollectionQuery query, in QueriedState state)
    {
        var hasValues = asked.Byte() != 0;
        var (items, bytes) = (new List<StoredItem>(), 0L);
        for (var left = asked.Count(); left > 0; left--)
        {
            if (dictionary.Find(asked.Span().ToArray()) is not { } item)
                continue;
            if (bytes > query.MaxAnswerBytes)
                throw new ArgumentException($"The items have more than {query.MaxAnswerBytes} bytes. Read fewer keys at once.");
            items.Add(hasValues ? item : item with { Value = default });
            bytes += SizeOf(items[^1]);
        }

        return Write(items, QueryAnswer.Begin(state, NextExpiryOf(items)));
    }

    private static FieldWriter Range(StoredDictionary dictionary, ref FieldReader asked, in CollectionQuery query, in QueriedState state)
    {
        var (first, end) = (asked.Span().ToArray(), asked.Span().ToArray());
        var (maxItems, maxBytes) = (asked.Int64(), Math.Min(asked.Int64(), query.MaxAnswerBytes));
        var (items, bytes, expired) = (new List<StoredItem>(), 0L, 0);
        byte[] next = [];
        foreach (var item in dictionary.Scan(first, end))
        {
            // Looking for the next item could step over any number of deleted records. So a full page always has a rest.
            if (dictionary.IsExpired(item))
            {
                expired++;
            }
            else
            {
                items.Add(item);
                bytes += SizeOf(item);
            }

            if (items.Count >= maxItems || bytes >= maxBytes || expired >= MaxExpiredInPage)
            {
                next = [.. item.Key, 0];
                break;
            }
        }

        var version = dictionary.Version > 0 ? dictionary.Version : state.Version;
        return Write(items, QueryAnswer.Begin(state, NextExpiryOf(items)).Int64(version).Bytes(next));
    }

    /// <summary>Each change is <c>kind | version | time | origin | number | written items | number | removed keys</c>.</summary>
    /// <param name="after">Negative to learn only the position.</param>
    private static FieldWriter Changes(
        StoredDictionary dictionary, long after, in CollectionQuery query, in QueriedState state, StateHistory history)
    {
        var answer = QueryAnswer.Begin(state, SweepTime.Never);
        if (after < 0)
            return answer.Int64(state.Version);
        var view = history.Read(query.Header, after);

        // The history is being replaced, or this replica is behind, or the records are too old to compare them with the history.
        if (after >= view.Published || view.Floor > state.Version)
            return answer.Int64(after);
        var commands = view.Changes.Where(change => change.Version > view.Floor).GroupBy(change => change.Version).ToList();

        // A version in a gap is from a history that a restore has replaced.
        var hasLost = history.Gaps.EndOfGapAt(after) is not null
            || (after < view.Floor && (commands.Count < view.Changes.DistinctBy(change => change.Version).Count() || !Follows()));
        if (hasLost && commands.Count == 0 && dictionary.Version > view.Published)
            return answer.Int64(after);
        if (hasLost || view.Changes.Sum(change => change.State.Length + change.Item.Length + 32L) > query.MaxAnswerBytes)
            return Begin(answer.Int64(view.Published), StateChangeKind.Compacted, new() { Version = view.Published }).Count(0).Count(0);
        answer.Int64(commands.Count > 0 ? commands[^1].Key : view.Published);
        commands.ForEach(command => Write(command, answer));
        return answer;

        // Each change writes the header. So the header's version before the kept changes shows whether one is missing.
        bool Follows() => (commands is [var first, ..] ? first.FirstOrDefault(IsHeader).PreviousVersion : dictionary.Version)
            is > 0 and var known && known <= after;
    }

    private static void Write(IGrouping<long, RecordedChange> command, FieldWriter answer)
    {
        // A load has no origin. A large one changes the items in other commands than the header, which makes them visible.
        if (!command.Any(IsHeader))
            return;
        var header = command.First(IsHeader);
        if (header.Origin.IsEmpty && command.All(IsHeader))
        {
            Begin(answer, StateChangeKind.Compacted, header).Count(0).Count(0);
            return;
        }

        var (generation, clearedAt, _, _) = header.State.IsEmpty ? default : DictionaryHead.Of(header.State.ToArray());
        var isCleared = clearedAt == command.Key;

        // One command can empty the dictionary and start a new generation. Then the later change of a key counts.
        // The header's generation is the last one, also if a load has brought back a lower number.
        var items = new SortedDictionary<byte[], RecordedChange>(ByteKeyComparer.Instance);
        foreach (var change in command.Where(change => !IsHeader(change))
            .OrderBy(change => StoredDictionary.Split(change.Item).Generation is var own && own != generation ? own : long.MaxValue))
        {
            if (StoredDictionary.Split(change.Item) is var item && (!isCleared || item.Generation == generation))
                items[item.Key.ToArray()] = change;
        }

        if (items.Count == 0 && !isCleared)
            return;
        var written = items.Where(item => item.Value.Kind == StateChangeKind.Written)
            .Select(item => StoredItem.Parse(item.Key, item.Value.State.Whole(), command.Key)).ToList();
        Begin(answer, isCleared ? StateChangeKind.Cleared : StateChangeKind.Written, command.First());
        Write(written, answer).Count(items.Count - written.Count);
        foreach (var (key, _) in items.Where(item => item.Value.Kind != StateChangeKind.Written))
            answer.Bytes(key);
    }

    private static FieldWriter Begin(FieldWriter answer, StateChangeKind kind, in RecordedChange change) =>
        answer.Byte((byte)kind).Int64(change.Version).Int64(change.Timestamp.UtcTicks).Bytes(change.Origin.Span);

    private static FieldWriter Write(List<StoredItem> items, FieldWriter answer)
    {
        answer.Count(items.Count);
        items.ForEach(item => item.Write(answer));
        return answer;
    }

    private static bool IsHeader(RecordedChange change) => change.Item.IsEmpty;

    private static long SizeOf(in StoredItem item) => item.Key.Length + item.Value.Length + 24L;

    private static long NextExpiryOf(List<StoredItem> items) =>
        items.Select(item => item.Expiry).Where(expiry => expiry != SweepTime.Never).DefaultIfEmpty(SweepTime.Never).Min();

    private static ArgumentException Unknown() => new("A query of a collection is malformed, or newer than the version of this silo.");
}
