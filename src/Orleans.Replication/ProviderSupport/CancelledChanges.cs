using System.Collections.Concurrent;

namespace Orleans.Replication.ProviderSupport;

/// <summary>
/// The changes that are still under way after their callers have cancelled. A cancelled caller returns at once, but a
/// change that was sent cannot be withdrawn. So the next access to the same entry waits for its outcome, and never works
/// with an etag that the change is about to replace. Thread-safe.
/// </summary>
/// <typeparam name="TKey">Identifies an entry. A key is removed when its changes have ended.</typeparam>
internal sealed class CancelledChanges<TKey>
    where TKey : notnull
{
    private readonly ConcurrentDictionary<TKey, Task> _running = new();

    /// <summary>Waits for a change, and keeps track of it if the caller cancels first.</summary>
    /// <param name="change">Must ignore the caller's token once it has been sent.</param>
    public Task WaitAsync(TKey key, Task change, CancellationToken cancellationToken) =>
        cancellationToken.CanBeCanceled ? WaitOrKeepAsync(key, change, cancellationToken) : change;

    /// <summary>Keeps track of a change until it has ended.</summary>
    public void Keep(TKey key, Task change)
    {
        var ended = EndOfAsync(change);
        var all = _running.AddOrUpdate(key, ended, (_, earlier) => Task.WhenAll(earlier, ended));
        all.ContinueWith(_ => _running.TryRemove(new(key, all)), TaskScheduler.Default).Ignore();
    }

    /// <summary>Waits until the cancelled changes of an entry have ended. Their errors have no receiver, and are dropped.</summary>
    public Task SettleAsync(TKey key, CancellationToken cancellationToken) =>
        _running.TryGetValue(key, out var running) ? running.WaitAsync(cancellationToken) : Task.CompletedTask;

    private static async Task EndOfAsync(Task change) => await change.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

    private async Task WaitOrKeepAsync(TKey key, Task change, CancellationToken cancellationToken)
    {
        try
        {
            await change.WaitAsync(cancellationToken).ConfigureAwait(false);
        }
        catch (OperationCanceledException)
        {
            Keep(key, change);
            throw;
        }
    }
}
