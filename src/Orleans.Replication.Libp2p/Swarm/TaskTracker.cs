namespace Orleans.Replication.Libp2p.Swarm;

/// <summary>
/// Tracks background tasks until they end. Reports their exceptions, and <see cref="DrainAsync"/> waits for all of them.
/// </summary>
/// <param name="onFailure">Called when a task fails, except by cancellation. Tasks must handle the exceptions that they expect.</param>
internal sealed class TaskTracker(Action<Exception> onFailure)
{
    private readonly HashSet<Task> _running = [];
    private readonly Lock _lock = new();

    internal int Count
    {
        get
        {
            lock (_lock)
                return _running.Count;
        }
    }

    /// <summary>Starts a task. It runs on this thread until its first wait.</summary>
    internal Task Run(Func<Task> start)
    {
        var task = ObserveAsync(start);
        lock (_lock)
        {
            if (!task.IsCompleted)
                _running.Add(task);
        }

        if (!task.IsCompleted)
            task.ContinueWith(Remove, CancellationToken.None, TaskContinuationOptions.ExecuteSynchronously, TaskScheduler.Default);
        else
            Remove(task);
        return task;
    }

    /// <summary>Waits until no task is running, including tasks that are started in the meantime.</summary>
    internal async Task DrainAsync()
    {
        while (true)
        {
            Task[] running;
            lock (_lock)
                running = [.. _running];
            if (running.Length == 0)
                return;
            await Task.WhenAll(running).ConfigureAwait(false);
            foreach (var task in running)
                Remove(task); // The continuation that removes the task may not have run yet.
        }
    }

    private void Remove(Task task)
    {
        lock (_lock)
            _running.Remove(task);
    }

    private async Task ObserveAsync(Func<Task> start)
    {
        try
        {
            await start().ConfigureAwait(false);
        }
        catch (OperationCanceledException)
        {
            // A cancelled task is not a failure.
        }
#pragma warning disable CA1031 // Unexpected exceptions are reported here and must not end the process.
        catch (Exception error)
#pragma warning restore CA1031
        {
            onFailure(error);
        }
    }
}
