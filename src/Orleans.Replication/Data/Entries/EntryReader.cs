using System.Runtime.CompilerServices;
using System.Text;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.Tables;
using Orleans.Runtime;

namespace Orleans.Replication.Data;

/// <summary>Scans a group of a cluster, or of a backup.</summary>
internal delegate IAsyncEnumerable<RecordPage> Scanner(string group, RecordScan scan, CancellationToken cancellationToken);

/// <summary>A record of an entry.</summary>
/// <param name="Part">Null for the head.</param>
internal readonly record struct EntryRecord(EntryId Entry, RecordLayout Layout, string? Part, ScannedRecord Record)
{
    /// <summary>The size of the parts that come before the head.</summary>
    public long BytesBefore { get; init; }
}

/// <summary>Finds the entries that match a filter, in constant memory. Lives for one request.</summary>
internal sealed class EntryReader(DataMap map, Scanner scanner)
{
    /// <summary>Heads up to this size are also read when values are not. They tell whether an entry is cleared.</summary>
    private const int SmallBytes = 128;

    private const int MaxRangesAtOnce = 256;

    private const int MaxKeysAtOnce = 512;

    /// <summary>
    /// A scan request has at most this many bytes of keys, also with the smallest <c>MaxCommandBytes</c>.
    /// </summary>
    private const int MaxKeyBytesAtOnce = 16 << 10;

    /// <summary>The order of keys in a table.</summary>
    public static Comparer<ReadOnlyMemory<byte>> ByBytes { get; } =
        Comparer<ReadOnlyMemory<byte>>.Create(static (one, other) => one.Span.SequenceCompareTo(other.Span));

    public DataMap Map => map;

    /// <summary>The highest counter of the states that were read.</summary>
    public long Counter { get; private set; }

    /// <summary>The latest time of these states.</summary>
    public DateTimeOffset Time { get; private set; }

    /// <summary>Returns a reader of the same data with its own <see cref="Counter"/> and <see cref="Time"/>.</summary>
    public EntryReader Fork() => new(map, scanner);

    /// <summary>Returns a reader of only the records of one provider.</summary>
    public EntryReader Of(DataProvider provider) =>
        new(new(map.Catalog, map.Service, [.. map.Providers.Where(provider.SharesRecordsWith)]), scanner);

    public static RecordScan WithoutValues(string table, IReadOnlyList<RecordRange> ranges) =>
        new(table, ranges) { ValuesAfter = RecordScan.NoValues, SmallBytes = SmallBytes };

    /// <summary>
    /// Returns the test that <see cref="ReadAsync(StateFilter, GrainId?, bool, CancellationToken)"/> applies to an
    /// entry.
    /// </summary>
    public static Func<EntryId, bool> MatcherOf(StateFilter filter, GrainId? grain) => new Match(filter, grain).Has;

    /// <summary>
    /// Returns the head of each entry, followed by its parts. With values, an entry is from one state of its group.
    /// </summary>
    /// <param name="filter">The entries.</param>
    /// <param name="grain">If set, only the entries of this grain.</param>
    /// <param name="withValues">False to read only the sizes.</param>
    /// <param name="cancellationToken">Ends the reading.</param>
    public async IAsyncEnumerable<EntryRecord> ReadAsync(
        StateFilter filter, GrainId? grain, bool withValues, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var match = new Match(filter, grain);
        foreach (var provider in map.Select(filter.Provider))
        {
            var layout = provider.Layout;
            foreach (var group in grain is { } one ? [provider.GroupOf(one)] : provider.Groups)
            {
                var ranges = await FindRangesAsync(provider, group, match, cancellationToken).ConfigureAwait(false);
                foreach (var some in ranges.Chunk(MaxRangesAtOnce))
                {
                    var scan = withValues && layout.IsContiguous ? new(layout.Table, some) : WithoutValues(layout.Table, some);
                    await foreach (var found in ReadAsync(provider, group, scan, match, cancellationToken).ConfigureAwait(false))
                    {
                        if (layout.IsContiguous || !withValues)
                        {
                            yield return found;
                            continue;
                        }

                        var whole = ScanOf(layout, found.Record.Key);
                        await foreach (var record in ReadAsync(provider, group, whole, match, cancellationToken)
                            .ConfigureAwait(false))
                            yield return record;
                    }
                }
            }
        }
    }

    /// <summary>
    /// Returns the head of one entry, followed by its parts, with their values. Nothing if it does not exist.
    /// </summary>
    public IAsyncEnumerable<EntryRecord> ReadAsync(EntryId entry, CancellationToken cancellationToken) =>
        map.Find(entry.Provider) is { Layout: var layout } provider
            ? ReadAsync(
                provider, provider.GroupOf(entry.Grain), ScanOf(layout, layout.HeadKey(entry, map.Service)), new(new(), null),
                cancellationToken)
            : AsyncEnumerable.Empty<EntryRecord>();

    /// <summary>Returns the heads of those entries that have one, also cleared ones, in any order.</summary>
    public async IAsyncEnumerable<EntryRecord> FindHeadsAsync(
        IEnumerable<EntryId> entries, bool withValues, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        foreach (var ofProvider in entries.Distinct().GroupBy(entry => entry.Provider))
        {
            if (map.Find(ofProvider.Key) is not { Layout: var layout } provider)
                continue;
            var groups = ofProvider.GroupBy(entry => provider.GroupOf(entry.Grain), entry => layout.HeadKey(entry, map.Service));
            foreach (var keys in groups)
            {
                var heads = FindAsync(keys.Key, layout.Table, keys, withValues, cancellationToken);
                await foreach (var head in heads.ConfigureAwait(false))
                    yield return new(layout.ReadHead(provider.Name, head.Key.Span)!.Value, layout, Part: null, head);
            }
        }
    }

    /// <summary>
    /// Returns the records of a scan. One without values continues after a lost silo, or a pause of the caller.
    /// </summary>
    public async IAsyncEnumerable<ScannedRecord> ScanAsync(
        string group, RecordScan scan, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        for (var rest = scan; rest is not null;)
        {
            var pages = scanner(group, rest, cancellationToken).GetAsyncEnumerator(cancellationToken);
            await using var closing = pages.ConfigureAwait(false);
            (rest, var last) = (null, default(ScannedRecord?));
            while (true)
            {
                try
                {
                    if (!await pages.MoveNextAsync().ConfigureAwait(false))
                        break;
                }
                catch (ReplicationUnavailableException) when (last is not null && scan.ValuesAfter == RecordScan.NoValues)
                {
                    rest = scan.After(last.Value.Key.Span);
                    break;
                }

                var page = pages.Current;
                (Counter, Time) = (Math.Max(Counter, page.Counter), page.Time > Time ? page.Time : Time);
                foreach (var record in page.Records)
                    yield return record;
                last = page.Records.Count > 0 ? page.Records[^1] : last;
                if (page.IsLast)
                    break;
            }
        }
    }

    /// <summary>Raises <see cref="Counter"/> to the groups that issue the tokens of locks and streams. Any value may hold one.</summary>
    public async Task CountTokensAsync(DateTimeOffset now, CancellationToken cancellationToken)
    {
        foreach (var group in map.StreamGroups)
        {
            try
            {
                await ScanAsync(group, new(Groups.Tables.ICollectionsTable.TableName, []), cancellationToken)
                    .CountAsync(cancellationToken).ConfigureAwait(false);
            }
            catch (ReplicationException)
            {
                // The group is lost, or no longer in the settings. As in a restore, the time is above all its versions.
                Counter = Math.Max(Counter, (now - DateTimeOffset.UnixEpoch).Ticks / TimeSpan.TicksPerMicrosecond);
            }
        }

        foreach (var provider in DataKinds.NamesOf(ReplicationGroups.Default).Select(map.Find).OfType<DataProvider>())
        {
            foreach (var group in provider.Groups)
                await ScanAsync(group, new(provider.Layout.Table, []), cancellationToken).CountAsync(cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Returns the first record of a range, without its value.</summary>
    public async Task<ScannedRecord?> SeekAsync(
        string group, string table, RecordRange range, CancellationToken cancellationToken)
    {
        var scan = WithoutValues(table, [range with { MaxRecords = 1 }]);
        return await ScanAsync(group, scan, cancellationToken).ToListAsync(cancellationToken)
            .ConfigureAwait(false) is [var first, ..] ? first : null;
    }

    /// <summary>Returns the records of those keys that exist, sorted. There must be at least one key.</summary>
    public IAsyncEnumerable<ScannedRecord> FindAsync(
        string group, string table, IEnumerable<byte[]> keys, bool withValues, CancellationToken cancellationToken)
    {
        var sorted = keys.Select(key => (ReadOnlyMemory<byte>)key).Order(ByBytes).ToList();
        var atOnce = Math.Clamp(MaxKeyBytesAtOnce / sorted.Max(key => key.Length), 1, MaxKeysAtOnce);
        return sorted.Select(RecordRange.Key).Chunk(atOnce).ToAsyncEnumerable()
            .SelectMany(
                some => ScanAsync(group, withValues ? new(table, some) : WithoutValues(table, some), cancellationToken));
    }

    private static RecordScan ScanOf(RecordLayout layout, ReadOnlyMemory<byte> head) =>
        new(layout.Table, [RecordRange.Key(head), .. layout.PartRanges(head)]);

    private async IAsyncEnumerable<EntryRecord> ReadAsync(
        DataProvider provider, string group, RecordScan scan, Match match, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var layout = provider.Layout;
        var isShared = map.Providers.Count(provider.SharesRecordsWith) > 1;
        var (head, parts, passed) = (default(EntryRecord), (IReadOnlyList<RecordRange>)[], 0L);
        await foreach (var record in ScanAsync(group, scan, cancellationToken).ConfigureAwait(false))
        {
            if (Contains(parts, record.Key))
            {
                if (layout.PartName(head.Record, record.Key.Span) is { } part)
                    yield return head with { Part = part, Record = record };
                continue;
            }

            parts = [];
            if (layout.ReadHead(provider.Name, record.Key.Span) is not { } entry)
            {
                passed = !layout.IsContiguous && layout.Has(record.Key.Span) ? passed + record.Length : 0;
                continue;
            }

            (var before, passed) = (passed, 0);
            if (!match.Has(entry))
                continue;
            if (isShared && map.FindDeclared(provider, entry.Grain, entry.Name) is { } declared)
                entry = entry with { Provider = declared };
            if (layout.IsCleared(record.Value) && layout.Tombstone.IsEmpty)
                continue;
            parts = layout.PartRanges(record.Key);
            yield return head = new(entry, layout, null, record) { BytesBefore = before };
        }

        static bool Contains(IReadOnlyList<RecordRange> ranges, ReadOnlyMemory<byte> key) =>
            ranges.Count > 0 && ranges.Any(range => range.Contains(RecordRange.Key(key)));
    }

    /// <summary>
    /// Keys sort by the length of the grain key first. So a key prefix has a range for each length that occurs.
    /// </summary>
    private async Task<List<RecordRange>> FindRangesAsync(
        DataProvider provider, string group, Match match, CancellationToken cancellationToken)
    {
        var layout = provider.Layout;
        if (match.Grain is { } grain)
            return [layout.RangeOf(new(provider.Name, grain, match.Name ?? ""), map.Service)];
        var prefix = layout.Prefix(provider.Name, map.Service);
        if (!layout.SortsByGrain || match.Type is null || match.IsOpenGeneric)
            return [RecordRange.Prefix(prefix)];
        prefix = FieldWriter.Key().Rest(prefix).Bytes(match.Type).ToKey();
        if (match.KeyPrefix.Length == 0)
            return [RecordRange.Prefix(prefix)];

        var (ranges, rest) = (new List<RecordRange>(), RecordRange.Prefix(prefix));
        while (await SeekAsync(group, layout.Table, rest, cancellationToken).ConfigureAwait(false) is { Key: var key })
        {
            var length = FieldReader.Key(key.Span[prefix.Length..]).Count();
            var ofLength = FieldWriter.Key().Rest(prefix).Count(length).ToArray();
            if (length >= match.KeyPrefix.Length)
                ranges.Add(RecordRange.Prefix((byte[])[.. ofLength, .. match.KeyPrefix]));

            // The last byte of a length is below 128, so its range has an end.
            rest = rest with { First = RecordRange.Prefix(ofLength).End!.Value };
        }

        return ranges;
    }

    private sealed class Match(StateFilter filter, GrainId? grain)
    {
        public GrainId? Grain => grain;

        public string? Name => filter.Name;

        public byte[]? Type { get; } = filter.GrainType?.AsSpan().ToArray();

        public byte[] KeyPrefix { get; } = Encoding.UTF8.GetBytes(filter.KeyPrefix ?? "");

        public bool IsOpenGeneric => Type.AsSpan().Contains((byte)'`') && !Type.AsSpan().Contains((byte)'[');

        public bool Has(EntryId entry) => (grain is null || entry.Grain == grain) && (Name is null || entry.Name == Name)
            && entry.Grain.Key.AsSpan().StartsWith(KeyPrefix)
            && (Type is null
                || (IsOpenGeneric ? DataNames.WithoutArguments(entry.Grain.Type.AsSpan()) : entry.Grain.Type.AsSpan())
                    .SequenceEqual(Type));
    }
}
