using System.Buffers;
using System.Diagnostics.CodeAnalysis;
using System.IO.Pipelines;
using System.Runtime.CompilerServices;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Http.Features;
using Nethermind.Libp2p.Core;
using Orleans.Replication.Libp2p;
using ReadResult = Nethermind.Libp2p.Core.ReadResult;

namespace Orleans.Replication.Nethermind.Library;

/// <summary>
/// One stream: a <see cref="ConnectionContext"/> for the silo, and a channel for the library's Yamux. With the library's own
/// channel, a reset and a lost connection look like a normal end.
/// </summary>
internal sealed class MuxedStream : ConnectionContext, IDuplexPipe, IChannel, IDisposable
{
    /// <summary>Small, so that a heartbeat does not wait long for the frames of other streams.</summary>
    private const int MaxFrameBytes = 32 * 1024;

    /// <summary>How long a disposed stream waits for the peer's end after its own one, before it is reset.</summary>
    private static readonly TimeSpan Linger = TimeSpan.FromSeconds(2);

    /// <summary>Raft sends its entries in blocks of the segment size.</summary>
    private static readonly PipeOptions Sending = new(
        pauseWriterThreshold: 128 * 1024, resumeWriterThreshold: 64 * 1024, minimumSegmentSize: 64 * 1024, useSynchronizationContext: false);

    private static readonly PipeOptions Receiving = new(minimumSegmentSize: 16 * 1024, useSynchronizationContext: false);

    private readonly Muxer _muxer;
    private readonly Lock _lock = new();
    private readonly Pipe _received = new(Receiving);
    private readonly Pipe _sent = new(Sending);
    private readonly CancellationTokenSource _closed = new();
    private readonly TaskCompletionSource _released = new();
    private bool _hasFailed, _isDisposed, _isFinSent, _isFinReceived, _isInputOver, _isFlushing, _hasUnflushed;

    public MuxedStream(Muxer muxer, uint id) => (_muxer, Id, Transport, ConnectionClosed) = (muxer, id, this, _closed.Token);

    public uint Id { get; }

    public override string ConnectionId { get; set; } = Guid.NewGuid().ToString("N");

    public override IFeatureCollection Features { get; } = new FeatureCollection();

    public override IDictionary<object, object?> Items { get; set; } = new ConnectionItems();

    public override IDuplexPipe Transport { get; set; }

    public PipeReader Input => _received.Reader;

    public PipeWriter Output => _sent.Writer;

    /// <summary>Never cancelled: the library would then change its table of streams outside its read loop.</summary>
    CancellationToken IChannel.CancellationToken => CancellationToken.None;

    public override void Abort(ConnectionAbortedException abortReason) =>
        Fail(new StreamResetException(0, isRemote: false), sendsReset: true);

    /// <summary>Sends what was written, and drops what arrives from now on. Does not wait.</summary>
    public void Dispose()
    {
        bool mustLinger;
        lock (_lock)
        {
            if (_isDisposed)
                return;
            (_isDisposed, mustLinger) = (true, _isFinSent && !_isFinReceived && !_hasFailed);
            EndInput(new StreamResetException(0, isRemote: false));
            if (!_hasFailed)
                _sent.Writer.Complete(); // After a failure, a writer that has not noticed it may still use its buffer.
        }

        _ = _closed.CancelAsync();
        if (mustLinger)
            _ = LingerAsync();
    }

    public override ValueTask DisposeAsync()
    {
        Dispose();
        return base.DisposeAsync();
    }

    /// <summary>Ends both directions with an error. Data that the peer has ended with a FIN can still be read.</summary>
    public void Fail(IOException error, bool sendsReset)
    {
        _muxer.Remove(this, sendsReset); // First, so that the library's FIN is dropped.
        lock (_lock)
        {
            if (_hasFailed)
                return;
            _hasFailed = true;
            EndInput(error);
            _sent.Reader.CancelPendingRead();
            _sent.Reader.Complete(error);
        }

        _ = _closed.CancelAsync();
    }

    public void Lose() => Fail(new ConnectionResetException("The connection with the peer was lost."), sendsReset: false);

    public void OnFinSent()
    {
        bool isOver, mustLinger;
        lock (_lock)
            (_isFinSent, isOver, mustLinger) = (true, _isFinReceived, _isDisposed);
        if (isOver)
            Finish();
        else if (mustLinger)
            _ = LingerAsync();
    }

    /// <summary>Makes the library forget this stream, before this call returns.</summary>
    public void Release() => _released.TrySetResult();

    /// <summary>The library takes the next bytes to send.</summary>
    [SuppressMessage("Design", "CA1031", Justification = "The silo may complete its output with any exception.")]
    async ValueTask<ReadResult> IReader.ReadAsync(int length, ReadBlockingMode blockingMode, CancellationToken token)
    {
        try
        {
            while (true)
            {
                var read = await _sent.Reader.ReadAsync(CancellationToken.None).ConfigureAwait(false);
                lock (_lock)
                {
                    if (_hasFailed || (read.IsCompleted && read.Buffer.IsEmpty))
                        return ReadResult.Ended;
                    var taken = read.Buffer.Slice(0, Math.Min(read.Buffer.Length, MaxFrameBytes));
                    var bytes = taken.ToArray();
                    _sent.Reader.AdvanceTo(taken.End);
                    if (bytes.Length > 0)
                        return PipeChannel.Ok(bytes);
                }
            }
        }
        catch (Exception)
        {
            Abort();
            return ReadResult.Ended;
        }
    }

    /// <summary>
    /// The library delivers bytes without waiting for its earlier calls, and grants a whole new window for any that succeeds.
    /// So only one call succeeds while the silo is behind, when it has caught up. Otherwise a slow reader would fill the memory.
    /// </summary>
    ValueTask<IOResult> IWriter.WriteAsync(ReadOnlySequence<byte> bytes, CancellationToken token)
    {
        lock (_lock)
        {
            if (_isInputOver)
                return new(IOResult.Ok);
            foreach (var part in bytes)
                _received.Writer.Write(part.Span);
            _hasUnflushed = true;
            if (_isFlushing)
                return new(IOResult.Cancelled);
            _isFlushing = true;
        }

        return FlushAsync();
    }

    ValueTask<IOResult> IWriter.WriteEofAsync(CancellationToken token)
    {
        bool isOver;
        lock (_lock)
        {
            (_isFinReceived, isOver) = (true, _isFinSent);
            EndInput(error: null);
        }

        if (isOver)
            Finish();
        return new(IOResult.Ok);
    }

    ValueTask IChannel.CloseAsync()
    {
        Lose();
        return default;
    }

    TaskAwaiter IChannel.GetAwaiter() => _released.Task.GetAwaiter();

    private async ValueTask<IOResult> FlushAsync()
    {
        while (true)
        {
            Task flushing;
            lock (_lock)
            {
                _isFlushing = _hasUnflushed && !_isInputOver;
                if (!_isFlushing)
                    return IOResult.Ok;
                _hasUnflushed = false;
                flushing = FlushOnceAsync();
            }

            await flushing.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        // It throws when the silo has completed its input with an exception.
        async Task FlushOnceAsync() => await _received.Writer.FlushAsync().ConfigureAwait(false);
    }

    /// <summary>The caller must hold the lock.</summary>
    private void EndInput(IOException? error)
    {
        if (_isInputOver)
            return;
        _isInputOver = true;
        _received.Writer.CancelPendingFlush();
        _received.Writer.Complete(error);
    }

    private void Finish()
    {
        _muxer.Remove(this, sendsReset: false);
        _ = _closed.CancelAsync();
    }

    private async Task LingerAsync()
    {
        await _released.Task.WaitAsync(Linger).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ForceYielding);
        _muxer.Remove(this, sendsReset: true);
    }
}
