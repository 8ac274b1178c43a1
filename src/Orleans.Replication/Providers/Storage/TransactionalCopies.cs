using System.Collections.Concurrent;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.ProviderSupport;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Storage;

/// <summary>
/// The transactional states that the activations of this silo have loaded from one grain storage. A write finds its
/// copy here, because it may run outside the turn of its grain.
/// </summary>
internal sealed class TransactionalCopies(IGrainContextAccessor contexts)
{
    private readonly ConcurrentDictionary<(GrainId, string), TransactionalCopy> _copies = new();

    /// <summary>Returns the copy of the running activation. It is forgotten when that activation ends.</summary>
    public TransactionalCopy GetOrAdd(string stateName, TransactionalCopy fresh)
    {
        var context = contexts.GrainContext;
        var key = (context.GrainId, stateName);
        var copy = TransactionGuard.GetOrAdd(context, this, stateName, fresh);

        // Orleans can still reload a state after the deactivation. The entry may belong to a successor by then.
        if (!context.Deactivated.IsCompleted)
        {
            _copies[key] = copy;
            context.Deactivated.ContinueWith(_ => _copies.TryRemove(new(key, copy)), TaskScheduler.Default).Ignore();
        }

        return copy;
    }

    /// <summary>Runs a write. It counts for a copy only if it expects the etag of that copy.</summary>
    public Task<string?> WriteAsync(GrainId grainId, string stateName, string? etag, Func<Task<string?>> write) =>
        _copies.TryGetValue((grainId, stateName), out var copy) && copy.Version == VersionOf(etag)
            ? copy.WriteAsync(write, VersionOf)
            : write();

    private static long? VersionOf(string? etag) =>
        etag is not null && VersionETag.TryParse(etag, out var version) ? version : null;
}
