namespace Orleans.Replication.Raft.Runtime;

/// <summary>
/// The threads of a process that wait for short disk reads, so that the thread pool does not. They start when they are needed,
/// and end when they are idle. The callers limit the number of waiting reads.
/// </summary>
internal sealed class ReaderThreads
{
    public const int MaxThreads = 32;

    private static readonly TimeSpan MaxIdleTime = TimeSpan.FromSeconds(20);

    /// <summary>Also the lock for the counters.</summary>
    private readonly Queue<(Action Read, TaskCompletionSource Done)> _waiting = [];
    private int _threads;
    private int _idle;

    /// <summary>Runs a read. Continuations run on its thread, which saves a thread switch. They must not block.</summary>
    public Task RunAsync(Action read)
    {
        var done = new TaskCompletionSource();
        lock (_waiting)
        {
            if (_waiting.Count >= _idle && _threads < MaxThreads)
            {
                new Thread(Run) { IsBackground = true, Name = "Raft state reader" }.UnsafeStart();
                _threads++;
            }

            _waiting.Enqueue((read, done));
            Monitor.Pulse(_waiting);
        }

        return done.Task;
    }

    private void Run()
    {
        while (Take() is var (read, done))
        {
            try
            {
                read();
                done.SetResult();
            }
            catch (Exception e)
            {
                done.TrySetException(e);
            }
        }
    }

    /// <returns>Null if the thread must end.</returns>
    private (Action Read, TaskCompletionSource Done)? Take()
    {
        lock (_waiting)
        {
            _idle++;
            for (var isWoken = true; isWoken && _waiting.Count == 0;)
                isWoken = Monitor.Wait(_waiting, MaxIdleTime);
            _idle--;
            if (_waiting.TryDequeue(out var next))
                return next;
            _threads--;
            return null;
        }
    }
}
