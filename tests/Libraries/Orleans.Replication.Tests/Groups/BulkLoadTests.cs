using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Providers.Journals;
using Orleans.Replication.Providers.Reminders;
using Orleans.Replication.Providers.Storage;
using Orleans.Replication.Providers.Transactions;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Tables;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Groups;

/// <summary>Loads on one follower, and scans on the other. Each test has a provider of its own.</summary>
public sealed class BulkLoadTests(GroupOfThree group) : IClassFixture<GroupOfThree>
{
    private const string Table = GrainStorageTable.TableName;

    private readonly string _provider = Guid.NewGuid().ToString();

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    private IGroupClient Writer => ((IGroupFixture)group).Writer.Client;

    private IGroupClient Reader => ((IGroupFixture)group).Reader.Client;

    private RecordScan Scan => new(Table, [RecordRange.Prefix(FieldWriter.Key().Text(_provider).ToArray())]);

    [Fact]
    public async Task Loaded_records_keep_their_versions_and_later_writes_are_above_them()
    {
        var source = (await Reader.ScanAsync(Scan, Cancelled).SingleAsync(Cancelled)).Counter + 1_000_000;
        var load = Begin();
        await load.AddAsync(Table, new LoadedRecord(Key(0), Value(3), source), Cancelled);
        await Assert.ThrowsAsync<OperationRejectedException>(async () => await load.FlushAsync(Cancelled));

        load = Begin();
        await load.RaiseAsync(source, default, Cancelled);
        await load.AddAsync(Table, [new(Key(0), Value(3), source), new(Key(1), Value(3))], Cancelled);
        await load.FlushAsync(Cancelled);
        var written = await Writer.ProposeAsync(new(Table, Key(0), Value(4), ExpectedVersion: source), Cancelled);

        Assert.Equal(CommandStatus.Ok, written.Status);
        Assert.Equal([written.Version, written.Version - 1], (await ReadAsync(Scan)).Select(record => record.Version));
        Assert.True(written.Version > source);
    }

    [Fact]
    public async Task A_watch_from_before_a_raise_is_told_that_changes_are_missing()
    {
        var before = (await Reader.ScanAsync(Scan, Cancelled).SingleAsync(Cancelled)).Counter;
        var state = StateKey.Encode(GrainId.Create("load", _provider), "state");
        await Begin().RaiseAsync(before + 1000, default, Cancelled);

        var changes = await Reader.WatchStates(state, new(before + 500)).FirstAsync(Cancelled);

        Assert.Equal(StateChangeKind.Compacted, changes[0].Kind);
    }

    [Fact]
    public async Task A_scan_has_small_pages_from_one_state_and_can_be_continued()
    {
        var load = Begin();
        for (var i = 0; i < 200; i++)
            await load.AddAsync(Table, new LoadedRecord(Key(i), Value(10_000)), Cancelled);
        await load.FlushAsync(Cancelled);
        Assert.Equal(200, load.Changed);

        List<RecordPage> pages = [];
        await foreach (var page in Reader.ScanAsync(Scan, Cancelled))
        {
            pages.Add(page);
            await Writer.ProposeAsync(new(Table, Key(199), GrainRecord.Deletion), Cancelled);
        }

        Assert.Equal(Enumerable.Range(0, 200).Select(Key), pages.SelectMany(page => page.Records).Select(record => record.Key.ToArray()));
        Assert.All(pages, page => Assert.InRange(page.Records.Sum(record => record.Value.Length), 1, RecordScan.PageBytes));
        var rest = await ReadAsync(Scan.After(Key(196)) with { ValuesAfter = RecordScan.NoValues });
        Assert.Equal([(0, 10_002), (0, 10_002)], rest.Select(record => (record.Value.Length, record.Length)));
    }

    [Fact]
    public async Task A_failed_condition_rejects_the_command_or_skips_the_record()
    {
        await Writer.ProposeAsync(new(Table, Key(1), Value(1)), Cancelled);
        LoadedRecord[] records = [new(Key(0), Value(5), ExpectedVersion: 0), new(Key(1), Value(5), ExpectedVersion: 0)];
        var strict = Begin();
        await strict.AddAsync(Table, records, Cancelled);
        var rejected = await Assert.ThrowsAsync<LoadRejectedException>(async () => await strict.FlushAsync(Cancelled));
        Assert.Equal(Key(1), Assert.Single(rejected.Conflicts).Key.ToArray());
        Assert.Equal((0, 1), (strict.Changed, (await ReadAsync(Scan)).Count));

        List<LoadedRecord> skipped = [];
        var lenient = new BulkLoad(Writer, 1 << 20, TimeProvider.System) { Flags = LoadFlags.SkipConflicts, Skipped = skipped.Add };
        await lenient.AddAsync(Table, records, Cancelled);
        await lenient.FlushAsync(Cancelled);

        Assert.Equal(Key(1), Assert.Single(skipped).Key.ToArray());
        Assert.Equal([7, 3], (await ReadAsync(Scan)).Select(record => record.Length));
    }

    [Fact]
    public async Task A_load_stops_at_its_guard_and_at_a_fence()
    {
        var fence = await Writer.ProposeAsync(FenceTable.Add(new() { Provider = $"storage/{_provider}", Reason = "Gone." }), Cancelled);
        var guard = new LoadGuard(FenceTable.TableName, FieldWriter.Key().Text($"storage/{_provider}").Text("").Text("").ToKey(), fence.Version);
        LoadedRecord[] records = [new(Key(0), Value(1))];

        await Assert.ThrowsAsync<OperationRejectedException>(async () => await Writer.ProposeAsync(LoadTable.Load(Table, records), Cancelled));
        await Assert.ThrowsAsync<ReplicationConfigurationException>(() => ReadAsync(Scan));
        var stale = await Writer.ProposeAsync(LoadTable.Load(Table, records, LoadFlags.PastFences, guard with { Version = 1 }), Cancelled);
        Assert.Equal(CommandStatus.Rejected, stale.Status);
        Assert.Empty(await ReadAsync(Scan with { PastFences = true }));

        await Writer.ProposeAsync(LoadTable.Load(Table, records, LoadFlags.PastFences, guard), Cancelled);
        Assert.Single(await ReadAsync(Scan with { PastFences = true }));
    }

    [Fact]
    public async Task A_record_that_is_larger_than_a_command_is_loaded_in_parts()
    {
        var value = Value(300_000);
        var load = new BulkLoad(Writer, 64 << 10, TimeProvider.System);
        await load.RaiseAsync(10, default, Cancelled);
        await load.AddAsync(Table, new LoadedRecord(Key(0), value, Version: 7), Cancelled);

        var record = Assert.Single(await ReadAsync(Scan));
        Assert.Equal(7, record.Version);
        Assert.True(value.Span.SequenceEqual(record.Value.Span));
    }

    [Fact]
    public void The_keys_of_each_table_name_their_grain()
    {
        var grain = GrainId.Create("cart", "{a}/b");
        var (journal, transaction) = (JournalTable.Header("p", grain), TransactionStateTable.Header("p", grain, "s"));

        Assert.Equal(new(grain, "", "s", 13), Find("states", StateKey.Encode(grain, "s")));
        Assert.Equal(new(grain, "p", "s", 15), Find(Table, GrainStorageTable.Key("p", grain, "s")));
        Assert.Equal(new(grain, "p", "s", 19), Find("reminders", ReminderStateTable.Key("p", grain, "s")));
        Assert.Equal(new(grain, "p", "", 13), Find("journals", JournalTable.Event(journal, 5)));
        Assert.Equal(new(grain, "p", "s", 15), Find("transactions", TransactionStateTable.Prepared(transaction, 5)));
        Assert.Null(DataKinds.OfTable(Table)!.FindOwner([9, 1]));

        static RecordOwner Find(string table, byte[] key) => DataKinds.OfTable(table)!.FindOwner(key)!.Value;
    }

    private static ReadOnlyMemory<byte> Value(int bytes) => GrainRecord.Encode(System.Security.Cryptography.RandomNumberGenerator.GetBytes(bytes));

    private byte[] Key(int number) => GrainStorageTable.Key(_provider, GrainId.Create("load", $"{number:D3}"), "state");

    private BulkLoad Begin() => new(Writer, 1 << 20, TimeProvider.System);

    private async Task<List<ScannedRecord>> ReadAsync(RecordScan scan) =>
        await Reader.ScanAsync(scan, Cancelled).SelectMany(page => page.Records).ToListAsync(Cancelled);
}
