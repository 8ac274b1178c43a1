using System.Buffers;
using System.IO.Pipelines;
using System.Runtime.CompilerServices;
using Microsoft.AspNetCore.Connections;

namespace Orleans.Replication.Libp2p.Yamux;

/// <summary>The receiving direction. The session's read loop adds data, and the application reads it through <see cref="StreamInput"/>.</summary>
internal sealed partial class YamuxStream
{
    // The window limits the size of this pipe. The pipe therefore needs no threshold, and the read loop never waits for the application.
    private static PipeOptions ReceivePipeOptions(PipeScheduler readerScheduler) => new(
        ReceiveBlockPool.Shared,
        readerScheduler,
        pauseWriterThreshold: 0,
        resumeWriterThreshold: 0,
        minimumSegmentSize: ReceiveBlockPool.BlockBytes,
        useSynchronizationContext: false);

    private readonly Pipe _receive;
    private readonly ReaderScheduler _reader = new();
    private readonly ReceiveWindow _window;
    private bool _isAccepted;
    private bool _isReceiving;
    private bool _remoteFinished;
    private bool _inputCompleted;

    // The exception for a read that waits when the stream is disposed.
    private Exception? _receiveEnd;

    /// <inheritdoc cref="Libp2pStream.ReadsInline"/>
    public bool ReadsInline { set => _reader.IsInline = value; }

    /// <summary>Handles the header of a data frame. Returns false when the body must be skipped.</summary>
    /// <exception cref="YamuxProtocolException">The peer sends more than the window allows.</exception>
    internal bool TryBeginData(uint bytes)
    {
        uint? reset = null;
        lock (_session.Gate)
        {
            if (_failure is not null)
                return false;
            if (!_window.TryReceive(bytes))
                throw new YamuxProtocolException($"The peer sent {bytes} bytes on stream {Id}, but its window has only {_window.CreditBytes} left.");

            if (_remoteFinished && bytes > 0)
                reset = (uint)YamuxErrorCode.ProtocolViolation;
            else if (_inputCompleted && bytes > 0)
                reset = (uint)YamuxErrorCode.Normal;
        }

        if (reset is null)
            return true;

        // The application no longer reads this stream. Reset it, because the peer would wait forever for new credit.
        Reset(reset.Value);
        return false;
    }

    /// <summary>Handles a received part of a data frame's body.</summary>
    internal void Receive(in ReadOnlySequence<byte> body)
    {
        lock (_session.Gate)
        {
            if (_failure is not null || _inputCompleted)
                return;
            _isReceiving = true;
        }

        var writer = _receive.Writer;
        foreach (var segment in body)
            writer.Write(segment.Span);

        // Completes immediately, because the pipe has no threshold.
        var flushed = writer.FlushAsync();
        System.Diagnostics.Debug.Assert(flushed.IsCompleted, "A flush of the receive pipe must not wait.");
        _ = flushed.GetAwaiter().GetResult();

        Exception? end;
        lock (_session.Gate)
        {
            _isReceiving = false;
            end = _failure ?? _receiveEnd;
        }

        if (end is not null)
            writer.Complete(end);
    }

    /// <summary>Handles the end of the peer's data (FIN).</summary>
    internal void OnRemoteFinished()
    {
        CancellationTokenSource? closed;
        lock (_session.Gate)
        {
            if (_failure is not null || _remoteFinished)
                return;

            _remoteFinished = true;
            closed = LeaveIfDone();
        }

        _receive.Writer.Complete();
        _session.Cancel(closed);
    }

    /// <summary>Called when the application reads. When the SYN was not sent yet, it must be sent now, without data.</summary>
    internal void OnReadRequested()
    {
        // _synPending is never set again, so later reads do not need the gate.
        if (!Volatile.Read(ref _synPending))
            return;

        bool mustWake;
        lock (_session.Gate)
        {
            if (!_synPending || _synWanted)
                return;

            _synWanted = true;
            mustWake = _session.Enqueue(this);
        }

        if (mustWake)
            _session.WakeOnPool();
    }

    /// <summary>Called when the application has consumed data, or has examined all data and needs more.</summary>
    internal void OnConsumed(long bytes, long remainingBytes, bool examinedAll)
    {
        var mustWake = false;
        var isStuck = false;
        CancellationTokenSource? closed;
        lock (_session.Gate)
        {
            if (_failure is not null || _inputCompleted)
                return;

            var credit = bytes > 0 ? _window.Consume(bytes, _remoteFinished ? TimeSpan.Zero : _session.RoundTrip) : 0;
            if (!_remoteFinished && examinedAll && remainingBytes > 0 && remainingBytes == _window.UnreadBytes)
            {
                isStuck = !_window.TryExtend(out var extension);
                credit += extension;
            }

            if (credit > 0 && !_remoteFinished)
            {
                // Add the credit to a window update that is already queued.
                _creditPending += credit;
                mustWake = _session.Enqueue(this);
            }

            closed = LeaveIfDone();
        }

        if (isStuck)
        {
            _session.LogMessageTooLarge(Id, remainingBytes);
            Reset((uint)YamuxErrorCode.ResourceLimitExceeded);
        }

        if (mustWake)
            _session.WakeOnPool();
        _session.Cancel(closed);
    }

    /// <summary>Called when the application stops reading.</summary>
    /// <param name="reason">The error with which the application completed the input; null without an error.</param>
    /// <param name="wakeReader">Whether a read may still be waiting. It then fails.</param>
    internal void OnInputCompleted(Exception? reason, bool wakeReader)
    {
        CancellationTokenSource? closed;
        bool mustReset, mustWake;
        lock (_session.Gate)
        {
            if (_inputCompleted)
                return;

            _inputCompleted = true;
            mustReset = (reason is not null || _window.UnreadBytes > 0) && !(_remoteFinished && _finSent);
            mustWake = wakeReader && !mustReset && !_remoteFinished && _failure is null;
            if (mustWake)
                _receiveEnd = new ConnectionResetException("The stream was disposed while it was being read.");
            mustWake &= !_isReceiving;
            closed = LeaveIfDone();
        }

        if (mustReset)
            Reset();
        if (mustWake)
            _receive.Writer.Complete(_receiveEnd);
        _session.Cancel(closed);
    }

    /// <summary>Resumes the reader on the thread pool, or directly in the session's read loop.</summary>
    private sealed class ReaderScheduler : PipeScheduler
    {
        public volatile bool IsInline;

        public override void Schedule(Action<object?> action, object? state)
        {
            if (IsInline)
                action(state);
            else
                System.Threading.ThreadPool.UnsafeQueueUserWorkItem(action, state, preferLocal: false);
        }
    }
}

/// <summary>The reader of a stream. It wraps the receive pipe, and reports to the stream how much the application has consumed.</summary>
internal sealed class StreamInput(YamuxStream stream, PipeReader reader) : PipeReader
{
    // The result of the last read, to compute how much AdvanceTo consumes.
    private ReadOnlySequence<byte> _buffer;

    // Abandon may run on another thread. It must not free the buffers from the start of a read until its AdvanceTo.
    private BufferUse _use;

    public override ValueTask<ReadResult> ReadAsync(CancellationToken cancellationToken = default)
    {
        stream.OnReadRequested();
        _use.Begin();
        ValueTask<ReadResult> reading;
        try
        {
            reading = reader.ReadAsync(cancellationToken);
        }
        catch
        {
            EndUseUnlessHeld();
            throw;
        }

        return reading.IsCompletedSuccessfully ? new(Hold(reading.Result)) : AwaitAsync(reading);
    }

    public override bool TryRead(out ReadResult result)
    {
        _use.Begin();
        try
        {
            if (reader.TryRead(out result))
            {
                _buffer = result.Buffer;
                return true;
            }
        }
        finally
        {
            EndUseUnlessHeld();
        }

        stream.OnReadRequested();
        return false;
    }

    public override void AdvanceTo(SequencePosition consumed) => AdvanceTo(consumed, consumed);

    public override void AdvanceTo(SequencePosition consumed, SequencePosition examined)
    {
        var buffer = _buffer;
        _buffer = default;
        long consumedBytes = 0, remainingBytes = 0;
        var examinedAll = true;
        if (!buffer.IsEmpty)
        {
            remainingBytes = buffer.Slice(consumed).Length;
            consumedBytes = buffer.Length - remainingBytes;
            examinedAll = buffer.Slice(examined).IsEmpty;
        }

        reader.AdvanceTo(consumed, examined);
        EndUseUnlessHeld();
        stream.OnConsumed(consumedBytes, remainingBytes, examinedAll);
    }

    public override void CancelPendingRead() => reader.CancelPendingRead();

    public override void Complete(Exception? exception = null)
    {
        reader.Complete();
        _buffer = default;
        EndUseUnlessHeld();
        stream.OnInputCompleted(exception, wakeReader: false);
    }

    /// <summary>
    /// Completes the reader from any thread. Buffers that the application may still use do not return to the pool; the garbage collector frees them.
    /// </summary>
    public void Abandon()
    {
        var isInUse = !_use.TryClose();
        stream.OnInputCompleted(reason: null, wakeReader: isInUse);
        if (!isInUse)
            reader.Complete();
    }

    private void EndUseUnlessHeld()
    {
        if (_buffer.IsEmpty)
            _use.End();
    }

    private ReadResult Hold(in ReadResult result)
    {
        _buffer = result.Buffer;
        EndUseUnlessHeld();
        return result;
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<ReadResult> AwaitAsync(ValueTask<ReadResult> reading)
    {
        try
        {
            return Hold(await reading.ConfigureAwait(false));
        }
        catch
        {
            EndUseUnlessHeld();
            throw;
        }
    }
}
