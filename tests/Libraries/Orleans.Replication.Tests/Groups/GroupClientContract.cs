using Orleans.Replication.Groups;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Providers.Journals;
using Orleans.Replication.Providers.Storage;
using Orleans.Replication.Raft;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Groups;

/// <summary>What every <see cref="IGroupClient"/> does, wherever the replica is. Each test has a grain of its own.</summary>
public abstract class GroupClientContract
{
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(2);

    private readonly GrainId _grain = GrainId.Create("contract", Guid.NewGuid().ToString());

    /// <summary>The client under test.</summary>
    private protected abstract IGroupClient Client { get; }

    /// <summary>A client of the same group in another process.</summary>
    private protected abstract IGroupClient Other { get; }

    /// <summary>True while the process of <see cref="Client"/> has a replica.</summary>
    private protected abstract bool IsHere { get; }

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    private byte[] State => StateKey.Encode(_grain, "state");

    [Fact]
    public async Task Each_kind_of_read_includes_the_own_writes_and_deletions()
    {
        var version = await WriteAsync(Client);
        await AssertReadsAsync(version);
        await MoveAsync();
        await AssertReadsAsync(version);

        await Client.ProposeAsync(StateCommandOf(Client, StateCommandKind.Clear), Cancelled);
        await AssertReadsAsync(0);

        async Task AssertReadsAsync(long expected)
        {
            Assert.True(!Client.TryReadReplica(State, out var record) || record.Version == expected);
            foreach (var consistency in new[] { ReadConsistency.Stale, ReadConsistency.Lease, ReadConsistency.Linearizable })
                Assert.Equal(expected, (await Client.ReadStateAsync(State, consistency, null, Cancelled)).Version);
        }
    }

    [Fact]
    public async Task A_replica_in_this_process_follows_the_writes_of_others()
    {
        await BurstAsync(Other);
        await WriteAsync(Client);
        await MoveAsync();
        var version = await WriteAsync(Other);

        Assert.Equal(version, (await Client.ReadStateAsync(State, ReadConsistency.Linearizable, null, Cancelled)).Version);
        Assert.Equal((IsHere, IsHere ? version : 0), (Client.TryReadReplica(State, out var record), record.Version));
    }

    /// <summary>After a burst, the versions are far ahead of the log indexes.</summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_watch_without_a_version_reports_exactly_the_changes_that_follow(bool ofOneState)
    {
        await BurstAsync(Client);
        await using var watch = Watch(ofOneState ? State : null, from: null);
        for (var round = 0; round < 2; round++)
        {
            var reported = TakeAsync(watch, 5);
            var written = new List<long>();
            while (written.Count < 5)
                written.Add(await WriteAsync(Client));
            Assert.Equal(written, await reported);
            if (round == 0)
                await MoveAsync();
        }
    }

    [Fact]
    public async Task A_watch_that_has_reported_nothing_keeps_its_start()
    {
        await WriteAsync(Client);
        await using var watch = Watch(State, from: null);
        var reported = TakeAsync(watch, 1);
        await Client.ProposeAsync(StorageCommand(expected: 0), Cancelled);
        await MoveAsync();

        Assert.Equal([await WriteAsync(Other)], await reported);
    }

    [Fact]
    public async Task A_version_from_another_process_starts_a_watch_and_names_an_earlier_state()
    {
        await MoveAsync();
        long[] versions = [await WriteAsync(Other), await WriteAsync(Other), await WriteAsync(Other)];
        await using var watch = Watch(State, new(versions[0]));

        Assert.Equal(versions[1..], await TakeAsync(watch, 2));
        Assert.Equal(versions[1], (await Client.ReadStateAtAsync(State, new(versions[1]), Cancelled)).Version);
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(async () => await Client.ReadStateAtAsync(State, new(long.MaxValue), Cancelled));
    }

    [Fact]
    public async Task A_record_of_a_provider_is_found_and_changed_only_at_its_version()
    {
        var command = StorageCommand(expected: 0);
        Assert.Null(await Client.FindAsync(command.Table, command.Key, Cancelled));
        var version = (await Other.ProposeAsync(command, Cancelled)).Version;
        await MoveAsync();

        Assert.Equal(version, (await Client.FindAsync(command.Table, command.Key, Cancelled))?.Version);
        using var first = await Client.ReadAsync(command.Table, [RecordRange.Prefix(command.Key)], Cancelled);
        using var again = await Client.ReadAgainAsync(command.Table, [RecordRange.Prefix(command.Key)], Cancelled);
        var refused = await Client.ProposeAsync(command, Cancelled);
        Assert.Equal((CommandStatus.VersionMismatch, version), (refused.Status, refused.Version));
        Assert.True((await Client.ProposeAsync(StorageCommand(version), Cancelled)).Version > version);
        Assert.All([first, again], snapshot => Assert.Equal(version, Assert.Single(snapshot.Scan(command.Key)).Value.Version));
    }

    [Fact]
    public async Task A_watch_of_a_journal_reports_the_appends_of_others()
    {
        var journal = new Journal(JournalTable.Header("contract", _grain), () => Other);
        var told = new System.Collections.Concurrent.ConcurrentQueue<long>();
        using var watch = Client.WatchJournal(journal.Key, told.Enqueue);
        var position = default(JournalPosition);
        for (var round = 0; round < 3; round++)
        {
            if (round > 0)
                await MoveAsync();
            position = (await journal.AppendAsync(position, Guid.NewGuid(), [new byte[] { 1 }], Cancelled))!.Value;
            await Wait.UntilAsync("the append is reported", () => Task.FromResult(told.Any(version => version >= position.Version)));
        }
    }

    [Fact]
    public async Task A_scan_returns_all_records_of_its_ranges_in_pages()
    {
        byte[][] keys = [.. "abc".Select(name => GrainStorageTable.Key("contract", _grain, $"{name}"))];
        var value = GrainRecord.Encode(new byte[RecordScan.PageBytes / 2]);
        var last = 0L;
        foreach (var key in keys)
            last = (await Other.ProposeAsync(new(GrainStorageTable.TableName, key, value), Cancelled)).Version;

        var scan = new RecordScan(GrainStorageTable.TableName, [new(keys[0], keys[2]), RecordRange.Key(keys[2])]);
        var pages = await Client.ScanAsync(scan, Cancelled).ToListAsync(Cancelled);

        Assert.Equal(keys, pages.Select(page => Assert.Single(page.Records).Key.ToArray()));
        Assert.All(pages, page => Assert.True(page.Counter >= last && page.Records[0].Value.Length == value.Length));
    }

    [Fact]
    public async Task Calls_that_run_while_the_replica_moves_are_answered()
    {
        var moving = MoveAsync();
        var last = 0L;
        do
        {
            try
            {
                var version = await WriteAsync(Client);
                Assert.True(version > last);
                last = version;
            }
            catch (ReplicationOutcomeUnknownException) when (!moving.IsCompleted)
            {
                // The leader has changed during the write.
            }

            Assert.True((await Client.ReadStateAsync(State, ReadConsistency.Linearizable, null, Cancelled)).Version >= last);
            await Task.WhenAny(moving, Task.Delay(20, Cancelled));
        }
        while (!moving.IsCompleted);
        await moving;
    }

    [Fact]
    public async Task Invalid_and_cancelled_calls_throw_the_documented_exceptions()
    {
        var command = StorageCommand(expected: 0);
        var cancelled = new CancellationToken(canceled: true);

        await Assert.ThrowsAsync<OperationRejectedException>(async () =>
            await Client.ProposeAsync(command with { Payload = new byte[] { 9 } }, Cancelled));
        await Assert.ThrowsAnyAsync<ArgumentException>(async () => await Client.ProposeAsync(command with { ExpectedVersion = -1 }, Cancelled));
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(async () => await Client.ReadStateAsync(State, (ReadConsistency)9, null, Cancelled));
        await Assert.ThrowsAnyAsync<OperationCanceledException>(async () => await Client.ProposeAsync(command, cancelled));
        await Assert.ThrowsAnyAsync<OperationCanceledException>(async () => await Client.WatchStates(State, new(0)).FirstAsync(cancelled));
        Assert.Null(await Client.FindAsync(command.Table, command.Key, Cancelled));
    }

    /// <summary>Moves the replica to the process of <see cref="Client"/>, or away from it. Does nothing if it cannot move.</summary>
    private protected virtual Task MoveAsync() => Task.CompletedTask;

    private static async Task<List<long>> TakeAsync(IAsyncEnumerator<RecordedChange> watch, int count)
    {
        var versions = new List<long>();
        while (versions.Count < count && await watch.MoveNextAsync().AsTask().WaitAsync(Patience, Cancelled))
            versions.Add(watch.Current.Version);
        return versions;
    }

    private IAsyncEnumerator<RecordedChange> Watch(byte[]? state, GroupVersion? from) =>
        Client.WatchStates(state, from).SelectMany(changes => changes).GetAsyncEnumerator(Cancelled);

    private Task<long[]> BurstAsync(IGroupClient client) => Task.WhenAll(Enumerable.Range(0, 30).Select(_ => WriteAsync(client)));

    private async Task<long> WriteAsync(IGroupClient client) =>
        (await client.ProposeAsync(StateCommandOf(client, StateCommandKind.Write), Cancelled)).Version;

    private Command StateCommandOf(IGroupClient client, StateCommandKind kind)
    {
        var payload = StateCommand.Begin(kind, OriginFormat.Encode(new(client.PeerId, null)));
        if (kind == StateCommandKind.Write)
            payload.Byte(FieldWriter.Format).Rest(SiloServices.Serializer.SerializeToArray(7));
        return new(IStatesTable.TableName, State, payload.ToArray());
    }

    private Command StorageCommand(long expected) =>
        new(GrainStorageTable.TableName, GrainStorageTable.Key("contract", _grain, "state"), GrainRecord.Encode([1]), expected);
}

/// <summary>The contract, on the replica of a silo.</summary>
public sealed class LocalGroupClientContractTests(GroupOfThree group) : GroupClientContract, IClassFixture<GroupOfThree>
{
    private protected override IGroupClient Client => ((IGroupFixture)group).Writer.Client;

    private protected override IGroupClient Other => ((IGroupFixture)group).Reader.Client;

    private protected override bool IsHere => true;
}

/// <summary>The contract, in a process without replicas.</summary>
public sealed class RemoteGroupClientContractTests(GroupFromOutside group) : GroupClientContract, IClassFixture<GroupFromOutside>
{
    private protected override IGroupClient Client => ((IGroupFixture)group).Writer.Client;

    private protected override IGroupClient Other => ((IGroupFixture)group).Reader.Client;

    private protected override bool IsHere => false;
}
