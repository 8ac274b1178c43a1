namespace Orleans.Replication.Raft.Tests.Disk;

/// <summary>A real disk whose flushes fail, or do not return, from some moment on.</summary>
internal sealed class FaultyDisk(ILogDisk inner) : ILogDisk
{
    private int _failures;
    private volatile TaskCompletionSource? _hanging;

    public bool IsFailing { get; set; }

    /// <summary>The additional time of each flush.</summary>
    public TimeSpan FlushTime { get; set; }

    /// <summary>The number of failed flushes.</summary>
    public int Failures => Volatile.Read(ref _failures);

    public void Hang() => _hanging = new TaskCompletionSource();

    public void Continue()
    {
        _hanging?.SetResult();
        _hanging = null;
    }

    public IReadOnlyList<long> List() => inner.List();

    public ILogFile Open(long number) => new FaultyFile(this, inner.Open(number));

    public ILogFile Create(long number, int bytes, bool writesZeros) => new FaultyFile(this, inner.Create(number, bytes, writesZeros));

    public void Rename(long from, long to) => inner.Rename(from, to);

    public void Delete(long number) => inner.Delete(number);

    private sealed class FaultyFile(FaultyDisk disk, ILogFile file) : ILogFile
    {
        public long Length => file.Length;

        public int Read(Span<byte> destination, long offset) => file.Read(destination, offset);

        public void Write(ReadOnlySpan<byte> source, long offset) => file.Write(source, offset);

        public void Flush()
        {
            if (disk.FlushTime > TimeSpan.Zero)
                Thread.Sleep(disk.FlushTime);
            disk._hanging?.Task.Wait();
            if (disk.IsFailing)
            {
                Interlocked.Increment(ref disk._failures);
                throw new IOException("Input/output error");
            }

            file.Flush();
        }

        public void Dispose() => file.Dispose();
    }
}
