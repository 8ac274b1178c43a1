using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Cluster.Backups.Schedule;

/// <summary>Reads the <see cref="BackupLedger"/> linearizably, and replaces it if nobody else has done so.</summary>
internal sealed class LedgerClient([FromKeyedServices(ReplicationGroups.Default)] IGroupClient client)
{
    public async Task<(BackupLedger Ledger, long Version)> ReadAsync(CancellationToken cancellationToken) =>
        await client.FindAsync(BackupLedgerTable.TableName, BackupLedgerTable.Key, cancellationToken)
            .ConfigureAwait(false) is { } record
            ? (BackupLedgerTable.Decode(record.Value), record.Version)
            : (new(), 0);

    public async Task<bool> TryWriteAsync(BackupLedger ledger, long version, CancellationToken cancellationToken)
    {
        var command = new Command(
            BackupLedgerTable.TableName, BackupLedgerTable.Key, BackupLedgerTable.Encode(ledger), version);
        return (await client.ProposeAsync(command, cancellationToken).ConfigureAwait(false)).Status == CommandStatus.Ok;
    }
}
