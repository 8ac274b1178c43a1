using System.Buffers;
using System.IO.Pipelines;
using System.Net;
using Microsoft.AspNetCore.Connections;

namespace Orleans.Replication.Simulator;

/// <summary>One end of a stream. Completing its output closes only that direction. An abort closes both.</summary>
internal sealed class StreamEnd : DefaultConnectionContext, IDuplexPipe
{
    private static readonly PipeOptions Unlimited = new(pauseWriterThreshold: 0, useSynchronizationContext: false);

    private readonly Simulation _sim;
    private readonly SimProcess _process;
    private readonly Pipe _input = new(Unlimited);
    private readonly Queue<Segment> _unsent = [];
    private readonly Queue<Segment> _arriving = [];
    private readonly CancellationTokenSource _closed = new();
    private readonly Action _forget;
    private readonly Action _receive;
    private readonly long _createdAtStep;
    private TaskCompletionSource? _room;
    private TimeSpan _lastArrival;
    private long _unsentBytes;

    /// <summary>The part of the first unsent segment that is on its way already.</summary>
    private int _offset;
    private bool _hasTurn;
    private bool _isClosed;
    private bool _hasInputEnded;

    public StreamEnd(Simulation sim, SimProcess process, Link link)
        : base(link.To.Id)
    {
        (_sim, _process, Link, _receive) = (sim, process, link, Receive);
        (Transport, Output, RemoteEndPoint) = (this, new Writer(this), new DnsEndPoint(link.To.Id, 0));
        ConnectionClosed = _closed.Token;
        _createdAtStep = sim.Scheduler.Steps;
        sim.Network.OpenStreams++;
        _forget = process.OnKill(OnKilled);
    }

    private enum Kind
    {
        Bytes,
        End,
        Reset,

        /// <summary>A reset, before which bytes were dropped.</summary>
        Broken,
    }

    public Link Link { get; }

    public StreamEnd Other { get; set; } = null!;

    public PipeReader Input => _input.Reader;

    public PipeWriter Output { get; }

    /// <summary>The unsent bytes of the oldest write.</summary>
    public int NextWriteBytes => _unsent.TryPeek(out var next) ? next.Bytes.Length - _offset : 0;

    /// <summary>
    /// A server that stops aborts its connections in the order of their hash codes. The default hash code differs between
    /// two runs of a seed.
    /// </summary>
    public override int GetHashCode() => _createdAtStep.GetHashCode();

    public override void Abort(ConnectionAbortedException abortReason)
    {
        if (_isClosed)
            return;

        // Small writes just before the abort still arrive, as they do in most transports.
        var isBroken = _unsentBytes > Link.PacketBytes;
        Close(abortReason, dropUnsent: isBroken);
        Enqueue(new(isBroken ? Kind.Broken : Kind.Reset, default));
    }

    public override ValueTask DisposeAsync()
    {
        Abort();
        return base.DisposeAsync();
    }

    public void SendReset() => Enqueue(new(Kind.Broken, default));

    /// <summary>Called by the link. Returns true if more is left to send.</summary>
    public bool SendNext(int bytes, TimeSpan delay)
    {
        if (_unsent.TryPeek(out var next))
        {
            Other._arriving.Enqueue(next with { Bytes = next.Bytes.Slice(_offset, bytes) });
            _lastArrival = TimeSpan.FromTicks(Math.Max(_lastArrival.Ticks, (_sim.Now + delay).Ticks));
            _sim.Scheduler.After(_lastArrival - _sim.Now, Other._process, Other._receive);
            _offset = _offset + bytes == next.Bytes.Length ? 0 : _offset + bytes;
            if (_offset == 0)
                _unsent.Dequeue();
            Account(-bytes);
        }

        return _hasTurn = _unsent.Count > 0;
    }

    private void Enqueue(Segment segment)
    {
        _unsent.Enqueue(segment);
        Account(segment.Bytes.Length);
        if (_hasTurn)
        {
            Link.Retry(this);
            return;
        }

        _hasTurn = true;
        Link.Add(this);
    }

    private void Account(long bytes)
    {
        _unsentBytes += bytes;
        Link.WaitingBytes += bytes;
        if (_room is not { } room || _unsentBytes > _sim.Network.SendBufferBytes)
            return;
        _room = null;
        _sim.Scheduler.After(TimeSpan.Zero, _process, room.SetResult);
    }

    private void Receive()
    {
        var segment = _arriving.Dequeue();
        if (_hasInputEnded && segment.Kind is Kind.Bytes or Kind.End)
            return;
        if (segment.Kind == Kind.Bytes)
            _ = _input.Writer.WriteAsync(segment.Bytes).AsTask();
        else if (segment.Kind == Kind.End)
            EndInput(null);
        else
            Close(segment.Kind == Kind.Broken ? new ConnectionResetException("The connection was reset.") : null, dropUnsent: true);
    }

    private void OnKilled()
    {
        if (!TryRelease(dropUnsent: true))
            return;
        if (Link.From.HasPower)
            SendReset();
        else
            _sim.Network.AddSilent(this);
    }

    private void Close(Exception? reason, bool dropUnsent)
    {
        if (!TryRelease(dropUnsent))
            return;
        _forget();
        EndInput(reason);

        // The reader gets the last bytes before the token ends it.
        _sim.Scheduler.After(Ms(0.1), _process, _closed.Cancel);
    }

    private bool TryRelease(bool dropUnsent)
    {
        if (_isClosed)
            return false;
        _isClosed = true;
        _sim.Network.OpenStreams--;
        if (dropUnsent)
        {
            _unsent.Clear();
            _offset = 0;
            Account(-_unsentBytes);
        }

        return true;
    }

    private void EndInput(Exception? reason)
    {
        if (!_hasInputEnded)
            _input.Writer.Complete(reason);
        _hasInputEnded = true;
    }

    private readonly record struct Segment(Kind Kind, ReadOnlyMemory<byte> Bytes);

    private sealed class Writer(StreamEnd end) : PipeWriter
    {
        private ArrayBufferWriter<byte> _buffer = new();

        public override bool CanGetUnflushedBytes => true;

        public override long UnflushedBytes => _buffer.WrittenCount;

        public override void Advance(int bytes) => _buffer.Advance(bytes);

        public override Memory<byte> GetMemory(int sizeHint = 0) => _buffer.GetMemory(sizeHint);

        public override Span<byte> GetSpan(int sizeHint = 0) => _buffer.GetSpan(sizeHint);

        public override void CancelPendingFlush()
        {
        }

        public override void Complete(Exception? exception = null)
        {
            Send();
            if (!end._isClosed)
                end.Enqueue(new(Kind.End, default));
        }

        public override async ValueTask<FlushResult> FlushAsync(CancellationToken cancellationToken = default)
        {
            Send();
            if (!end._isClosed && end._unsentBytes > end._sim.Network.SendBufferBytes)
                await (end._room ??= new()).Task.WaitAsync(cancellationToken);
            return new FlushResult(isCanceled: false, isCompleted: end._isClosed);
        }

        private void Send()
        {
            var isLarge = _buffer.WrittenCount > 64 << 10;
            if (!end._isClosed && _buffer.WrittenCount > 0)
                end.Enqueue(new(Kind.Bytes, isLarge ? _buffer.WrittenMemory : _buffer.WrittenSpan.ToArray()));
            if (isLarge)
                _buffer = new();
            else
                _buffer.ResetWrittenCount();
        }
    }
}
