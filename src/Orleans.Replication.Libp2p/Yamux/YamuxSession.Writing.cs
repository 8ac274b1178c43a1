using System.Diagnostics.CodeAnalysis;
using System.IO.Pipelines;
using System.Threading.Tasks.Sources;
using Microsoft.AspNetCore.Connections;

namespace Orleans.Replication.Libp2p.Yamux;

/// <summary>
/// The writer. It writes the queued frames (first control frames, then the streams in turn) to the transport's output, and flushes once for each
/// burst, so that a secure channel encrypts and sends them together.
/// </summary>
internal sealed partial class YamuxSession
{
    /// <summary>
    /// Maximum bytes for one flush: the maximum plaintext of one Noise frame. A full burst therefore fits into one Noise frame, and a heartbeat waits
    /// for at most one burst of a large transfer.
    /// </summary>
    private const int MaxBurstBytes = 65_519;

    /// <summary>A burst with less free space than this is full, because very small data frames are inefficient.</summary>
    private const int MinRoomBytes = 1_024;

    private readonly WriterSignal _signal = new();
    private bool _isWriterParked;

    // The last burst: used to choose the thread for the next one.
    private int _streamsInBurst;
    private bool _hasReceivedSinceBurst;

    // When the current flush started; 0 without one. Used by the keep-alive.
    private long _flushingSince;

    /// <summary>
    /// Wakes the writer for flushed data, on the calling thread or on the thread pool. The calling thread saves a thread switch, which is faster for
    /// a request or an answer on a quiet connection. When several streams write at once, or one writes continuously, the pool is faster: the writer
    /// starts a moment later and finds more data to send together.
    /// </summary>
    internal void WakeAfterFlush()
    {
        if (Volatile.Read(ref _streamsInBurst) <= 1 && Volatile.Read(ref _hasReceivedSinceBurst))
            _signal.WakeInline();
        else
            _signal.WakeOnPool();
    }

    internal void WakeOnPool() => _signal.WakeOnPool();

    [SuppressMessage("Design", "CA1031", Justification = "Any exception of the transport ends the session and becomes its reason.")]
    private async Task WriteLoopAsync()
    {
        try
        {
            var output = _transport.Output;
            var isInline = false;
            while (!TryFinish(out var hasWork))
            {
                if (!hasWork)
                {
                    isInline = await _signal.WaitAsync().ConfigureAwait(false);
                }
                else if (isInline)
                {
                    // Only one burst runs on the thread that woke the writer. The rest runs on the pool.
                    await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
                    isInline = false;
                }

                if (WriteBurst(output))
                    await FlushAsync(output).ConfigureAwait(false);
            }

            if (WriteGoAway(output))
                await FlushAsync(output).ConfigureAwait(false);
            if (_isRefusing)
                await Task.Delay(RefusalLinger, Time, _stopWriting.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            End(error: null, goAway: null);
        }
        catch (Exception e)
        {
            End(e, goAway: null);
        }
    }

    /// <summary>
    /// Returns true when the writer must stop, after a go-away if there is one. Otherwise sets <paramref name="hasWork"/>. Without work, the writer
    /// counts as parked, and the code that adds work must wake it.
    /// </summary>
    private bool TryFinish(out bool hasWork)
    {
        lock (Gate)
        {
            hasWork = !_queue.IsEmptyButForGoAway;
            if (IsOver || (!hasWork && _queue.HasGoAway))
                return true;

            if (!hasWork)
            {
                _signal.Arm();
                _isWriterParked = true;
            }

            return false;
        }
    }

    /// <summary>
    /// Returns true when the writer sleeps and the caller must wake it after releasing the gate. Only one caller gets true. The caller must hold the
    /// gate.
    /// </summary>
    private bool TakeWake()
    {
        var mustWake = _isWriterParked;
        _isWriterParked = false;
        return mustWake;
    }

    /// <summary>Writes queued frames, up to the size of a burst. Returns false when none were queued.</summary>
    private bool WriteBurst(PipeWriter output)
    {
        var bytes = 0;
        _streamsInBurst = 0;
        Volatile.Write(ref _hasReceivedSinceBurst, false);
        lock (Gate)
            _queue.BeginBurst();
        while (MaxBurstBytes - bytes is var room and >= MinRoomBytes)
        {
            var written = WriteNext(output, room);
            if (written == 0)
                break;
            bytes += written;
        }

        return bytes > 0;
    }

    private int WriteNext(PipeWriter output, int roomBytes)
    {
        FrameHeader control;
        YamuxStream? stream;
        StreamTurn turn = default;
        lock (Gate)
        {
            if (_queue.TryTakeControl(Time, out control))
            {
                stream = null;
            }
            else
            {
                stream = _queue.TakeStream();
                if (stream is null)
                    return 0;
                turn = stream.BeginTurn(Math.Min(Options.MaxFrameBytes, roomBytes - (3 * FrameHeader.Size)));
                stream.LastBurst = _queue.Burst;
            }
        }

        if (stream is null)
        {
            FrameHeader.Write(output, control);
            return FrameHeader.Size;
        }

        _streamsInBurst++;
        stream.Write(turn, output);
        stream.EndTurn(turn);
        // Return at least 1 for a turn without frames: 0 would end the burst before the remaining streams.
        return Math.Max(turn.FrameBytes, 1);
    }

    private bool WriteGoAway(PipeWriter output)
    {
        FrameHeader goAway;
        lock (Gate)
        {
            if (!_queue.TryTakeGoAway(out goAway))
                return false;
        }

        FrameHeader.Write(output, goAway);
        return true;
    }

    private ValueTask FlushAsync(PipeWriter output)
    {
        var now = Time.GetTimestamp();
        Volatile.Write(ref _flushingSince, Math.Max(now, 1));
        if (_streamsInBurst > 0)
            Volatile.Write(ref _activeAt, now);
        var flushing = output.FlushAsync(_stopWriting.Token);
        if (!flushing.IsCompletedSuccessfully)
            return AwaitFlushAsync(flushing);

        EndFlush(flushing.Result);
        return ValueTask.CompletedTask;
    }

    [System.Runtime.CompilerServices.AsyncMethodBuilder(typeof(System.Runtime.CompilerServices.PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask AwaitFlushAsync(ValueTask<FlushResult> flushing) => EndFlush(await flushing.ConfigureAwait(false));

    private void EndFlush(FlushResult result)
    {
        Volatile.Write(ref _flushingSince, 0);
        if (result.IsCompleted || result.IsCanceled)
            throw new ConnectionResetException("The connection accepts no more data.");
    }
}

/// <summary>
/// The signal that wakes the writer of a session. It is reusable, so that waking allocates no memory. The result of a wait is true when the writer
/// runs on the thread that woke it: a small frame is then sent without a thread switch.
/// </summary>
internal sealed class WriterSignal : IValueTaskSource<bool>, IThreadPoolWorkItem
{
    private ManualResetValueTaskSourceCore<bool> _core;

    /// <summary>Prepares a wait. The session's gate ensures that the writer is then woken exactly once.</summary>
    public void Arm() => _core.Reset();

    public ValueTask<bool> WaitAsync() => new(this, _core.Version);

    /// <summary>Runs the writer on this thread until it has to wait or has sent one burst. The caller must not hold a lock.</summary>
    public void WakeInline() => _core.SetResult(true);

    /// <summary>Runs the writer on the thread pool.</summary>
    public void WakeOnPool() => ThreadPool.UnsafeQueueUserWorkItem(this, preferLocal: false);

    void IThreadPoolWorkItem.Execute() => _core.SetResult(false);

    bool IValueTaskSource<bool>.GetResult(short token) => _core.GetResult(token);

    ValueTaskSourceStatus IValueTaskSource<bool>.GetStatus(short token) => _core.GetStatus(token);

    void IValueTaskSource<bool>.OnCompleted(Action<object?> continuation, object? state, short token, ValueTaskSourceOnCompletedFlags flags) =>
        _core.OnCompleted(continuation, state, token, flags);
}
