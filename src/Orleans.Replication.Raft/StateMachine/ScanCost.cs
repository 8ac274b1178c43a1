using RocksDbSharp;

namespace Orleans.Replication.Raft.StateMachine;

/// <summary>
/// Counts the deletions that a scan steps over, and the blocks that it reads from files. RocksDB has these numbers only
/// for each thread.
/// </summary>
/// <remarks>
/// It also counts other scans that the thread runs meanwhile, and nothing for a scan that ends on another thread.
/// </remarks>
internal readonly struct ScanCost
{
    /// <summary>RocksDB's level for counters without times (<c>kEnableCount</c>).</summary>
    private const int CountsOnly = 2;

    [ThreadStatic]
    private static bool _isCounting;

    private readonly int _thread;
    private readonly (long Deletions, long Blocks) _before;

    private ScanCost(int thread, (long, long) before) => (_thread, _before) = (thread, before);

    /// <summary>The numbers since <see cref="Begin"/>.</summary>
    public (long Deletions, long Blocks) Count => _thread == Environment.CurrentManagedThreadId && Read() is var now
        ? (now.Deletions - _before.Deletions, now.Blocks - _before.Blocks)
        : default;

    public static ScanCost Begin()
    {
        if (!_isCounting)
            Native.Instance.rocksdb_set_perf_level(CountsOnly);
        _isCounting = true;
        return new(Environment.CurrentManagedThreadId, Read());
    }

    private static (long Deletions, long Blocks) Read()
    {
        var counters = Native.Instance.rocksdb_perfcontext_create();
        var deletions = Native.Instance.rocksdb_perfcontext_metric(counters, (int)PerfMetric.InternalDeleteSkippedCount);
        var blocks = Native.Instance.rocksdb_perfcontext_metric(counters, (int)PerfMetric.BlockReadCount);
        Native.Instance.rocksdb_perfcontext_destroy(counters);
        return ((long)deletions, (long)blocks);
    }
}
