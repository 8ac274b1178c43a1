using System.Buffers;
using System.IO.Pipelines;
using System.Runtime.CompilerServices;

namespace Orleans.Replication.Providers.Clustering.Connections;

/// <summary>
/// A connection between silos without a proof, which can become a <see cref="SecuredPipe"/> while Orleans uses it. Closing it
/// instead would lose the calls that are on their way. Dispose of it after <see cref="SecureAsync"/> and Orleans have finished.
/// </summary>
/// <remarks>
/// Each end sends a pause between two of Orleans' messages, and then holds its output. When both pauses have arrived, the
/// connection is free for the handshake. A message begins with the lengths of its two parts. In the pause, both are -1.
/// </remarks>
internal sealed class PlainPipe : IDuplexPipe, IDisposable
{
    private const int PauseLength = -1;
    private const int MessageHeaderBytes = 2 * sizeof(int);

    private static readonly byte[] Pause = [.. Enumerable.Repeat(byte.MaxValue, MessageHeaderBytes)];

    private readonly IDuplexPipe _raw;

    /// <summary>The right to write. It begins with Orleans' preamble, so that no pause comes before that.</summary>
    private readonly SemaphoreSlim _turn = new(0, 1);
    private readonly TaskCompletionSource _peerHasPaused = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>Completes when <see cref="SecureAsync"/> has ended. The result is null after a failure.</summary>
    private readonly TaskCompletionSource<SecuredPipe?> _secured = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private bool _hasWritten;

    public PlainPipe(IDuplexPipe raw)
    {
        _raw = raw;
        Input = new Reader(raw.Input, this);
        Output = new CollectingWriter(raw.Output, SendAsync);
    }

    public PipeReader Input { get; }

    public PipeWriter Output { get; }

    /// <summary>Completes when the other end wants to secure the connection. Call <see cref="SecureAsync"/> then.</summary>
    public Task PeerHasPaused => _peerHasPaused.Task;

    /// <summary>Pauses both directions, runs the handshake, and continues. After a failure, nothing more is sent. Call it once.</summary>
    public async Task SecureAsync(Func<IDuplexPipe, Task<SecuredPipe>> handshake, CancellationToken cancellationToken)
    {
        var hasTurn = false;
        try
        {
            await _turn.WaitAsync(cancellationToken).ConfigureAwait(false);
            hasTurn = true;
            await _raw.Output.WriteAsync(Pause, cancellationToken).ConfigureAwait(false);
            await PeerHasPaused.WaitAsync(cancellationToken).ConfigureAwait(false);
            _secured.SetResult(await handshake(_raw).ConfigureAwait(false));
        }
        finally
        {
            _secured.TrySetResult(null);
            if (hasTurn)
                _turn.Release();
        }
    }

    public void Dispose()
    {
        if (_secured.Task is { IsCompleted: true, Result: { } secured })
            secured.Dispose();
        _raw.Input.Complete();
        _raw.Output.Complete();
        _turn.Dispose();
    }

    private async ValueTask<FlushResult> SendAsync(ReadOnlyMemory<byte> bytes, CancellationToken cancellationToken)
    {
        if (_hasWritten)
            await _turn.WaitAsync(cancellationToken).ConfigureAwait(false);
        _hasWritten = true;
        try
        {
            var pipe = _secured.Task.IsCompleted ? await _secured.Task.ConfigureAwait(false) : _raw;
            return pipe is null
                ? new FlushResult(isCanceled: false, isCompleted: true)
                : await pipe.Output.WriteAsync(bytes, cancellationToken).ConfigureAwait(false);
        }
        finally
        {
            _turn.Release();
        }
    }

    /// <summary>Gives Orleans the bytes before the pause, and then those of the secured connection.</summary>
    private sealed class Reader(PipeReader raw, PlainPipe owner) : PipeReader
    {
        private PipeReader? _secured;
        private ReadOnlySequence<byte> _buffer;

        /// <summary>The distance from the first unconsumed byte to the first header that was not read yet.</summary>
        private long _next;
        private bool _isPastPreamble;

        public override ValueTask<ReadResult> ReadAsync(CancellationToken cancellationToken = default) =>
            _secured?.ReadAsync(cancellationToken) ?? ReadPlainAsync(cancellationToken);

        public override bool TryRead(out ReadResult result)
        {
            result = default;
            return false;
        }

        public override void AdvanceTo(SequencePosition consumed) => AdvanceTo(consumed, consumed);

        public override void AdvanceTo(SequencePosition consumed, SequencePosition examined)
        {
            if (_secured is null)
                _next -= _buffer.Slice(_buffer.Start, consumed).Length;
            (_secured ?? raw).AdvanceTo(consumed, examined);
        }

        public override void CancelPendingRead() => raw.CancelPendingRead();

        public override void Complete(Exception? exception = null)
        {
        }

        [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
        private async ValueTask<ReadResult> ReadPlainAsync(CancellationToken cancellationToken)
        {
            var read = await raw.ReadAsync(cancellationToken).ConfigureAwait(false);
            _buffer = read.Buffer;
            if (!FindPause())
                return read;
            if (_next > 0 || read.IsCanceled)
                return new(_buffer.Slice(0, _next), read.IsCanceled, isCompleted: false);

            raw.AdvanceTo(_buffer.GetPosition(MessageHeaderBytes));
            owner._peerHasPaused.SetResult();
            var secured = await owner._secured.Task.ConfigureAwait(false) ?? throw new IOException("The silo has not proven its rights.");
            _secured = secured.Input;
            return await _secured.ReadAsync(cancellationToken).ConfigureAwait(false);
        }

        /// <summary>Moves <see cref="_next"/> over the messages that have begun to arrive. True if it stops at the pause.</summary>
        private bool FindPause()
        {
            var reader = new SequenceReader<byte>(_buffer);
            while (_buffer.Length - _next >= (_isPastPreamble ? MessageHeaderBytes : PortFrames.HeaderBytes))
            {
                reader.Advance(_next - reader.Consumed);
                var body = 0;
                reader.TryReadLittleEndian(out int head);
                if (_isPastPreamble)
                    reader.TryReadLittleEndian(out body);
                if (head == PauseLength && body == PauseLength)
                    return true;
                if (head < 0 || body < 0)
                    throw new InvalidDataException("The silo has sent a message with a negative length.");
                _next = reader.Consumed + head + body;
                _isPastPreamble = true;
            }

            return false;
        }
    }
}
