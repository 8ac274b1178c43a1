using Orleans.Replication.Providers.Storage;
using Orleans.Replication.Raft;
using Orleans.Replication.Tests.Groups.Tables;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Providers.Storage;

public sealed class GrainStorageTableTests
{
    private static readonly byte[] Key = GrainStorageTable.Key("p", GrainId.Create("t", "k"), "s");
    private readonly TableModel _model = new(new GrainStorageTable());

    [Fact]
    public void A_written_state_is_read_back()
    {
        Run(GrainRecord.Encode("state"u8), 0);
        Assert.Equal("state"u8, Read()!.Value.Span);
    }

    [Fact]
    public void An_empty_state_is_different_from_no_state()
    {
        Run(GrainRecord.Encode([]), 0);
        Assert.Equal(0, Read()!.Value.Length);
    }

    [Fact]
    public void A_tombstone_keeps_the_record_without_a_state()
    {
        var written = Run(GrainRecord.Encode("state"u8), 0);
        var cleared = Run(GrainRecord.Tombstone, written.Version);
        Assert.Equal(CommandStatus.Ok, cleared.Status);
        Assert.True(cleared.Version > written.Version);
        Assert.Null(Read());
        Assert.Equal(CommandStatus.VersionMismatch, Run(GrainRecord.Encode("late"u8), 0).Status);
    }

    [Fact]
    public void A_deletion_leaves_no_record()
    {
        var written = Run(GrainRecord.Encode("state"u8), 0);
        Assert.Equal(0, Run(GrainRecord.Deletion, written.Version).Version);
        Assert.Empty(_model.Dump());
    }

    [Fact]
    public void A_deletion_of_a_missing_record_changes_nothing()
    {
        Assert.Equal(new CommandResult(CommandStatus.Ok, 0, default), Run(GrainRecord.Deletion, 0));
        Assert.Empty(_model.Dump());
    }

    private CommandResult Run(ReadOnlyMemory<byte> payload, long? expectedVersion) =>
        _model.Run(new Command(GrainStorageTable.TableName, Key, payload, expectedVersion));

    private ReadOnlyMemory<byte>? Read()
    {
        Assert.True(_model.TryGet(Key, out var record));
        return GrainRecord.Decode(record.Value) is { Kind: GrainRecordKind.State, State: var state } ? state : (ReadOnlyMemory<byte>?)null;
    }
}
