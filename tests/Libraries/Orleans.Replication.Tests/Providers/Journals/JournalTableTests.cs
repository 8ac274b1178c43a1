using CsCheck;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Providers.Journals;
using Orleans.Replication.Raft;
using Orleans.Replication.Tests.Groups.Tables;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Providers.Journals;

/// <summary>What a replica does with the commands of journals.</summary>
public sealed class JournalTableTests
{
    private static readonly byte[] Key = JournalTable.Header("p", GrainId.Create("t", "k"));

    [Fact]
    public void All_watchers_are_notified_when_a_replica_has_received_a_snapshot()
    {
        var table = new JournalTable(new());
        var (told, collected) = (0L, new ChangedJournals());
        using var watch = table.Feed.Subscribe([1], index => told = index);
        using var all = table.Feed.Collect(collected);
        table.Applied(5);
        Assert.Equal(0, told);
        table.Reset();
        table.Applied(7);
        Assert.Equal((7, 7), (told, collected.Take().Any));
        table.Applied(8);
        Assert.Equal((7, 0), (told, collected.Take().Any));
        Assert.Equal(8, table.LastCommand);
    }

    [Fact]
    public void When_too_many_changes_are_pending_all_journals_are_reported_as_possibly_changed()
    {
        var changed = new ChangedJournals();
        changed.Add([1], 1);
        changed.Add([2], 2);
        changed.Add([1], 3);
        var (journals, any) = changed.Take();
        Assert.Equal([("01", 3L), ("02", 2L)], journals.Select(change => (Convert.ToHexString(change.Key), change.Value)).Order());
        Assert.Equal(0, any);
        for (var i = 1; i <= 100; i++)
            changed.Add([(byte)i, .. new byte[8000]], i);
        (journals, any) = changed.Take();
        Assert.InRange(any, 1, 99);
        Assert.Equal(Enumerable.Range((int)any + 1, 100 - (int)any).Select(i => (long)i), journals.Values.Order());
        Assert.Empty(changed.Take().Journals);
    }

    [Fact]
    public void An_append_writes_only_its_events_and_the_header()
    {
        var model = new TableModel(new JournalTable(new()));
        for (var i = 0; i < 5; i++)
        {
            var before = model.Dump().ToList();
            var result = Run(model, new JournalCommand(Guid.NewGuid(), [new byte[] { 1 }, new byte[] { 2 }]).Encode());
            Assert.Equal(3, model.Dump().Except(before).Count(record => record.Version == result.Version));
            Assert.Equal(2 * (i + 1), JournalHeader.Decode(Header(model)!.Value.Value).Count);
        }
    }

    [Fact]
    public void Events_with_random_bytes_are_read_back() => Gen.Byte.Array[0, 5].Array[1, 5].Array[1, 4].Sample(appends =>
    {
        var model = new TableModel(new JournalTable(new()));
        foreach (var events in appends)
            Assert.Equal(CommandStatus.Ok, Run(model, new JournalCommand(Guid.NewGuid(), [.. events.Select(bytes => (ReadOnlyMemory<byte>)bytes)]).Encode()).Status);
        var stored = model.ScanRange(JournalTable.Event(Key, 0), null).Select(record => Convert.ToHexString(JournalEvent.Decode(record.Value.Value).Bytes.Span));
        Assert.Equal(appends.SelectMany(events => events).Select(Convert.ToHexString), stored);
    });

    [Fact]
    public void Nothing_is_appended_while_a_journal_is_being_cleared()
    {
        var model = new TableModel(new JournalTable(new()));
        Run(model, new JournalCommand(Guid.NewGuid(), [.. Enumerable.Repeat((ReadOnlyMemory<byte>)new byte[] { 1 }, JournalTable.ClearedAtOnce + 1)]).Encode());
        Run(model, JournalCommand.Clear);
        var refused = Run(model, new JournalCommand(Guid.NewGuid(), [new byte[] { 1 }]).Encode());
        Assert.Equal(CommandStatus.Rejected, refused.Status);
        Run(model, JournalCommand.Clear);
        Assert.Empty(model.Dump());
    }

    [Fact]
    public void A_full_journal_refuses_further_events()
    {
        var model = new TableModel(new JournalTable(new()));
        model.Put(Key, new JournalHeader(1, int.MaxValue - 1, false).Encode());
        Assert.Throws<InvalidOperationException>(() => Run(model, new JournalCommand(Guid.NewGuid(), [new byte[] { 1 }, new byte[] { 2 }]).Encode()));
        Assert.Equal(CommandStatus.Ok, Run(model, new JournalCommand(Guid.NewGuid(), [new byte[] { 1 }]).Encode()).Status);
    }

    private static CommandResult Run(TableModel model, ReadOnlyMemory<byte> command) => model.Run(new Command(JournalTable.TableName, Key, command));

    private static StateRecord? Header(TableModel model) => model.TryGet(Key, out var record) ? record : null;
}
