namespace Orleans.Replication.Libp2p.Swarm;

/// <summary>
/// Runs at most one look-up for each name, and lets all callers wait for it. A look-up continues when its callers stop waiting:
/// the system's resolver cannot be cancelled, so new look-ups would pile up behind a slow name server.
/// </summary>
/// <param name="lookUp">Looks a name up. It must have a time limit of its own.</param>
internal sealed class SharedLookups<TName, TResult>(Func<TName, Task<TResult>> lookUp) where TName : notnull
{
    private readonly Lock _lock = new();
    private readonly Dictionary<TName, Task<TResult>> _running = [];

    /// <summary>Returns the running look-up of a name, or starts one.</summary>
    internal Task<TResult> JoinAsync(TName name)
    {
        lock (_lock)
        {
            if (_running.TryGetValue(name, out var running))
                return running;
            _running.Add(name, running = Task.Run(() => RunAsync(name)));

            // Observe a failure, because there may be no caller left.
            _ = running.ContinueWith(
                static ended => ended.Exception, CancellationToken.None, TaskContinuationOptions.OnlyOnFaulted, TaskScheduler.Default);
            return running;
        }
    }

    private async Task<TResult> RunAsync(TName name)
    {
        try
        {
            return await lookUp(name).ConfigureAwait(false);
        }
        finally
        {
            lock (_lock)
                _running.Remove(name);
        }
    }
}
