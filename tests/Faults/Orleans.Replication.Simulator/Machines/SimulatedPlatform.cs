using RocksDbSharp;

namespace Orleans.Replication.Simulator;

/// <summary>The product's threads, randomness and disk, on the machine of the current step.</summary>
internal sealed class SimulatedPlatform(Simulation sim) : Platform
{
    private const uint NeverFullBytes = 2u << 30;

    private static readonly IntPtr WriteBuffers = Native.Instance.rocksdb_write_buffer_manager_create(NeverFullBytes, 0);

    /// <summary>True while a log's own thread works. Its batch has waited for the disk already.</summary>
    private bool _isWritingLog;

    /// <summary>True while a thread for reads works.</summary>
    private bool _isReading;

    private Scheduler Scheduler => sim.Scheduler;

    public override bool HasCoarseTimers => Scheduler.Running.TimerNanoseconds > 1_000_000;

    public override byte[] RandomBytes(int count)
    {
        var bytes = new byte[count];
        sim.Dice.NextBytes(bytes);
        return bytes;
    }

    public override IWriterThread StartWriter(string name, IBatchWriter batches) => new Writer(this, Scheduler.Running, batches);

    public override async Task<T> RunBlockingAsync<T>(Func<T> work)
    {
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        try
        {
            return work();
        }
        finally
        {
            // The scheduler delays this step by the time that the work has waited for the disk.
            await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        }
    }

    public override Task RunReadAsync(Action read)
    {
        var (process, done) = (Scheduler.Running, new TaskCompletionSource());
        sim.Count("prefetches");
        process.Machine!.Disk.Read(() => Scheduler.After(TimeSpan.Zero, process, () =>
        {
            _isReading = true;
            read();
            _isReading = false;
            done.SetResult();
        }));
        return done.Task;
    }

    public override bool? IsCached(ReadOnlySpan<byte> key) => Scheduler.Running.Machine?.Disk.Cache.Contains(key) ?? true;

    public override void BeforeRead(ReadOnlySpan<byte> key) => Scheduler.Running.Machine?.Disk.Cache.Read(key, isBlocking: !_isReading);

    public override ILogDisk UseLogDisk(ILogDisk disk) => Scheduler.Running.Machine?.Disk.Log.Open(disk, Scheduler.Running) ?? disk;

    public override (long Size, long Free)? MeasureDisk(string folder) => Scheduler.Running.Machine?.Disk.Space;

    /// <summary>All machines share the real kernel, and a kill replaces the real lock files.</summary>
    public override string? IdentifyLock(FileStream locked) => Scheduler.Running.Machine?.LockIdentity;

    public override void BeforeDiskAccess(DiskAccess access)
    {
        if (Scheduler.Running.Machine?.Disk is not { } disk || _isWritingLog)
            return;
        if (access == DiskAccess.Flush)
            disk.OnFlushing();
        disk.Access(needsSpace: access == DiskAccess.Flush);
        if (access == DiskAccess.Flush)
            Scheduler.Block(then => disk.Flush(0, then));
    }

    /// <summary>RocksDB's own threads run in real time. So they only get the work that the product waits for.</summary>
    public override RocksDb OpenDatabase(DbOptions options, string folder)
    {
        // The product allows merges again after a full disk. So neither new files nor the end of a snapshot may start one.
        options.SetDisableAutoCompactions(1).SetLevel0FileNumCompactionTrigger(int.MaxValue);
        Native.Instance.rocksdb_options_set_bottommost_file_compaction_delay(options.Handle, int.MaxValue);

        // The bloom filter is a part of the write buffer, and counts as unwritten state. It must not grow with the buffer.
        var filterBytes = Native.Instance.rocksdb_options_get_memtable_prefix_bloom_size_ratio(options.Handle)
            * Native.Instance.rocksdb_options_get_write_buffer_size(options.Handle);
        options.SetWriteBufferSize(NeverFullBytes).SetMemtablePrefixBloomSizeRatio(filterBytes / NeverFullBytes).SetStatsDumpPeriodSec(0);
        Native.Instance.rocksdb_options_set_write_buffer_manager(options.Handle, WriteBuffers);

        // Closing the database of a killed process must lose what is only in memory.
        Native.Instance.rocksdb_options_set_avoid_flush_during_shutdown(options.Handle, 1);
        var database = RocksDb.Open(options, folder);
        Scheduler.Running.OnKill(database.Dispose);
        return database;
    }

    /// <summary>Takes a batch, and writes it when the disk has needed its time for it.</summary>
    private sealed class Writer : IWriterThread
    {
        private readonly SimulatedPlatform _platform;
        private readonly SimProcess _process;
        private readonly IBatchWriter _batches;
        private bool _isAwake;
        private bool _hasBatch;
        private bool _isDisposed;

        public Writer(SimulatedPlatform platform, SimProcess process, IBatchWriter batches)
        {
            (_platform, _process, _batches) = (platform, process, batches);

            // The last write of a killed process may or may not have reached the operating system.
            process.Dying += () =>
            {
                if (_hasBatch && platform.Scheduler.Steps % 2 == 0)
                    platform.Scheduler.Call(process, Write);
            };
        }

        public void Wake()
        {
            if (_isAwake)
                return;
            _isAwake = true;
            _platform.Scheduler.After(Ms(0.02), _process, Take);
        }

        public void Dispose()
        {
            _isDisposed = true;
            if (_hasBatch)
                Write();
            if (_batches.TakeBatch() > 0)
                Write();
        }

        private void Take()
        {
            var bytes = _isDisposed ? 0 : _batches.TakeBatch();
            _isAwake = _hasBatch = bytes > 0;
            if (_hasBatch)
                _process.Machine!.Disk.Flush(bytes, () => _platform.Scheduler.After(TimeSpan.Zero, _process, Finish));
        }

        private void Finish()
        {
            if (_hasBatch)
                Write();
            Take();
        }

        private bool Write()
        {
            (_hasBatch, _platform._isWritingLog) = (false, true);
            var isWritten = _batches.WriteBatch();
            _platform._isWritingLog = false;
            return isWritten;
        }
    }
}
