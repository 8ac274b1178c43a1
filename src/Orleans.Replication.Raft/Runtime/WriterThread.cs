namespace Orleans.Replication.Raft.Runtime;

/// <summary>Writes waiting data in batches. Only one thread calls it.</summary>
internal interface IBatchWriter
{
    /// <summary>Makes all waiting data the current batch.</summary>
    /// <returns>The size of the batch in bytes; 0 if nothing waits, or if no more writes are accepted.</returns>
    long TakeBatch();

    /// <summary>Writes and flushes the current batch.</summary>
    /// <returns>False if that has failed.</returns>
    bool WriteBatch();
}

/// <summary>The thread of an <see cref="IBatchWriter"/>. Disposing it writes what still waits.</summary>
internal interface IWriterThread : IDisposable
{
    /// <summary>Call this when data waits. Does not block.</summary>
    void Wake();
}

/// <inheritdoc cref="IWriterThread"/>
internal sealed class WriterThread : IWriterThread
{
    private readonly AutoResetEvent _wake = new(false);
    private readonly IBatchWriter _batches;
    private readonly Thread _thread;
    private volatile bool _isStopping;

    public WriterThread(string name, IBatchWriter batches)
    {
        _batches = batches;
        _thread = new Thread(Run) { IsBackground = true, Name = name };
        _thread.Start();
    }

    public void Wake() => _wake.Set();

    public void Dispose()
    {
        _isStopping = true;
        _wake.Set();
        _thread.Join();
        _wake.Dispose();
    }

    private void Run()
    {
        while (!_isStopping)
        {
            _wake.WaitOne();

            // Let other threads run first, if there are any. They may add data that can be written in the same batch.
            Thread.Yield();
            WriteAll();
        }

        WriteAll();
    }

    private void WriteAll()
    {
        while (_batches.TakeBatch() > 0 && _batches.WriteBatch())
        {
            // Continue, because more data may be waiting now.
        }
    }
}
