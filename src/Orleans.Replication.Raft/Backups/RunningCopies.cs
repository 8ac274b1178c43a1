using Orleans.Replication.Raft.Runtime;

namespace Orleans.Replication.Raft.Backups;

/// <summary>
/// The threads that copy a replica's state for backups. A copy cannot be cancelled, and keeps the database open. So a
/// backup may give up on it, but the replica waits for it before it releases its folder.
/// </summary>
internal sealed class RunningCopies
{
    private readonly Lock _gate = new();
    private readonly List<Task> _running = [];

    public Task<T> RunAsync<T>(Func<T> copy)
    {
        lock (_gate)
        {
            var copying = Platform.Current.RunBlockingAsync(copy);
            _running.RemoveAll(earlier => earlier.IsCompleted);
            _running.Add(ObserveAsync(copying));
            return copying;
        }
    }

    /// <summary>Waits for the copies that have begun. Never throws.</summary>
    public Task WaitAsync()
    {
        lock (_gate)
            return Task.WhenAll(_running);
    }

    private static async Task ObserveAsync(Task copying) =>
        await copying.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
}
