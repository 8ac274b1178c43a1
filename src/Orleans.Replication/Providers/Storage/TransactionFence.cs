using Orleans.Replication.Groups;
using Orleans.Replication.ProviderSupport;
using Orleans.Replication.Raft;
using Orleans.Transactions;

namespace Orleans.Replication.Providers.Storage;

/// <summary>
/// Orleans can keep a transactional state in grain storage. It aborts a transaction whose commit it does not find when
/// it loads the state. So that load gives the record a new version, which refuses every write that is still under way.
/// </summary>
internal static class TransactionFence
{
    /// <summary>True for the type that Orleans stores for a transactional state.</summary>
    public static bool Guards(Type type) =>
        type.IsGenericType && type.GetGenericTypeDefinition() == typeof(TransactionalStateRecord<>);

    /// <summary>Writes a record again, or a tombstone if there is none. Returns the record with its new version.</summary>
    /// <exception cref="ReplicationException">An earlier write may still take effect.</exception>
    public static async Task<StateRecord> RewriteAsync(
        IGroupClient group, byte[] key, StateRecord? record, TransactionalCopy copy, CancellationToken cancellationToken)
    {
        for (var attempt = 0; attempt < LoadFence.MaxAttempts; attempt++)
        {
            var value = record?.Value ?? GrainRecord.Tombstone;
            var command = new Command(GrainStorageTable.TableName, key, value, record?.Version ?? 0) { AddsNoData = true };
            var fencing = copy.WriteAsync(() => LoadFence.TryWriteAsync(group, command, cancellationToken), next => next);
            if (await fencing.ConfigureAwait(false) is { } version)
                return new(value, version);
            record = await group.FindAsync(GrainStorageTable.TableName, key, cancellationToken).ConfigureAwait(false);
        }

        throw new ReplicationUnavailableException("Another activation keeps changing the state. Retry later.");
    }
}
