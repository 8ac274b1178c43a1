using System.Net;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Access;
using Orleans.Replication.Groups.Messages;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Providers.Journals;
using Orleans.Replication.Providers.Reminders;
using Orleans.Replication.Providers.Storage;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Wire;
using Orleans.Replication.Tests.Providers.Storage;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;
using Orleans.Storage;

namespace Orleans.Replication.Tests.Groups.Access;

/// <summary>A group as the providers of a silo without a replica use it: real doors of a real group, and peers that fail in one way each.</summary>
[Trait("Takes", "medium")]
public sealed class RemoteGroupClientTests
{
    private static readonly GrainId Grain = GrainId.Create("account", "1");

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    public async Task Rows_in_several_responses_arrive_in_order_and_from_one_snapshot()
    {
        await using var group = await TestGroup.StartAsync(1);
        var member = group.Members[0];
        await using var use = await RemoteUse.BeginAsync(member, timeout: null, member);
        var keys = Enumerable.Range(0, 60).Select(i => GrainStorageTable.Key("p", GrainId.Create("a", $"{i:000}"), "s")).ToArray();
        foreach (var key in keys)
            await use.Group.ProposeAsync(new Command(GrainStorageTable.TableName, key, GrainRecord.Encode(new byte[100_000])), Cancelled);

        var prefix = GrainStorageTable.Key("p", GrainId.Create("a", "000"), "s").AsMemory(0, 4);
        using var all = await use.Group.ReadAsync(GrainStorageTable.TableName, [RecordRange.Prefix(prefix)], Cancelled);
        Assert.Equal(keys.Select(Convert.ToHexString), all.Scan(prefix).Select(row => Convert.ToHexString(row.Key.Span)));
        Assert.All(all.Scan(prefix), row => Assert.Equal(100_002, row.Value.Value.Length));

        // Ranges that overlap give each row once; one with a limit the first ones.
        RecordRange[] ranges = [new(keys[10], keys[20]), new(keys[15], keys[25]), RecordRange.Key(keys[40]), new(keys[50], null, MaxRecords: 2)];
        using var some = await use.Group.ReadAsync(GrainStorageTable.TableName, ranges, Cancelled);
        Assert.Equal(10, some.ScanRange(keys[10], keys[20]).Count());
        Assert.Equal(10, some.ScanRange(keys[15], keys[25]).Count());
        Assert.Equal(2, some.ScanRange(keys[50], null).Count());
        Assert.True(some.TryGet(keys[40], out _));
    }

    [Fact]
    public async Task Only_the_requested_ranges_can_be_read()
    {
        await using var group = await TestGroup.StartAsync(1);
        var member = group.Members[0];
        await using var use = await RemoteUse.BeginAsync(member, timeout: null, member);
        using var read = await use.Group.ReadAsync(GrainStorageTable.TableName, [RecordRange.Key(new byte[] { 5 }), new(new byte[] { 7 }, new byte[] { 9 })], Cancelled);
        Assert.False(read.TryGet([5], out _));
        Assert.False(read.TryGet([8, 255], out _));
        Assert.Empty(read.Scan(new byte[] { 7 }));
        Assert.Throws<InvalidOperationException>(() => read.TryGet([5, 0], out _));
        Assert.Throws<InvalidOperationException>(() => read.TryGet([9], out _));
        Assert.Throws<InvalidOperationException>(() => read.Scan(default));
        Assert.Throws<InvalidOperationException>(() => read.ScanRange(new byte[] { 7 }, null));
    }

    [Fact]
    public async Task A_grain_state_of_16_MB_is_written_and_read()
    {
        await using var group = await TestGroup.StartAsync(1, new() { MaxCommandBytes = 32 << 20 });
        var member = group.Members[0];
        await using var use = await RemoteUse.BeginAsync(member, timeout: null, member);
        var large = new Deposit(new string('x', 16 << 20), 1);
        await member.Storage(TestGroup.Tombstones).WriteStateAsync("s", Grain, new GrainState<Deposit>(large));
        var read = new GrainState<Deposit>();
        await member.Storage(TestGroup.Tombstones).ReadStateAsync("s", Grain, read);
        Assert.Equal(large, read.State);
    }

    [Fact]
    public async Task Grain_storage_reports_an_unknown_outcome_when_the_answer_to_a_write_is_lost()
    {
        await using var fake = await FakeMember.LosingAsync();
        await using var client = GroupDoor.Connect(TimeSpan.FromSeconds(10), fake.Address);
        await using var remote = GroupDoor.Group(client);
        await Assert.ThrowsAsync<ReplicationOutcomeUnknownException>(async () => await remote.ProposeAsync(new Command(ReminderStateTable.TableName, new byte[] { 1 }, ReminderRecord.Remove), Cancelled));
        Assert.Equal(1, fake.Taken);

        await using var group = new TestGroup(1);
        group.Members[0].Access = () => remote;
        var error = await Assert.ThrowsAsync<RaftGrainStorageException>(() => group.Members[0].Storage(TestGroup.Tombstones).WriteStateAsync("s", Grain, new GrainState<Deposit>(new("Ada", 1))));
        Assert.True(error.OutcomeUnknown);
    }

    [Fact]
    public async Task Reading_rows_continues_on_another_silo_when_the_first_one_is_lost()
    {
        await using var group = await TestGroup.StartAsync(1);
        var member = group.Members[0];
        await member.CreateReminderTable("s").UpsertRow(new() { GrainId = Grain, ReminderName = "r", Period = TimeSpan.FromMinutes(1) });
        await using var fake = await FakeMember.StartAsync(async (_, stream, cancellationToken) =>
        {
            await stream.Output.WriteAsync(
                RpcStream.Frame(new AccessResponse { Scan = new ScanReply { Rows = { new Row { Version = 1 } } } }), cancellationToken);
            await Task.Delay(50, cancellationToken);
            stream.Reset();
        });
        await using var door = await GroupDoor.OpenAsync(member);

        // Which of the two is asked first is a matter of chance.
        for (var i = 0; i < 50 && fake.Taken == 0; i++)
        {
            await using var client = GroupDoor.Connect(timeout: null, fake.Address, door.Address);
            await using var remote = GroupDoor.Group(client);
            member.Access = () => remote;
            Assert.Single((await member.CreateReminderTable("s").ReadRows(0, 0)).Reminders);
        }

        Assert.True(fake.Taken > 0);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public async Task A_watch_of_a_journal_continues_on_another_silo_and_reports_possibly_missed_changes(int lost)
    {
        await using var group = await TestGroup.StartAsync(3);
        var members = group.Members;
        await using var first = await GroupDoor.OpenAsync(members[0]);
        await using var second = await GroupDoor.OpenAsync(members[1]);
        await using var client = GroupDoor.Connect(timeout: null, first.Address, second.Address);
        await using var remote = GroupDoor.Group(client);
        var told = 0L;
        var journal = members[2].CreateJournal(Grain);
        using var watch = remote.WatchJournal(journal.Key, index => Interlocked.Exchange(ref told, Math.Max(index, Volatile.Read(ref told))));
        var position = await AppendAsync(default);
        await UntilToldAsync();

        // It may be the one that tells, or not: which of the two was asked is a matter of chance.
        await (lost == 0 ? first : second).DisposeAsync();
        for (var i = 0; i < 3; i++)
            position = await AppendAsync(position);
        await UntilToldAsync();

        async Task<JournalPosition> AppendAsync(JournalPosition at) => (await journal.AppendAsync(at, Guid.NewGuid(), [new byte[] { 1 }], Cancelled))!.Value;

        Task UntilToldAsync() => Wait.UntilAsync("the last change is told", () => Task.FromResult(Volatile.Read(ref told) >= position.Version));
    }

    [Fact]
    public async Task A_watch_of_a_journal_that_fails_unexpectedly_is_reported_and_starts_again()
    {
        await using var group = await TestGroup.StartAsync(1);
        await using var door = await GroupDoor.OpenAsync(group.Members[0]);
        await using var client = GroupDoor.Connect(timeout: null, door.Address);
        var loops = new LifecycleLoops(NullLoggerFactory.Instance, TimeProvider.System);
        await using var remote = GroupDoor.Group(client, loops: loops);
        var journal = group.Members[0].CreateJournal(Grain);
        await journal.AppendAsync(default, Guid.NewGuid(), [new byte[] { 1 }], Cancelled);
        var calls = 0;

        using var watch = remote.WatchJournal(journal.Key, _ =>
        {
            if (Interlocked.Increment(ref calls) == 1)
                throw new InvalidOperationException("A fault in the code.");
        });

        await Wait.UntilAsync("the watch has started again", () => Task.FromResult(Volatile.Read(ref calls) > 1));
        Assert.Contains("A fault in the code.", loops.Problem, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_watch_of_a_journal_that_starts_while_a_change_is_applied_reports_the_change()
    {
        await using var group = await TestGroup.StartAsync(1);
        var member = group.Members[0];
        await using var use = await RemoteUse.BeginAsync(member, timeout: null, member);
        var journal = member.CreateJournal(Grain);
        var first = (await journal.AppendAsync(default, Guid.NewGuid(), [new byte[] { 1 }], Cancelled))!.Value;

        // The replica waits in the middle of the change until the watch has started.
        var told = 0L;
        var watch = new TaskCompletionSource<IDisposable>();
        using var during = new LocalGroupClient(member.Group).WatchJournal(journal.Key, _ =>
        {
            if (watch.TrySetResult(use.Group.WatchJournal(journal.Key, index => Volatile.Write(ref told, index))))
                SpinWait.SpinUntil(() => Volatile.Read(ref told) > 0, TimeSpan.FromSeconds(30));
        });
        var second = (await journal.AppendAsync(first, Guid.NewGuid(), [new byte[] { 1 }], Cancelled))!.Value;
        await Wait.UntilAsync("the change is told", () => Task.FromResult(Volatile.Read(ref told) >= second.Version));
        (await watch.Task).Dispose();
    }

    [Fact]
    public async Task A_watch_of_a_journal_continues_on_another_silo_when_one_accepts_watches_and_loses_them()
    {
        await using var group = await TestGroup.StartAsync(1);
        var member = group.Members[0];
        var journal = member.CreateJournal(Grain);
        var position = (await journal.AppendAsync(default, Guid.NewGuid(), [new byte[] { 1 }], Cancelled))!.Value;
        await using var fake = await FakeMember.StartAsync(async (_, stream, cancellationToken) =>
        {
            await stream.Output.WriteAsync(RpcStream.Frame(new AccessResponse { TableChanges = new TableChanges() }), cancellationToken);
            await Task.Delay(50, cancellationToken);
            stream.Reset();
        });
        await using var door = await GroupDoor.OpenAsync(member);

        // Which of the two is asked first is a matter of chance.
        for (var i = 0; i < 50 && fake.Taken == 0; i++)
        {
            await using var client = GroupDoor.Connect(timeout: null, fake.Address, door.Address);
            await using var remote = GroupDoor.Group(client);
            var told = 0L;
            using var watch = remote.WatchJournal(journal.Key, index => Volatile.Write(ref told, index));
            await Wait.UntilAsync("the last change is told", () => Task.FromResult(Volatile.Read(ref told) >= position.Version));
        }

        Assert.True(fake.Taken > 0);
    }

    [Fact]
    public async Task The_membership_table_waits_for_a_silo_except_while_this_silo_stops()
    {
        await using var group = await TestGroup.StartAsync(1);
        var member = group.Members[0];
        await using var closed = await GroupDoor.OpenAsync(member);
        var address = closed.Address;
        await closed.DisposeAsync();

        // Nobody is there: initializing goes on waiting.
        var limit = new ShutdownLimit(Options.Create(new RaftReplicationOptions { ShutdownTimeout = TimeSpan.FromMilliseconds(200) }), TimeProvider.System);
        await using var client = GroupDoor.Connect(TimeSpan.FromMilliseconds(300), address);
        await using var remote = GroupDoor.Group(client);
        member.Access = () => remote;
        var self = SiloAddress.New(IPAddress.Loopback, 1, 1);
        var table = member.CreateMembershipTable("c", limit, self);
        using (var cancellation = new CancellationTokenSource(TimeSpan.FromSeconds(1)))
            await Assert.ThrowsAnyAsync<OperationCanceledException>(() => table.InitializeMembershipTableAsync(true, cancellation.Token));

        // A silo that stops waits once, and no more.
        var lifecycle = new SiloLifecycleSubject(NullLogger<SiloLifecycleSubject>.Instance);
        limit.Participate(lifecycle);
        await lifecycle.OnStart();
        await lifecycle.OnStop();
        await Xunit.Record.ExceptionAsync(() => table.ReadAllAsync(Cancelled));
        Assert.True(table.ReadAllAsync(Cancelled).IsFaulted);
    }

    [Fact]
    public async Task Invalid_scans_and_watches_are_refused()
    {
        await using var group = await TestGroup.StartAsync(1);
        var member = group.Members[0];
        await using var use = await RemoteUse.BeginAsync(member, timeout: null, member);
        await Assert.ThrowsAsync<ArgumentException>(async () =>
            await use.Group.ReadAsync(GrainStorageTable.TableName, [.. Enumerable.Repeat(RecordRange.Key(new byte[] { 1 }), AccessProtocol.MaxRanges + 1)], Cancelled));
        var watch = new AccessRequest { WatchTable = new WatchTableRequest { Table = GrainStorageTable.TableName } };
        await Assert.ThrowsAsync<ArgumentException>(async () => await use.Client.BeginWatchAsync("default", watch, Cancelled));
        await Assert.ThrowsAsync<ReplicationConfigurationException>(async () => await use.Group.ReadAsync("nothing", [], Cancelled));
    }
}
