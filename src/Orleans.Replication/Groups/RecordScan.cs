using System.Runtime.CompilerServices;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Groups;

/// <summary>Reads any number of records of a table from one state of a group, in pages of limited size.</summary>
/// <param name="Table">The table.</param>
/// <param name="Ranges">The ranges, without overlap. They are read in this order. To continue a scan, they must be sorted.</param>
internal sealed record RecordScan(string Table, IReadOnlyList<RecordRange> Ranges)
{
    /// <summary>The size at which a page ends. A larger record has a page of its own.</summary>
    public const int PageBytes = 512 << 10;

    /// <summary>For <see cref="ValuesAfter"/>.</summary>
    public const long NoValues = long.MaxValue;

    /// <summary>The approximate size of a record in a page, without its key and its value.</summary>
    private const int OverheadBytes = 64;

    private const int ShortPageRecords = 64;

    /// <summary>Scans a whole table.</summary>
    public RecordScan(string table)
        : this(table, [new RecordRange(default, null)])
    {
    }

    /// <summary>Records up to this version are reported without their values.</summary>
    public long ValuesAfter { get; init; }

    /// <summary>Values up to this size are reported also before <see cref="ValuesAfter"/>.</summary>
    public int SmallBytes { get; init; }

    /// <summary>True to read the records as they are stored, also if they have left the group. Only for members of the cluster.</summary>
    public bool PastFences { get; init; }

    /// <summary>
    /// A record that the scanned ones describe. The scan is refused while a read of that record would be.
    /// </summary>
    public RecordName? Subject { get; init; }

    /// <summary>
    /// The <see cref="RecordPage.Counter"/> of an earlier scan of this group, for the same call. A local replica with that
    /// version has all writes from before the call, so it need not ask the leader again.
    /// </summary>
    public long? ConfirmedVersion { get; init; }

    /// <summary>
    /// While the ranges have no record, the scan first waits this long for one, up to <see cref="RecordWait.MaxSeconds"/>. It returns an
    /// empty page before each second, as a sign of life.
    /// </summary>
    public int WaitSeconds { get; init; }

    /// <summary>Returns the rest of this scan after a key. Ranges must have no <see cref="RecordRange.MaxRecords"/>.</summary>
    public RecordScan After(ReadOnlySpan<byte> key)
    {
        byte[] next = [.. key, 0];
        var rest = Ranges.Where(range => range.End is not { } end || end.Span.SequenceCompareTo(next) > 0);
        return this with { Ranges = [.. rest.Select(range => range.First.Span.SequenceCompareTo(next) < 0 ? range with { First = next } : range)] };
    }

    /// <summary>
    /// Reads each page from a new state of a group. So the caller may take any time, and no old state keeps deleted
    /// records in the files.
    /// </summary>
    /// <exception cref="ReplicationException">The group is unavailable, or the data has left it.</exception>
    public async IAsyncEnumerable<RecordPage> RunByPagesAsync(
        IGroupClient group, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        for (var rest = this; ;)
        {
            var page = await group.ScanAsync(rest, cancellationToken).FirstAsync(cancellationToken).ConfigureAwait(false);
            yield return page;
            if (page.IsLast)
                yield break;
            rest = page.Records is [.., var last] ? rest.After(last.Key.Span) : rest;
        }
    }

    /// <summary>Scans a replica of this silo. The state includes all writes that were acknowledged before.</summary>
    /// <exception cref="ReplicationException">The group is unavailable, or the data has left it.</exception>
    public async IAsyncEnumerable<RecordPage> RunAsync(RaftGroup group, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        for (var left = Math.Min(WaitSeconds, RecordWait.MaxSeconds); left > 0; left--)
        {
            yield return new([], Counter: 0, Time: default, IsLast: false);
            if (await RecordWait.TryAsync(group, this, cancellationToken).ConfigureAwait(false))
                break;
        }

        var isConfirmed = LocalGroupClient.AppliedVersionOf(group).Number >= ConfirmedVersion;
        var consistency = isConfirmed ? ReadConsistency.Stale : ReadConsistency.Linearizable;
        using var pin = await LocalGroupClient
            .ReadAsync(group, consistency, maxStaleness: null, group, Pin, cancellationToken)
            .ConfigureAwait(false);
        RequireSubject(group);

        // Only a whole provider is refused. The records that one grain type has left behind can still be listed and exported.
        foreach (var range in PastFences ? [] : Ranges)
            FenceTable.Of(group)?.RequireProviderHere(Table, range.First.Span);
        using var pages = Read(pin).GetEnumerator();
        while (MoveNext(pages, group.Name))
        {
            yield return pages.Current;
            cancellationToken.ThrowIfCancellationRequested();

            // The disk is read on this thread. Other work gets its turn after each page, unless a short one ends the scan.
            if (pages.Current is not { IsLast: true, ReadRecords: <= ShortPageRecords })
                await Task.Yield();
        }
    }

    /// <summary>Scans a pinned state, for example a backup. Returns at least one page. Only the last one can be empty.</summary>
    public IEnumerable<RecordPage> Read(PinnedState pin)
    {
        var table = PastFences ? pin.Table(Table) : ReplacedRecords.Of(pin, Table);
        var start = pin.HistoryStart;
        List<ScannedRecord> records = [];
        List<RecordCount> counts = [];
        var bytes = 0L;
        foreach (var range in Ranges)
        {
            var rows = range.IsDescending ? pin.ScanBackwards(Table, range.First, range.End) : RowsOf(table, range);
            foreach (var (key, stored) in range.MaxRecords == 0 ? rows : rows.Take(range.MaxRecords))
            {
                var value = stored.Value;
                var isWanted = stored.Version > ValuesAfter || value.Length <= SmallBytes;
                var record = new ScannedRecord(key, stored.Version, isWanted ? value : default, value.Length);

                // Values that are left out count a little too, so that no page takes long to read. Counted records
                // fill a page like returned ones. So a long count reports its progress, and lets other work run.
                var size = key.Length + Math.Max(record.Value.Length, value.Length / 16) + OverheadBytes;
                if (bytes > 0 && bytes + size > PageBytes)
                {
                    yield return new(records, pin.Position.Commands, pin.Position.Time, IsLast: false) { Counts = counts, HistoryStart = start };
                    records = [];
                    counts = [];
                    bytes = 0;
                }

                if (range.Counting is { } counting)
                    counting.Add(counts, key);
                else
                    records.Add(record);
                bytes += size;
            }
        }

        yield return new(records, pin.Position.Commands, pin.Position.Time, IsLast: true) { Counts = counts, HistoryStart = start };
    }

    /// <remarks>A gate may open or close at any time, so the subject is checked before and after this.</remarks>
    private PinnedState Pin(RaftGroup group)
    {
        RequireSubject(group);
        return group.Pin();
    }

    private void RequireSubject(RaftGroup group)
    {
        if (Subject is var (_, table, key))
            FenceTable.Of(group)?.RequireHere(table, key.Span);
    }

    /// <summary>A single key is looked up. That skips the files which lack it, while an iterator reads a block of each.</summary>
    private static IEnumerable<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> RowsOf(IStateReader table, RecordRange range) =>
        range.End is not { Span: [.. var key, 0] } || !key.SequenceEqual(range.First.Span) ? table.ScanRange(range.First, range.End)
        : table.TryGet(key, out var record) ? [new(range.First, record)]
        : [];

    private static bool MoveNext(IEnumerator<RecordPage> pages, string group)
    {
        try
        {
            return pages.MoveNext();
        }
        catch (Exception error) when (RaftErrors.OfRead(error, group) is { } translated)
        {
            throw translated;
        }
    }
}

/// <summary>Names a record of a provider.</summary>
/// <param name="Provider">The provider's name in the catalog.</param>
internal readonly record struct RecordName(string Provider, string Table, ReadOnlyMemory<byte> Key);

/// <summary>A part of the answer to a <see cref="RecordScan"/>.</summary>
/// <param name="Records">The records, in the order of the ranges.</param>
/// <param name="Counter">The group's last version in the scanned state. The same in all pages.</param>
/// <param name="Time">The group's time in that state.</param>
/// <param name="IsLast">True if no page follows.</param>
internal sealed record RecordPage(IReadOnlyList<ScannedRecord> Records, long Counter, DateTimeOffset Time, bool IsLast)
{
    /// <inheritdoc cref="PinnedState.HistoryStart"/>
    public long HistoryStart { get; init; }

    /// <summary>The numbers of the records in ranges with a <see cref="RecordRange.Counting"/>.</summary>
    public IReadOnlyList<RecordCount> Counts { get; init; } = [];

    /// <summary>The number of records that were returned or counted.</summary>
    public int ReadRecords => Records.Count + Counts.Sum(count => count.Records);
}

/// <summary>A record in a <see cref="RecordPage"/>.</summary>
/// <param name="Value">Empty up to <see cref="RecordScan.ValuesAfter"/>.</param>
/// <param name="Length">The size of the stored value, in bytes.</param>
internal readonly record struct ScannedRecord(ReadOnlyMemory<byte> Key, long Version, ReadOnlyMemory<byte> Value, int Length);
