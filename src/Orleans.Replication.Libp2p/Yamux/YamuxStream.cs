using System.IO.Pipelines;
using Microsoft.AspNetCore.Connections;

namespace Orleans.Replication.Libp2p.Yamux;

/// <summary>
/// One stream of a session. Completing <see cref="Output"/> ends the sending direction (FIN). Completing it with an error, or completing
/// <see cref="Input"/> with unread data, resets the stream (RST). Reads and flushes of a reset stream throw a <see cref="StreamResetException"/>.
/// When the session has ended, they throw a <see cref="ConnectionResetException"/> with the session's error as inner exception.
/// </summary>
/// <remarks>
/// <see cref="Reset(uint)"/>, <see cref="Dispose"/> and <see cref="Closed"/> are thread-safe. They also end a waiting read or flush. Reading and
/// writing must each have only one caller at a time. The session's gate guards the fields of all parts of this class, unless a comment says
/// otherwise.
/// </remarks>
internal sealed partial class YamuxStream : IDuplexPipe, IDisposable, IAsyncDisposable
{
    private readonly YamuxSession _session;
    private readonly StreamInput _input;
    private readonly StreamOutput _output;
    private Exception? _failure;
    private CancellationTokenSource? _closedSource;
    private CancellationTokenRegistration _sessionEnd;
    private bool _isClosed;
    private bool _isGone;
    private bool _holdsAckSlot;
    private long _completedAt;

    // The position in a list of the send queue. Used by SendQueue.
    internal StreamList.Place Links;

    internal YamuxStream(YamuxSession session, uint id, bool isLocal)
    {
        _session = session;
        Id = id;
        IsLocal = isLocal;
        _window = new(session.Options.WindowBytes, session.Options.MaxWindowBytes, session.WindowBudget, session.Time);
        _receive = new(ReceivePipeOptions(_reader));
        _send = new(session.SendPipeOptions);
        _input = new(this, _receive.Reader);
        _output = new(this, _send.Writer);
        _synPending = isLocal;
        _holdsAckSlot = isLocal;
        _isAccepted = isLocal;
        // A window larger than the protocol's initial one is announced with the SYN or the ACK.
        _creditPending = session.Options.WindowBytes - YamuxOptions.ProtocolWindowBytes;
    }

    public uint Id { get; }

    public PipeReader Input => _input;

    public PipeWriter Output => _output;

    /// <summary>Whether this side opened the stream.</summary>
    public bool IsLocal { get; }

    /// <summary>
    /// Cancelled when the stream was reset, the session ended, or both directions have ended and the application has completed both pipes.
    /// </summary>
    public CancellationToken Closed
    {
        get
        {
            lock (_session.Gate)
            {
                if (_closedSource is not null)
                    return _closedSource.Token;
                if (_isClosed || (_isGone && _session.IsOver))
                    return new(canceled: true);

                _closedSource = new();
                FollowSessionEnd();
                return _closedSource.Token;
            }
        }
    }

    internal long LastBurst { get; set; } = long.MinValue / 2;

    /// <summary>
    /// Ends the stream immediately in both directions and informs the peer. Does not wait. When the stream has already ended, this only
    /// cancels <see cref="Closed"/>.
    /// </summary>
    public void Reset(uint code = 0) => Reset(code, new StreamResetException(code, isRemote: false));

    /// <summary>Like <see cref="Reset(uint)"/>, with a more specific error for the reads and flushes of this side.</summary>
    public void Reset(uint code, Exception reason) => End(reason, code);

    /// <summary>
    /// Completes both pipes, from any thread. With unread data, the stream is reset (RST). Otherwise the written data is still sent, then a FIN,
    /// within <see cref="YamuxOptions.StreamCloseTimeout"/>. A waiting read fails. Does not wait.
    /// </summary>
    public void Dispose()
    {
        // Complete the input first: when this resets the stream, no FIN may be sent before the RST, because the peer would see a normal end.
        _input.Abandon();
        _output.Abandon();
    }

    /// <inheritdoc cref="Dispose"/>
    public ValueTask DisposeAsync()
    {
        Dispose();
        return ValueTask.CompletedTask;
    }

    /// <summary>Ends the stream without informing the peer, because the peer has reset it or the session has ended.</summary>
    internal void Fail(Exception reason) => End(reason, resetCode: null);

    /// <summary>Called when the application accepts the stream. Returns false when the stream has already ended.</summary>
    internal bool TryAccept()
    {
        bool mustWake;
        lock (_session.Gate)
        {
            if (_failure is not null)
                return false;

            _isAccepted = true;
            _ackPending = true;
            mustWake = _session.Enqueue(this);
        }

        if (mustWake)
            _session.WakeOnPool();
        return true;
    }

    /// <summary>Handles the peer's acknowledgement of the stream.</summary>
    internal void OnAcknowledged()
    {
        lock (_session.Gate)
            ReturnAckSlot();
    }

    /// <summary>
    /// Whether the application completed both pipes longer ago than <paramref name="limit"/>, and the peer has still not ended the stream.
    /// </summary>
    internal bool HasLingered(TimeSpan limit)
    {
        lock (_session.Gate)
            return _completedAt != 0 && !_isGone && _failure is null && _session.Time.GetElapsedTime(_completedAt) >= limit;
    }

    private void End(Exception reason, uint? resetCode)
    {
        bool completeReceive, completeSend, abandoned, mustWake;
        CancellationTokenSource? closed;
        TaskCompletionSource? finished;
        lock (_session.Gate)
        {
            if (_session.IsOver && _resetPending is not null)
            {
                // The reset can no longer be sent, so the stream can be removed.
                _resetPending = null;
                Leave();
            }

            if (_failure is not null)
                return;
            if (_isGone)
            {
                _session.Cancel(MarkClosed()); // The callbacks run on another thread, without the gate.
                return;
            }

            _failure = reason;
            // When another thread is copying from or to a pipe, that thread completes the pipe afterwards. Its buffers must not return to the pool
            // before.
            completeReceive = !_isReceiving;
            completeSend = !_isSending;
            abandoned = !_isAccepted;
            finished = _finished;
            closed = MarkClosed();
            // The peer does not know a stream whose SYN was not sent, so it needs no reset.
            _resetPending = _synPending || _session.IsOver ? null : resetCode;
            if (_resetPending is null)
                Leave();
            mustWake = _session.Enqueue(this);
        }

        if (resetCode is { } code)
            _session.Observer.StreamReset?.Invoke(code, false);
        else if (reason is StreamResetException reset)
            _session.Observer.StreamReset?.Invoke(reset.Code, true);
        if (completeReceive)
            _receive.Writer.Complete(reason);
        if (completeSend)
            _send.Reader.Complete(reason);
        if (abandoned)
            ReturnBuffers();
        if (finished is not null)
            Fault(finished, reason);
        if (mustWake)
            _session.WakeOnPool();
        _session.Cancel(closed);
    }

    /// <summary>Completes the application's pipes, because no application code has got this stream.</summary>
    private void ReturnBuffers()
    {
        _receive.Reader.Complete();
        _send.Writer.Complete();
    }

    /// <summary>Removes the stream when both directions have ended and no data is unread. The caller must hold the gate.</summary>
    private CancellationTokenSource? LeaveIfDone()
    {
        if (_outputCompleted && _inputCompleted && _completedAt == 0)
            _completedAt = _session.Time.GetTimestamp();
        if (_failure is not null || !_finSent || !_remoteFinished)
            return null;

        var closed = _inputCompleted ? MarkClosed() : null;
        if (_inputCompleted || _window.UnreadBytes == 0)
            Leave();
        return closed;
    }

    /// <summary>Removes the stream from the session. Later frames for its id are skipped. The caller must hold the gate.</summary>
    private void Leave()
    {
        if (_isGone)
            return;

        _isGone = true;
        ReturnAckSlot();
        _window.Release();
        _session.Forget(this);
        FollowSessionEnd();
    }

    /// <summary>
    /// A session ends only the streams that it still has. A finished stream leaves earlier, so its <see cref="Closed"/> follows the session's
    /// token until the application completes the input. The caller must hold the gate.
    /// </summary>
    private void FollowSessionEnd()
    {
        if (_isGone && !_isClosed && _closedSource is not null)
            _sessionEnd = _session.CancelAtEnd(_closedSource);
    }

    private void ReturnAckSlot()
    {
        if (!_holdsAckSlot)
            return;

        _holdsAckSlot = false;
        _session.ReturnAckSlot();
    }

    private CancellationTokenSource? MarkClosed()
    {
        if (_isClosed)
            return null;

        _isClosed = true;
        _sessionEnd.Unregister();
        return _closedSource;
    }
}
