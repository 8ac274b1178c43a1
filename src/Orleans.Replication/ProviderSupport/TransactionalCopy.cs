using Orleans.Replication.Raft;

namespace Orleans.Replication.ProviderSupport;

/// <summary>Knows which version of a transactional state one activation has in memory.</summary>
/// <param name="find">Reads the record whose version is the etag, linearizably.</param>
internal sealed class TransactionalCopy(Func<ValueTask<StateRecord?>> find)
{
    private volatile Task<bool> _lastWrite = Task.FromResult(false);
    private long _version;

    public long Version => Volatile.Read(ref _version);

    /// <summary>The write that began last. Its result is true if it has succeeded.</summary>
    public Task<bool> LastWrite => _lastWrite;

    /// <summary>Runs a write of the activation. The fence of a load is one too.</summary>
    /// <param name="versionOf">Returns the new version, or null if the write was refused.</param>
    public async Task<T> WriteAsync<T>(Func<Task<T>> write, Func<T, long?> versionOf)
    {
        var ended = new TaskCompletionSource<bool>(TaskCreationOptions.RunContinuationsAsynchronously);
        _lastWrite = ended.Task;
        long? version = null;
        try
        {
            var result = await write().ConfigureAwait(false);
            version = versionOf(result);
            return result;
        }
        finally
        {
            if (version is { } written)
                Volatile.Write(ref _version, written);
            ended.SetResult(version is not null);
        }
    }

    /// <summary>Returns true if the activation has all that was stored before a message arrived.</summary>
    /// <param name="before">The value of <see cref="LastWrite"/> at the arrival.</param>
    public async Task<bool> IsCurrentAsync(Task<bool> before)
    {
        // A later write has checked the etag. That is the usual case, and needs no read.
        if (LastWrite is var later && later != before && await later.ConfigureAwait(false))
            return true;
        var stored = await find().ConfigureAwait(false);

        // The read may have seen a write whose answer is still on its way.
        await LastWrite.ConfigureAwait(false);
        return Version >= (stored?.Version ?? 0);
    }
}
