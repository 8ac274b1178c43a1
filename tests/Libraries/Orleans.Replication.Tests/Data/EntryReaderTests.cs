using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Providers.Storage;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Data;

public sealed class EntryReaderTests
{
    private static readonly Comparer<byte[]> ByBytes = Comparer<byte[]>.Create(
        (one, other) => one.AsSpan().SequenceCompareTo(other));

    private static readonly DataMap Map = DataMap.Of(
        new CatalogContent(1, [new() { Name = "storage/s", Places = { "default" } }]));

    private readonly List<byte[]> _keys =
    [
        .. Enumerable.Range(0, 2_000).Select(key => GrainStorageTable.Key("s", GrainId.Create("cart", $"{key}"), "items"))
            .Order(ByBytes),
    ];

    private int _read;

    [Fact]
    public async Task A_key_prefix_reads_its_matches_and_one_record_for_each_length()
    {
        var found = await ListAsync("17", pagesBeforeFailure: int.MaxValue);

        Assert.Equal(1 + 10 + 100, found.Count);
        Assert.Equal(found.Count + 4, _read);
    }

    [Fact]
    public async Task A_listing_continues_after_its_scan_has_ended_early()
    {
        var found = await ListAsync("17", pagesBeforeFailure: 7);

        Assert.Equal(111, found.Count);
        Assert.Distinct(found);
    }

    private ValueTask<List<ListedState>> ListAsync(string prefix, int pagesBeforeFailure) =>
        new ShownEntries(new(Map, (_, scan, _) => Scan(scan, pagesBeforeFailure).ToAsyncEnumerable()), services: null)
            .ListAsync(new() { GrainType = GrainType.Create("cart"), KeyPrefix = prefix }, CancellationToken.None).ToListAsync();

    /// <summary>Returns a page for each record.</summary>
    private IEnumerable<RecordPage> Scan(RecordScan scan, int pagesBeforeFailure)
    {
        var keys = scan.Ranges.SelectMany(range => _keys.Where(key => range.Contains(RecordRange.Key(key)))
            .Take(range.MaxRecords == 0 ? int.MaxValue : range.MaxRecords));
        foreach (var key in keys)
        {
            if (pagesBeforeFailure-- == 0)
                throw new ReplicationUnavailableException("The silo is lost.");
            _read++;
            yield return new([new(key, 1, default, 1_000)], 1, default, IsLast: false);
        }

        yield return new([], 1, default, IsLast: true);
    }
}
