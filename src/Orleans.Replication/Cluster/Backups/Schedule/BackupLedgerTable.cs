using Google.Protobuf;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Cluster.Backups.Schedule;

/// <summary>
/// The <see cref="BackupLedger"/>, in the group <c>default</c>. The command is the new record, with the expected version of the old
/// one. It is not restored, so a restored copy of a cluster never deletes the backups of the original.
/// </summary>
internal sealed class BackupLedgerTable() : ProviderTable<BackupLedger>(TableName)
{
    public const string TableName = "backup-schedule";

    public static byte[] Key { get; } = FieldWriter.Key().Text("ledger").ToKey();

    /// <inheritdoc/>
    public override bool DescribesCluster => true;

    public static byte[] Encode(BackupLedger ledger) => FieldWriter.Record().Rest(ledger.ToByteArray()).ToArray();

    public static BackupLedger Decode(ReadOnlyMemory<byte> record) => BackupLedger.Parser.ParseFrom(FieldReader.Record(record).Rest().Span);

    /// <inheritdoc/>
    public override string Describe(in Command command) => "scheduled backups";

    /// <inheritdoc/>
    protected override BackupLedger Decode(ref FieldReader payload) => BackupLedger.Parser.ParseFrom(payload.Rest().Span);

    /// <inheritdoc/>
    protected override bool Validate(in BackupLedger command, FieldReader key) => key.Text() == "ledger" && key.IsEnd;

    /// <inheritdoc/>
    protected override bool RunsOnFullDisk(in BackupLedger command) => true;

    /// <inheritdoc/>
    protected override CommandOutcome Apply(in BackupLedger command, in CommandContext context, IStateTransaction state)
    {
        state.Put(context.Key, Encode(command));
        return CommandOutcome.Ok();
    }
}
