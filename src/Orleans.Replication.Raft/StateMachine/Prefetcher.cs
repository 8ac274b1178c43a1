using Orleans.Replication.Raft.Runtime;

namespace Orleans.Replication.Raft.StateMachine;

/// <summary>
/// Reads records into RocksDB's cache in parallel, for a thread that would read them one after the other. It passes on no value
/// and no error: that thread still reads each record itself. So a prefetch cannot change a result. Thread-safe.
/// </summary>
internal sealed class Prefetcher(StateStore store)
{
    /// <summary>
    /// Half of the smallest cache (<see cref="DatabaseMemory"/>). More could push out records before they are used.
    /// </summary>
    private const int MaxBytes = 8 << 20;

    /// <summary>A small record brings its whole block into the cache, and often one of an index or a filter.</summary>
    private const int MinRecordBytes = 8 << 10;

    /// <summary>Further keys are not prefetched. Otherwise they would pile up while the disk hangs.</summary>
    private const int MaxWaitingKeys = 4096;

    private readonly Lock _gate = new();
    private int _waitingKeys;
    private volatile TaskCompletionSource? _stopped;

    /// <summary>
    /// The expected size of a record, which is known only after its read. So this starts high, falls with each small record,
    /// and rises at once with a large one.
    /// </summary>
    private volatile int _recordBytes = MaxBytes / 4;

    /// <summary>How many records may be read before the first of them is used. At least 1.</summary>
    public int MaxRecords => MaxBytes / _recordBytes;

    /// <summary>Reads the records with these full keys. Never fails.</summary>
    public Task ReadAsync(IReadOnlyCollection<byte[]> keys) => keys.Count <= 1
        ? ReadInTurnAsync(keys)
        : Task.WhenAll(keys.Chunk(((keys.Count - 1) / ReaderThreads.MaxThreads) + 1).Select(ReadInTurnAsync));

    /// <summary>Skips all further reads, and waits for the running ones, because they keep the database open.</summary>
    public Task StopAsync()
    {
        lock (_gate)
        {
            _stopped ??= new(TaskCreationOptions.RunContinuationsAsynchronously);
            return _waitingKeys == 0 ? Task.CompletedTask : _stopped.Task;
        }
    }

    private async Task ReadInTurnAsync(IReadOnlyCollection<byte[]> keys)
    {
        lock (_gate)
        {
            if (keys.Count == 0 || _stopped is not null || _waitingKeys >= MaxWaitingKeys)
                return;
            _waitingKeys += keys.Count;
        }

        try
        {
            await Platform.Current.RunReadAsync(() => Read(keys)).ConfigureAwait(false);
        }
        catch (Exception)
        {
            // For example, the system has refused a thread. The records are read when they are used.
        }

        lock (_gate)
        {
            _waitingKeys -= keys.Count;
            if (_waitingKeys == 0)
                _stopped?.TrySetResult();
        }
    }

    private void Read(IEnumerable<byte[]> keys)
    {
        foreach (var key in keys.TakeWhile(_ => _stopped is null))
        {
            var bytes = store.Prefetch(key);
            lock (_gate)
                _recordBytes = (int)Math.Clamp(Math.Max(bytes, _recordBytes / 4 * 3), MinRecordBytes, MaxBytes);
        }
    }
}

/// <summary>Collects the keys that are not in memory, up to <see cref="Prefetcher.MaxRecords"/>. Not thread-safe.</summary>
internal sealed class ColdKeys(StateStore store)
{
    /// <summary>After this many cold keys, the next ones count as cold too. A check costs as much as a read from the cache.</summary>
    private const int MaxColdInRow = 32;

    /// <summary>Each key is read once, also if the cache does not keep its record.</summary>
    private HashSet<byte[]>? _all;
    private List<byte[]>? _unread;
    private int _coldInRow;

    /// <summary>The number of keys that were collected since the last <see cref="ReadAsync"/>.</summary>
    public int Unread => _unread?.Count ?? 0;

    /// <summary>True if a table has asked for the value of a record. Only then can it name other keys in a further pass.</summary>
    public bool WasLookedInto { get; set; }

    public bool IsFull => _all?.Count >= store.Prefetcher.MaxRecords;

    /// <summary>Adds a full key if its record must be read from disk.</summary>
    /// <returns>True if the record can be read without the disk.</returns>
    public bool Check(byte[] key)
    {
        if (IsFull)
            return false;
        if (_coldInRow < MaxColdInRow && store.IsInMemory(key))
        {
            _coldInRow = 0;
            return true;
        }

        _coldInRow++;
        if ((_all ??= new(ByteKeyComparer.Instance)).Add(key))
            (_unread ??= []).Add(key);
        return false;
    }

    /// <inheritdoc cref="Prefetcher.ReadAsync"/>
    public Task ReadAsync()
    {
        (var keys, _unread) = (_unread, null);
        _coldInRow = 0;
        return keys is null ? Task.CompletedTask : store.Prefetcher.ReadAsync(keys);
    }
}
