using System.Buffers;
using System.IO.Pipelines;
using System.Runtime.CompilerServices;

namespace Orleans.Replication.Libp2p.Yamux;

/// <summary>
/// The sending direction. The application writes through <see cref="StreamOutput"/>, the read loop adds credit, and the session's writer sends.
/// </summary>
internal sealed partial class YamuxStream
{
    private readonly Pipe _send;
    private bool _isSending;
    private bool _inTurn;
    private bool _synPending;
    private bool _synWanted;
    private bool _ackPending;
    private long _creditPending;
    private uint? _resetPending;
    private bool _outputCompleted;
    private bool _finSent;
    private TaskCompletionSource? _finished;

    // Bytes that the application has flushed and the writer has not sent.
    private long _unsentBytes;

    // The number of bytes that this side may still send.
    private long _sendWindowBytes = YamuxOptions.ProtocolWindowBytes;

    /// <summary>
    /// Whether this stream can send something now. False during its turn; the end of the turn checks again. The caller must hold the gate.
    /// </summary>
    internal bool IsReady
    {
        get
        {
            if (_inTurn || _isGone)
                return false;
            if (_resetPending is not null)
                return true;
            if (_failure is not null || (_synPending && !_synWanted && _unsentBytes == 0 && !_outputCompleted))
                return false;

            return _synPending || _ackPending || (_creditPending > 0 && _isAccepted && !_remoteFinished)
                || (_unsentBytes > 0 && _sendWindowBytes > 0)
                || (_outputCompleted && !_finSent && _unsentBytes == 0);
        }
    }

    /// <summary>
    /// Completes <see cref="Output"/>. Waits until all written data and the FIN were passed to the connection. Cancelling ends only the waiting.
    /// </summary>
    /// <exception cref="StreamResetException">The stream was reset.</exception>
    public ValueTask CloseWriteAsync(CancellationToken cancellationToken = default)
    {
        TaskCompletionSource finished;
        Exception? failure;
        bool isFinished;
        lock (_session.Gate)
        {
            finished = _finished ??= new(TaskCreationOptions.RunContinuationsAsynchronously);
            failure = _failure;
            isFinished = _finSent;
        }

        if (isFinished)
            finished.TrySetResult();
        else if (failure is not null)
            Fault(finished, failure);
        else
            _output.Complete();
        return new(finished.Task.WaitAsync(cancellationToken));
    }

    /// <summary>Called when the application has flushed its output. A sleeping writer may then run on this thread.</summary>
    internal void OnOutputFlushed(long bytes)
    {
        bool mustWake;
        lock (_session.Gate)
        {
            if (_failure is not null)
                return;

            _unsentBytes += bytes;
            mustWake = _session.Enqueue(this);
        }

        if (mustWake)
            _session.WakeAfterFlush();
    }

    internal void OnOutputCompleted(long bytes)
    {
        bool mustWake;
        lock (_session.Gate)
        {
            if (_failure is not null || _outputCompleted)
                return;

            _unsentBytes += bytes;
            _outputCompleted = true;
            mustWake = _session.Enqueue(this);
            _ = LeaveIfDone();
        }

        if (mustWake)
            _session.WakeOnPool();
    }

    /// <summary>Handles a window update: the peer allows more data.</summary>
    internal void OnCredit(uint bytes)
    {
        bool mustWake;
        lock (_session.Gate)
        {
            if (_failure is not null)
                return;

            // The value costs no memory, so a sum that is too high is only limited.
            _sendWindowBytes = Math.Min(_sendWindowBytes + bytes, uint.MaxValue);
            mustWake = _session.Enqueue(this);
        }

        if (mustWake)
            _session.WakeOnPool();
    }

    /// <summary>Decides what to send now. The writer then calls <see cref="Write"/> without the gate. The caller must hold the gate.</summary>
    internal StreamTurn BeginTurn(int maxFrameBytes)
    {
        _inTurn = true;
        if (_resetPending is { } code)
            return StreamTurn.Reset(code);
        if (_failure is not null)
            return default;

        var flags = (_synPending ? FrameFlags.Syn : FrameFlags.None) | (_ackPending ? FrameFlags.Ack : FrameFlags.None);
        var credit = _remoteFinished ? 0 : (uint)Math.Min(_creditPending, uint.MaxValue);
        var data = (int)Math.Min(Math.Min(_unsentBytes, _sendWindowBytes), maxFrameBytes);
        var isLast = _outputCompleted && !_finSent && data == _unsentBytes;
        _synPending = _synWanted = _ackPending = false;
        _creditPending = 0;
        _unsentBytes -= data;
        _sendWindowBytes -= data;
        _isSending = data > 0;
        return new(flags, credit, data, isLast);
    }

    /// <summary>Writes the frames of a turn. Only the session's writer calls it, without the gate.</summary>
    internal void Write(in StreamTurn turn, PipeWriter output)
    {
        var flags = turn.Flags;
        if (turn.HasUpdate)
        {
            FrameHeader.Write(output, new(FrameType.WindowUpdate, flags, Id, turn.Credit));
            flags = FrameFlags.None;
        }

        if (turn.DataBytes > 0)
        {
            FrameHeader.Write(output, new(FrameType.Data, flags, Id, (uint)turn.DataBytes));
            WriteData(output, turn.DataBytes);
            flags = FrameFlags.None;
        }

        if (turn.IsLast)
            FrameHeader.Write(output, new(FrameType.WindowUpdate, flags | FrameFlags.Fin, Id, 0));
    }

    /// <summary>Called when a turn was written. Queues the stream again if it has more to send, or ends its sending direction.</summary>
    internal void EndTurn(in StreamTurn turn)
    {
        Exception? failure;
        bool isSendOver;
        TaskCompletionSource? finished = null;
        CancellationTokenSource? closed = null;
        lock (_session.Gate)
        {
            _inTurn = false;
            failure = _failure;
            isSendOver = _isSending && failure is not null;
            _isSending = false;
            if (turn.IsReset)
            {
                _resetPending = null;
                Leave();
            }
            else if (turn.IsLast && failure is null)
            {
                _finSent = true;
                isSendOver = true;
                finished = _finished;
                closed = LeaveIfDone();
            }

            // The writer is running and checks the queue again, so it needs no signal.
            _session.EnqueueFromWriter(this);
        }

        if (isSendOver)
            _send.Reader.Complete(failure);
        finished?.TrySetResult();
        _session.Cancel(closed);
    }

    private static void Fault(TaskCompletionSource finished, Exception reason)
    {
        finished.TrySetException(reason);
        _ = finished.Task.Exception; // Mark the exception as observed: the caller may have stopped waiting.
    }

    private void WriteData(PipeWriter output, int bytes)
    {
        if (!_send.Reader.TryRead(out var read))
            throw new InvalidOperationException($"Stream {Id} has {bytes} bytes to send, but its pipe is empty.");

        var data = read.Buffer.Slice(0, bytes);
        foreach (var segment in data)
            output.Write(segment.Span);
        _send.Reader.AdvanceTo(data.End);
    }
}

/// <summary>
/// The writer of a stream. It wraps the send pipe, and reports to the session's writer when data is ready. A flush waits while more than
/// <see cref="YamuxOptions.MaxUnsentBytes"/> wait to be sent. The data of a cancelled flush stays in the queue.
/// </summary>
internal sealed class StreamOutput(YamuxStream stream, PipeWriter writer) : PipeWriter
{
    /// <summary>Minimum length of a span that is requested without a size hint. Some callers choose the size of their messages by it.</summary>
    public const int MinimumSpanBytes = 32 * 1024;

    // A larger write is split into pieces, so that MaxUnsentBytes limits its memory.
    private const int PieceBytes = 64 * 1024;

    private long _unflushedBytes;

    // Abandon may run on another thread. It must know whether the application uses memory of the pipe.
    private BufferUse _use;

    public override bool CanGetUnflushedBytes => true;

    public override long UnflushedBytes => _unflushedBytes;

    public override Memory<byte> GetMemory(int sizeHint = 0)
    {
        _use.Begin();
        return writer.GetMemory(Math.Max(sizeHint, MinimumSpanBytes));
    }

    public override Span<byte> GetSpan(int sizeHint = 0) => GetMemory(sizeHint).Span;

    public override void Advance(int bytes)
    {
        writer.Advance(bytes);
        _unflushedBytes += bytes;
        _use.End();
    }

    public override ValueTask<FlushResult> FlushAsync(CancellationToken cancellationToken = default)
    {
        if (cancellationToken.IsCancellationRequested)
            return ValueTask.FromCanceled<FlushResult>(cancellationToken);

        _use.End();
        try
        {
            return writer.FlushAsync(cancellationToken);
        }
        finally
        {
            // Also when FlushAsync throws: the pipe already contains the bytes.
            Announce();
        }
    }

    public override ValueTask<FlushResult> WriteAsync(ReadOnlyMemory<byte> source, CancellationToken cancellationToken = default)
    {
        if (source.Length > PieceBytes)
            return WritePiecesAsync(source, cancellationToken);
        if (cancellationToken.IsCancellationRequested)
            return ValueTask.FromCanceled<FlushResult>(cancellationToken);

        Copy(source.Span);
        return FlushAsync(cancellationToken);
    }

    public override void CancelPendingFlush() => writer.CancelPendingFlush();

    public override void Complete(Exception? exception = null)
    {
        if (exception is not null)
            stream.Reset();

        writer.Complete();
        _use.End();
        var bytes = _unflushedBytes;
        _unflushedBytes = 0;
        stream.OnOutputCompleted(bytes);
    }

    /// <summary>
    /// Completes the writer from any thread. Memory that the application may still use does not return to the pool, and data that was written to it
    /// since the last flush is not sent.
    /// </summary>
    public void Abandon()
    {
        if (!_use.TryClose())
            stream.OnOutputCompleted(0);
        else
            Complete();
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<FlushResult> WritePiecesAsync(ReadOnlyMemory<byte> source, CancellationToken cancellationToken)
    {
        FlushResult result;
        do
        {
            var piece = source[..Math.Min(PieceBytes, source.Length)];
            Copy(piece.Span);
            result = await FlushAsync(cancellationToken).ConfigureAwait(false);
            source = source[piece.Length..];
        }
        while (!source.IsEmpty && !result.IsCompleted && !result.IsCanceled);
        return result;
    }

    private void Copy(ReadOnlySpan<byte> source)
    {
        while (!source.IsEmpty)
        {
            var span = GetSpan();
            var bytes = Math.Min(span.Length, source.Length);
            source[..bytes].CopyTo(span);
            Advance(bytes);
            source = source[bytes..];
        }
    }

    private void Announce()
    {
        var bytes = _unflushedBytes;
        _unflushedBytes = 0;
        if (bytes > 0)
            stream.OnOutputFlushed(bytes);
    }
}

/// <summary>
/// What a stream sends in one turn: only a reset, or up to three frames in this order: a window update, a data frame, and the FIN. The first of these
/// frames contains the <see cref="Flags"/>.
/// </summary>
/// <remarks>
/// The FIN is always a separate frame, although the protocol allows it on a data frame: js-libp2p (@libp2p/yamux 8.0.3) ends the stream before it
/// reads the body of such a frame, and loses the data.
/// </remarks>
internal readonly record struct StreamTurn(FrameFlags Flags, uint Credit, int DataBytes, bool IsLast)
{
    public static StreamTurn Reset(uint code) => new(FrameFlags.Rst, code, 0, false);

    public bool IsReset => Flags == FrameFlags.Rst;

    public bool HasUpdate => Credit > 0 || (Flags != FrameFlags.None && DataBytes == 0 && !IsLast);

    public int FrameBytes => (HasUpdate ? FrameHeader.Size : 0) + (DataBytes > 0 ? FrameHeader.Size + DataBytes : 0) + (IsLast ? FrameHeader.Size : 0);
}
