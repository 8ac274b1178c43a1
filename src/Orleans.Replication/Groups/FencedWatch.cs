using System.Runtime.CompilerServices;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Model;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Groups;

/// <summary>Ends a watch of a replica when its data leaves the group. It reports none of the deletions that follow.</summary>
internal static class FencedWatch
{
    /// <summary>Returns the items of a watch, as long as the group has its records.</summary>
    /// <param name="watch">The watch.</param>
    /// <param name="fences">The fences of the replica.</param>
    /// <param name="table">The watched table.</param>
    /// <param name="key">The watched key; empty for the whole table.</param>
    /// <param name="cancellationToken">Ends the watch.</param>
    /// <exception cref="ReplicationConfigurationException">The data has left the group, or has not arrived yet.</exception>
    public static async IAsyncEnumerable<T> UntilFencedAsync<T>(
        this IAsyncEnumerable<T> watch, FenceTable fences, string table, byte[] key,
        [EnumeratorCancellation] CancellationToken cancellationToken = default)
    {
        // Never disposed, because the fences may still cancel it. It has no timer.
        var fenced = new CancellationTokenSource();
        CommandRefusal? reason = null;
        using var following = fences.Updated.Add(Check);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(fenced.Token, cancellationToken);
        Check();
        var items = watch.GetAsyncEnumerator(either.Token);
        await using (items.ConfigureAwait(false))
        {
            while (Volatile.Read(ref reason) is null && await MoveNextAsync().ConfigureAwait(false) && Volatile.Read(ref reason) is null)
                yield return items.Current;
        }

        if (reason is not null)
            throw new ReplicationConfigurationException($"{reason.Reason} The watch has ended.").WithCode(reason.Code);

        void Check()
        {
            if (fences.FindReason(table, key, mayBeStale: true) is { } found
                && Interlocked.CompareExchange(ref reason, found, null) is null)
                _ = fenced.CancelAsync();
        }

        async ValueTask<bool> MoveNextAsync()
        {
            try
            {
                return await items.MoveNextAsync().ConfigureAwait(false);
            }
            catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
            {
                return false;
            }
        }
    }
}
