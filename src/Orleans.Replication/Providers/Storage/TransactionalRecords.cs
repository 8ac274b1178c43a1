using System.Collections.Concurrent;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Providers.Storage.Migrations;
using Orleans.Replication.ProviderSupport;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Storage;

/// <summary>What transactional states add to the reads and writes of one grain storage.</summary>
internal sealed class TransactionalRecords(StateRecords records)
{
    /// <summary>The states that the activations of this silo have loaded. A write may run outside the turn of its grain.</summary>
    private readonly ConcurrentDictionary<StateId, TransactionalCopy> _copies = new();

    /// <summary>Returns the copy of a state that its own grain loads. It is forgotten when that activation ends.</summary>
    public TransactionalCopy Open(StateId state, IGrainContext activation)
    {
        var fresh = new TransactionalCopy(() => records.FindAsync(state.Grain, state.Name, CancellationToken.None));
        var copy = TransactionGuard.GetOrAdd(activation, this, state.Name, fresh);

        // Orleans can still reload a state after the deactivation. The entry may belong to a successor by then.
        if (!activation.Deactivated.IsCompleted)
        {
            _copies[state] = copy;
            activation.Deactivated.ContinueWith(_ => _copies.TryRemove(new(state, copy)), TaskScheduler.Default).Ignore();
        }

        return copy;
    }

    /// <summary>Runs a write. It counts for a copy only if it expects the etag of that copy.</summary>
    /// <returns>The new etag.</returns>
    public Task<string?> WriteAsync<T>(StateId state, ReadOnlyMemory<byte> record, IGrainState<T> next) =>
        _copies.TryGetValue(state, out var copy) && copy.Version == VersionOf(next.ETag)
            ? copy.WriteAsync(() => StoreAsync(state, record, next), VersionOf)
            : StoreAsync(state, record, next);

    private static long? VersionOf(string? etag) =>
        etag is not null && VersionETag.TryParse(etag, out var version) ? version : null;

    /// <inheritdoc cref="TransactionalSizes"/>
    private async Task<string?> StoreAsync<T>(StateId state, ReadOnlyMemory<byte> record, IGrainState<T> next)
    {
        try
        {
            return await records.ChangeAsync("write", state, record, next.ETag).ConfigureAwait(false);
        }
        catch (ReplicationDiskFullException)
        {
            var stored = await records.FindAsync(state.Grain, state.Name, CancellationToken.None).ConfigureAwait(false) is { } found
                && GrainRecord.Decode(found.Value) is { Kind: GrainRecordKind.State, State: var bytes }
                ? await StateRecords.DeserializeAsync<T>(records.Name, records.Values, state, bytes, found.Version, CancellationToken.None)
                    .ConfigureAwait(false)
                : default;
            if (TransactionalSizes.Grows(records.Values, stored, next.State))
                throw;
            return await records.ChangeAsync("write", state, record, next.ETag, addsNoData: true).ConfigureAwait(false);
        }
    }
}
