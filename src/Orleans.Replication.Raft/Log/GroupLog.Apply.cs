using System.Diagnostics;

namespace Orleans.Replication.Raft.Log;

/// <content>Applies committed entries in log order, on a thread of the thread pool. The thread is used only while there are entries to apply.</content>
internal abstract partial class GroupLog : IThreadPoolWorkItem
{
    private readonly PriorityQueue<TaskCompletionSource, long> _waiting = new();
    private readonly List<LogRecord> _next = [];
    private long _committed;
    private long _applied;
    private bool _isInstalling;
    private TaskCompletionSource? _applying;
    private Exception? _ended;

    /// <summary>The applied index at which <see cref="ProbeDiskIfStuck"/> has last found entries waiting, and since when.</summary>
    private (long Index, long Since) _stuck = (-1, 0);

    public long LastAppliedIndex => Volatile.Read(ref _applied);

    /// <summary>Waits until the next entry is applied.</summary>
    public ValueTask WaitForApplyAsync(CancellationToken token = default) => WaitForApplyAsync(LastAppliedIndex + 1, token);

    /// <summary>Waits until the entry at this index is applied.</summary>
    /// <exception cref="InvalidOperationException">An entry could not be applied, or the log is closed.</exception>
    public ValueTask WaitForApplyAsync(long index, CancellationToken token = default)
    {
        lock (_log.Gate)
        {
            if (index <= _applied)
                return default;
            if (_ended is { } ended)
                return ValueTask.FromException(Ended(ended));
            var waiter = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            _waiting.Enqueue(waiter, index);
            return new(waiter.Task.WaitAsync(token));
        }
    }

    /// <summary>
    /// Writes a record if committed entries have not been applied for some time. A leader appends nothing meanwhile, so only this
    /// write can show that the reason is a disk that hangs (<see cref="WriteTime"/>).
    /// </summary>
    public void ProbeDiskIfStuck(TimeSpan limit)
    {
        lock (_log.Gate)
        {
            if (_applied >= _committed || _ended is not null)
                return;
            var isSame = _stuck.Index == _applied;
            if (isSame && (Stopwatch.GetElapsedTime(_stuck.Since) < limit || WriteTime > TimeSpan.Zero))
                return;
            _stuck = (_applied, Stopwatch.GetTimestamp());
            if (isSame)
                WriteCommitted();
        }
    }

    /// <summary>Writes a record, unless a write is under way. So <see cref="WriteTime"/> shows whether the disk hangs.</summary>
    public void ProbeDisk()
    {
        lock (_log.Gate)
        {
            if (_ended is null && WriteTime == TimeSpan.Zero)
                WriteCommitted();
        }
    }

    /// <summary>Stops applying entries. Written records are on disk only after the node's log is closed.</summary>
    public async ValueTask DisposeAsync()
    {
        Task applying;
        lock (_log.Gate)
        {
            End(new ObjectDisposedException(nameof(GroupLog)));
            applying = _applying?.Task ?? Task.CompletedTask;

            // The commit index is saved with each record. If it has moved since the last record, write one more record.
            if (_committed > _writtenCommitted)
                WriteCommitted();
        }

        await applying.ConfigureAwait(false);
        await _flushed.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    void IThreadPoolWorkItem.Execute()
    {
        try
        {
            while (TakeNext() is { } next)
            {
                if (Apply(next) is not { } reading)
                    continue;
                reading.ConfigureAwait(false).GetAwaiter()
                    .UnsafeOnCompleted(() => ThreadPool.UnsafeQueueUserWorkItem(this, preferLocal: false));
                return;
            }
        }
        catch (Exception e)
        {
            lock (_log.Gate)
                End(e);
            _stateMachine.Fail(e);
            TakeNext();
        }
    }

    /// <returns>The disk reads that the next entry waits for; null if there are none.</returns>
    private Task? Apply(List<LogRecord> next)
    {
        if (next.Count == 0)
        {
            var snapshot = _base.Index;
            _stateMachine.Install(snapshot);
            Applied(snapshot);
            return null;
        }

        foreach (var record in next)
        {
            // If the entry is not in the log any more, a received snapshot has replaced it.
            if (_log.Read(record) is not { } payload)
                return null;
            if (_stateMachine.Prefetch(record.Index, payload, ReadAfter(record.Index)) is { } reading)
                return reading;
            _stateMachine.Apply(record.Index, record.Term, payload);
            Applied(record.Index);
        }

        return null;
    }

    /// <summary>Reads some of the entries that were taken together with this one, and that follow it.</summary>
    private IEnumerable<ReadOnlyMemory<byte>> ReadAfter(long index)
    {
        const int MaxBytes = 1 << 20;
        var bytes = 0L;
        foreach (var record in _next)
        {
            if (record.Index <= index)
                continue;
            if ((bytes += record.Size) > MaxBytes || _log.Read(record) is not { } payload)
                yield break;
            yield return payload;
        }
    }

    /// <returns>The entries to apply next. An empty list means that a received snapshot must be installed. Null if there is nothing to apply.</returns>
    private List<LogRecord>? TakeNext()
    {
        const int MaxEntries = 64;
        TaskCompletionSource applying;
        lock (_log.Gate)
        {
            if (_ended is null && _applied < _committed)
            {
                _next.Clear();
                for (var index = _applied + 1; !_isInstalling && index <= Math.Min(_committed, _applied + MaxEntries); index++)
                    _next.Add(_records.Find(index)!);
                _isInstalling = false;
                return _next;
            }

            (applying, _applying) = (_applying!, null);
        }

        applying.SetResult();
        return null;
    }

    private void Applied(long index)
    {
        lock (_log.Gate)
        {
            Volatile.Write(ref _applied, index);
            while (_waiting.TryPeek(out var waiter, out var awaited) && awaited <= index)
            {
                _waiting.Dequeue();
                waiter.SetResult();
            }
        }
    }

    private void End(Exception reason)
    {
        _ended ??= reason;
        while (_waiting.TryDequeue(out var waiter, out _))
            waiter.SetException(Ended(_ended));
    }

    private static InvalidOperationException Ended(Exception reason) => new($"The group's log has ended. {reason.Message}", reason);

    /// <summary>Moves the commit index, and starts to apply the entries. The caller must hold the log's gate.</summary>
    private void Commit(long index)
    {
        Volatile.Write(ref _committed, index);
        _records.Committed = index;
        if (_applying is not null || _ended is not null || _applied >= index)
            return;
        _applying = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        ThreadPool.UnsafeQueueUserWorkItem(this, preferLocal: false);
    }
}

/// <summary>Receives a group's committed entries, one after the other, in log order.</summary>
internal interface IStateMachine
{
    /// <summary>The index and the term of the last entry in the newest snapshot on disk; 0 if there is no snapshot.</summary>
    (long Index, long Term) LastSnapshot { get; }

    /// <summary>Starts the disk reads that an entry needs. Called before <see cref="Apply"/>, until it returns null.</summary>
    Task? Prefetch(long index, ReadOnlyMemory<byte> payload, IEnumerable<ReadOnlyMemory<byte>> following) => null;

    void Apply(long index, long term, ReadOnlyMemory<byte> payload);

    /// <summary>Replaces the state by a snapshot that was received from a leader.</summary>
    void Install(long index);

    /// <summary>Called when an entry or a snapshot could not be applied. After that, nothing more is applied.</summary>
    void Fail(Exception exception);
}
