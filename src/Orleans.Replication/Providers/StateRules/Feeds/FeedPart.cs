using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Providers.StateRules.Indexes;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.StateRules.Feeds;

/// <summary>A state whose last change has this index.</summary>
internal readonly record struct FeedEntry(long Index, GrainId Grain);

/// <summary>The next entries of a feed in one group, from one snapshot. It has all entries of an index, or none.</summary>
internal sealed record FeedPart
{
    /// <summary>Why the group cannot answer; null if it can. The other members are then not set.</summary>
    public string? Gap { get; private init; }

    /// <summary>The phase of the feed; null if the group lacks the feed.</summary>
    public IndexPhase? Phase { get; private init; }

    /// <summary>Changes with each restore, recovery, move and new build. Positions of another history mean nothing.</summary>
    public (Guid Epoch, long Start) History { get; private init; }

    /// <summary>The group's last index in the snapshot.</summary>
    public long Counter { get; private init; }

    /// <summary>The highest index of a deletion that was removed.</summary>
    public long Swept { get; private init; }

    public List<FeedEntry> Entries { get; private init; } = [];

    /// <summary>The position after the <see cref="Entries"/>.</summary>
    public FeedPosition Next { get; private init; }

    public static string NotCreated(string group) =>
        $"Group '{group}' does not have it yet. Its leader creates it, if that silo declares it with AddStateFeed.";

    /// <summary>Reads the next entries. The group refuses that if it would refuse a read of the states.</summary>
    /// <param name="from">Null to begin with all states.</param>
    /// <param name="limit">The most states, and the most deletions. One index can have more.</param>
    public static async Task<FeedPart> ReadAsync(
        IGroupClient group, IndexHeader feed, FeedPosition? from, int limit, CancellationToken cancellationToken)
    {
        var part = await ScanAsync(group, feed, from, limit, long.MaxValue - 1, cancellationToken).ConfigureAwait(false);
        if (part is not { Gap: null, Entries: [] } || part.Next.After >= part.Counter)
            return part;

        // The limit was reached among the entries of the first index.
        return await ScanAsync(group, feed, from, limit: 0, part.Next.After + 1, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Reads no entries, and so only tells whether the group could answer.</summary>
    public static Task<FeedPart> ProbeAsync(IGroupClient group, IndexHeader feed, CancellationToken cancellationToken) =>
        ScanAsync(group, feed, from: null, limit: 0, through: 0, cancellationToken);

    /// <summary>Ends when the group probably has an entry after a position, or after some seconds.</summary>
    public static async Task WaitAsync(
        IGroupClient group, IndexHeader feed, FeedPosition from, int seconds, CancellationToken cancellationToken)
    {
        var scan = new RecordScan(FeedTable.TableName, RangesOf(new(feed), from, limit: 1, long.MaxValue - 1)) { WaitSeconds = seconds };
        await group.ScanAsync(scan, cancellationToken).CountAsync(cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Returns the part with only its first entries. The next entry must have another index than the last of them.</summary>
    public FeedPart Take(int count) => count == Entries.Count
        ? this
        : this with { Entries = Entries[..count], Next = Next with { After = Entries[count].Index - 1 } };

    private static RecordRange[] RangesOf(FeedKeys keys, FeedPosition? from, int limit, long through)
    {
        var states = keys.States(from?.After ?? 0, through) with { MaxRecords = limit };
        return from is { DeletedAfter: var after } ? [states, keys.Deletions(after, through) with { MaxRecords = limit }] : [states];
    }

    private static async Task<FeedPart> ScanAsync(
        IGroupClient group, IndexHeader feed, FeedPosition? from, int limit, long through, CancellationToken cancellationToken)
    {
        var keys = new FeedKeys(feed);
        var ranges = RangesOf(keys, from, limit, through);
        RecordRange[] heads = [RecordRange.Key(feed.Keys.Header), RecordRange.Key(keys.Epoch), RecordRange.Key(keys.Swept)];
        var scan = new RecordScan(FeedTable.TableName, [.. heads, .. ranges]) { Subject = feed.Source.Sample };
        var pages = await group.ScanAsync(scan, cancellationToken).ToListAsync(cancellationToken).ConfigureAwait(false);
        var records = pages.SelectMany(page => page.Records).ToList();
        var header = Find(feed.Keys.Header) is { } stored ? IndexHeader.Decode(stored.Key.Span, stored.Value, stored.Version) : null;
        if (FindGap(group.Name, feed, header) is { } gap)
            return new() { Gap = gap, Phase = header?.Id == feed.Id ? header.Phase : null };

        var counter = pages[0].Counter;
        var last = Math.Min(counter, through);
        List<FeedEntry> entries = [];
        foreach (var range in ranges)
        {
            var found = records.FindAll(record => IsIn(range, record.Key.Span));
            entries.AddRange(found.Select(ToEntry));

            // A range that has reached its limit may lack entries of its last index.
            if (limit > 0 && found.Count == limit)
                last = Math.Min(last, entries[^1].Index - 1);
        }

        return new()
        {
            Phase = IndexPhase.Ready,
            History = (FieldReader.Record(Find(keys.Epoch)!.Value.Value).Guid(), pages[0].HistoryStart),
            Counter = counter,
            Swept = Find(keys.Swept) is { } swept ? FieldReader.Record(swept.Value).Int64() : 0,
            Entries = [.. entries.Where(entry => entry.Index <= last).OrderBy(entry => entry.Index)],
            Next = new(last, from?.Began ?? counter),
        };

        ScannedRecord? Find(byte[] key) =>
            records.FindIndex(0, Math.Min(heads.Length, records.Count), record => record.Key.Span.SequenceEqual(key)) is >= 0 and var at
                ? records[at]
                : null;

        FeedEntry ToEntry(ScannedRecord record) =>
            new(keys.IndexOf(record.Key.Span), new(feed.Source.GrainType, new IdSpan(keys.GrainKeyOf(record.Key.Span).ToArray())));
    }

    private static bool IsIn(RecordRange range, ReadOnlySpan<byte> key) =>
        key.SequenceCompareTo(range.First.Span) >= 0 && key.SequenceCompareTo(range.End!.Value.Span) < 0;

    private static string? FindGap(string group, IndexHeader wanted, IndexHeader? header) => header switch
    {
        null => NotCreated(group),
        _ when header.Id != wanted.Id => $"Group '{group}' has another feed with this name.",
        { Phase: IndexPhase.Building } => $"It is being built: group '{group}' has read {header.Done} records. Retry later.",
        { Phase: IndexPhase.Dropped } => $"Group '{group}' erases it. It returns if the silos declare it.",
        _ => null,
    };
}
