using System.IO.Pipelines;
using System.Threading.Channels;
using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.Logging;

namespace Orleans.Replication.Libp2p.Yamux;

/// <summary>
/// A yamux session (<c>/yamux/1.0.0</c>): carries many streams over one ordered transport. The session owns both pipes of the transport, and
/// completes them when it ends.
/// </summary>
/// <remarks>
/// The session has three loops. The read loop never waits for the writer. The write loop is the only user of the transport's output. The keep-alive
/// loop detects lost connections. They share <see cref="Gate"/>, which guards the fields of the session, its queue and its streams. The gate is never
/// held during an await, a copy, or a call to the transport.
/// </remarks>
internal sealed partial class YamuxSession : IAsyncDisposable
{
    /// <summary>Maximum number of open streams without the peer's acknowledgement. The same as in go-yamux and rust-yamux.</summary>
    private const int AckBacklog = 256;

    private readonly IDuplexPipe _transport;
    private readonly ILogger _logger;
    private readonly Dictionary<uint, YamuxStream> _streams = [];
    private readonly SendQueue _queue = new();
    private readonly Channel<YamuxStream> _accepted;
    private readonly SemaphoreSlim _ackSlots = new(AckBacklog, AckBacklog);
    private readonly CancellationTokenSource _closed = new();
    private readonly CancellationTokenSource _stopReading = new();
    private readonly CancellationTokenSource _stopWriting;
    private Task? _running;
    private KeepAlive _keepAlive;
    private long _activeAt;
    private Exception? _error;
    private bool _isClosing;
    private uint _nextId;
    private int _inboundCount;
    private int _outboundCount;

    /// <summary>Creates a session. It does nothing before <see cref="Start"/>.</summary>
    /// <param name="transport">The secured connection.</param>
    /// <param name="initiator">Whether this side dialled the connection. Its streams then have odd ids.</param>
    /// <param name="options">Windows, limits and timeouts. They must not change afterwards.</param>
    /// <param name="logger">The logger for protocol errors and refusals. Payload is never logged.</param>
    /// <param name="time">The clock for the keep-alive, timeouts and round-trip times.</param>
    /// <param name="observer">Receives measurements. Default: none.</param>
    /// <exception cref="ArgumentException">An option is invalid.</exception>
    public YamuxSession(
        IDuplexPipe transport, bool initiator, YamuxOptions options, ILogger logger, TimeProvider time, YamuxObserver? observer = null)
    {
        options.Validate();
        _transport = transport;
        _logger = logger;
        _nextId = initiator ? 1u : 2u;
        IsInitiator = initiator;
        Options = options;
        Time = time;
        Observer = observer ?? YamuxObserver.None;
        Closed = _closed.Token;
        _keepAlive = new KeepAlive(options.KeepAliveInterval, options.KeepAliveTimeout);
        _activeAt = time.GetTimestamp();
        _stopWriting = new(Timeout.InfiniteTimeSpan, time);
        WindowBudget = new(options.MaxConnectionWindowBytes);
        SendPipeOptions = new(
            pauseWriterThreshold: options.MaxUnsentBytes,
            resumeWriterThreshold: options.MaxUnsentBytes / 2,
            minimumSegmentSize: 64 * 1024,
            useSynchronizationContext: false);
        _accepted = Channel.CreateBounded<YamuxStream>(new BoundedChannelOptions(options.AcceptBacklog) { FullMode = BoundedChannelFullMode.Wait });
    }

    public bool IsInitiator { get; }

    /// <summary>Cancelled when the session has ended. All its streams have failed then.</summary>
    public CancellationToken Closed { get; }

    /// <summary>Why the session ended; null while it is open, and after a normal close by either side.</summary>
    public Exception? Error
    {
        get
        {
            lock (Gate)
                return _error;
        }
    }

    /// <summary>The last time a stream was opened or transferred data; the time of creation when there was none.</summary>
    public long ActiveAt => Volatile.Read(ref _activeAt);

    /// <summary>The keep-alive settings. A change takes effect at the next timer tick, at most a quarter of the interval later.</summary>
    public KeepAlive KeepAlive
    {
        get => Volatile.Read(ref _keepAlive);
        set => Volatile.Write(ref _keepAlive, value);
    }

    /// <summary>The number of open streams, in both directions.</summary>
    public int StreamCount
    {
        get
        {
            lock (Gate)
                return _streams.Count;
        }
    }

    /// <summary>Whether the session has ended. The caller must hold the gate.</summary>
    internal bool IsOver { get; private set; }

    /// <summary>The smoothed round-trip time; zero before the first answer to a ping. The caller must hold the gate.</summary>
    internal TimeSpan RoundTrip { get; private set; }

    internal Lock Gate { get; } = new();

    internal YamuxOptions Options { get; }

    internal TimeProvider Time { get; }

    internal YamuxObserver Observer { get; }

    internal WindowBudget WindowBudget { get; }

    internal PipeOptions SendPipeOptions { get; }

    /// <summary>Starts reading, writing and the keep-alive. Can be called only once.</summary>
    public void Start()
    {
        lock (Gate)
        {
            if (_running is not null)
                throw new InvalidOperationException("The session has already been started.");

            // The loops run longer than the caller, so they must not keep its execution context.
            using (ExecutionContext.SuppressFlow())
                _running = Task.Run(RunAsync);
        }
    }

    /// <summary>
    /// Opens a stream without a round trip: the SYN is sent with the first data, or with the first read. Waits only while the peer has not
    /// acknowledged 256 open streams.
    /// </summary>
    /// <exception cref="StreamLimitExceededException"><see cref="YamuxOptions.MaxOutboundStreams"/> streams are open.</exception>
    /// <exception cref="ConnectionResetException">The session has ended, or is closing.</exception>
    public ValueTask<YamuxStream> OpenStreamAsync(CancellationToken cancellationToken = default)
    {
        if (cancellationToken.IsCancellationRequested)
            return ValueTask.FromCanceled<YamuxStream>(cancellationToken);
        return _ackSlots.Wait(0, CancellationToken.None) ? new(Open()) : OpenAfterWaitAsync(cancellationToken);
    }

    /// <summary>Waits for a stream that the peer opens. Returns null when the session has ended.</summary>
    public async ValueTask<YamuxStream?> AcceptStreamAsync(CancellationToken cancellationToken = default)
    {
        var reader = _accepted.Reader;
        while (await reader.WaitToReadAsync(cancellationToken).ConfigureAwait(false))
        {
            while (reader.TryRead(out var stream))
            {
                if (stream.TryAccept())
                    return stream;
            }
        }

        return null;
    }

    /// <summary>
    /// Queues a stream if it has something to send. Returns true when the caller must wake the writer after releasing the gate. The caller must hold
    /// the gate.
    /// </summary>
    internal bool Enqueue(YamuxStream stream)
    {
        if (IsOver || !stream.IsReady)
            return false;

        _queue.Add(stream);
        return TakeWake();
    }

    /// <summary>Queues a stream again after its turn. The caller must hold the gate.</summary>
    internal void EnqueueFromWriter(YamuxStream stream)
    {
        if (!IsOver && stream.IsReady)
            _queue.Add(stream);
    }

    /// <summary>Removes a stream. The caller must hold the gate.</summary>
    internal void Forget(YamuxStream stream)
    {
        SendQueue.Remove(stream);
        if (!_streams.Remove(stream.Id))
            return;

        if (stream.IsLocal)
            _outboundCount--;
        else
            _inboundCount--;
    }

    internal void ReturnAckSlot() => _ackSlots.Release();

    private async ValueTask<YamuxStream> OpenAfterWaitAsync(CancellationToken cancellationToken)
    {
        using var either = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, Closed);
        try
        {
            await _ackSlots.WaitAsync(either.Token).ConfigureAwait(false);
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            throw OverException(Error);
        }

        return Open();
    }

    /// <summary>Adds a stream of this side. The caller has already taken an acknowledgement slot, which is released on failure.</summary>
    private YamuxStream Open()
    {
        try
        {
            lock (Gate)
            {
                if (IsOver || _isClosing)
                    throw OverException(_error);
                if (_outboundCount >= Options.MaxOutboundStreams)
                    throw new StreamLimitExceededException(Options.MaxOutboundStreams);
                if (_nextId > uint.MaxValue - 2)
                    throw new ConnectionResetException("The session has used all its stream ids. Open a new connection.");

                var stream = new YamuxStream(this, _nextId, isLocal: true);
                _nextId += 2;
                _streams.Add(stream.Id, stream);
                _outboundCount++;
                return stream;
            }
        }
        catch
        {
            ReturnAckSlot();
            throw;
        }
    }

    // Log messages. They never contain payload.

    [LoggerMessage(3001, LogLevel.Warning, "The peer violated the yamux protocol. The session ends: {Problem}")]
    private partial void LogProtocolError(string problem);

    [LoggerMessage(3002, LogLevel.Debug, "The yamux session ended with {StreamCount} open streams.")]
    private partial void LogEnded(Exception? error, int streamCount);

    [LoggerMessage(3003, LogLevel.Debug, "Inbound stream {StreamId} was refused: too many streams are open or wait to be accepted.")]
    private partial void LogRefused(uint streamId);

    [LoggerMessage(3004, LogLevel.Warning, "Stream {StreamId} is reset: its reader needs more than {Bytes} bytes at once, but the stream's window cannot grow further.")]
    internal partial void LogMessageTooLarge(uint streamId, long bytes);

    [LoggerMessage(3005, LogLevel.Error, "A callback for the end of a stream or session threw an exception.")]
    private partial void LogCallbackFailed(Exception error);

    [LoggerMessage(3006, LogLevel.Debug, "The transport of an ended yamux session could not be released.")]
    private partial void LogReleaseFailed(Exception error);
}

/// <summary>Receives measurements of a session. The callbacks must not block or throw.</summary>
internal sealed class YamuxObserver
{
    internal static readonly YamuxObserver None = new();

    /// <summary>Called when a ping was answered, with the round-trip time.</summary>
    internal Action<TimeSpan>? RoundTripMeasured { get; init; }

    /// <summary>Called when a stream was reset, with the code, and true when the peer reset it.</summary>
    internal Action<uint, bool>? StreamReset { get; init; }
}
