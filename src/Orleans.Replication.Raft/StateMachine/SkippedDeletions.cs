using RocksDbSharp;

namespace Orleans.Replication.Raft.StateMachine;

/// <summary>Counts the deletions that a scan steps over. RocksDB has that number only for each thread.</summary>
/// <remarks>
/// It also counts other scans that the thread runs meanwhile, and nothing for a scan that ends on another thread.
/// </remarks>
internal readonly struct SkippedDeletions
{
    /// <summary>RocksDB's level for counters without times (<c>kEnableCount</c>).</summary>
    private const int CountsOnly = 2;

    [ThreadStatic]
    private static bool _isCounting;

    private readonly int _thread;
    private readonly long _before;

    private SkippedDeletions(int thread, long before) => (_thread, _before) = (thread, before);

    /// <summary>The number since <see cref="Begin"/>.</summary>
    public long Count => _thread == Environment.CurrentManagedThreadId ? Read() - _before : 0;

    public static SkippedDeletions Begin()
    {
        if (!_isCounting)
            Native.Instance.rocksdb_set_perf_level(CountsOnly);
        _isCounting = true;
        return new(Environment.CurrentManagedThreadId, Read());
    }

    private static long Read()
    {
        var counters = Native.Instance.rocksdb_perfcontext_create();
        var count = Native.Instance.rocksdb_perfcontext_metric(counters, (int)PerfMetric.InternalDeleteSkippedCount);
        Native.Instance.rocksdb_perfcontext_destroy(counters);
        return (long)count;
    }
}
