using System.Buffers;
using System.Diagnostics.CodeAnalysis;
using System.IO.Pipelines;
using System.Runtime.CompilerServices;

namespace Orleans.Replication.Libp2p.Transport;

/// <summary>
/// A pipe reader with one pooled array. Unconsumed data is always contiguous, so that frames can be parsed and decrypted without copying. Reads
/// normally allocate no memory.
/// </summary>
/// <remarks>
/// The array grows only when the consumer has examined all data and consumed nothing. Its size is therefore limited by the consumer's longest frame.
/// </remarks>
/// <typeparam name="TReceived">The result of one read from the layer below.</typeparam>
[SuppressMessage("Design", "CA1001", Justification = "Complete disposes the fields.")]
internal abstract class ContiguousPipeReader<TReceived>(int initialBytes) : PipeReader
{
    private byte[]? _array;
    private int _start;
    private int _end;
    private bool _needsMore = true;
    private bool _ended;
    private bool _completed;
    private bool _cancelNext;
    private CancellationTokenSource _cancelPending = new();
    private readonly Lock _cancelLock = new();

    /// <inheritdoc/>
    public sealed override ValueTask<ReadResult> ReadAsync(CancellationToken cancellationToken = default)
    {
        ObjectDisposedException.ThrowIf(_completed, this);
        cancellationToken.ThrowIfCancellationRequested();
        return TryGetResult(out var result) ? new ValueTask<ReadResult>(result) : FillThenReadAsync(cancellationToken);
    }

    /// <inheritdoc/>
    public sealed override bool TryRead(out ReadResult result)
    {
        ObjectDisposedException.ThrowIf(_completed, this);
        return TryGetResult(out result);
    }

    /// <inheritdoc/>
    public sealed override void AdvanceTo(SequencePosition consumed) => AdvanceTo(consumed, consumed);

    /// <inheritdoc/>
    public sealed override void AdvanceTo(SequencePosition consumed, SequencePosition examined)
    {
        if (_array is null)
            return; // No data was read yet.

        var start = consumed.GetInteger() & int.MaxValue;
        var seen = examined.GetInteger() & int.MaxValue;
        ArgumentOutOfRangeException.ThrowIfLessThan(start, _start, nameof(consumed));
        ArgumentOutOfRangeException.ThrowIfGreaterThan(seen, _end, nameof(examined));
        ArgumentOutOfRangeException.ThrowIfGreaterThan(start, seen, nameof(consumed));
        _start = start;
        _needsMore = seen == _end;
        if (_start == _end)
        {
            _start = _end = 0;
            _array = ContiguousPipe.KeepIfSmall(_array);
        }
    }

    /// <inheritdoc/>
    public sealed override void CancelPendingRead()
    {
        lock (_cancelLock)
        {
            if (_completed)
                return;
            _cancelNext = true;
            _cancelPending.Cancel();
        }
    }

    /// <inheritdoc/>
    public sealed override void Complete(Exception? exception = null)
    {
        if (_completed)
            return;

        lock (_cancelLock)
        {
            _completed = true;
            _cancelPending.Dispose();
        }

        if (_array is not null)
            ArrayPool<byte>.Shared.Return(_array);
        _array = null;
    }

    /// <summary>Starts one read from the layer below.</summary>
    protected abstract ValueTask<TReceived> ReceiveAsync(CancellationToken cancellationToken);

    /// <summary>Adds the received data with <see cref="Commit"/>. Returns false at the end of the data.</summary>
    protected abstract bool Take(TReceived received);

    /// <summary>Returns the exception to throw for a failed read; null to throw the original one.</summary>
    protected virtual Exception? Translate(Exception error) => null;

    /// <summary>Returns free space after the unconsumed data, at least <paramref name="minimum"/> bytes.</summary>
    protected Memory<byte> GetFree(int minimum)
    {
        _array ??= ArrayPool<byte>.Shared.Rent(initialBytes);
        if (_array.Length - _end < minimum)
        {
            var waiting = _end - _start;
            var target = waiting + minimum > _array.Length ? ArrayPool<byte>.Shared.Rent(Math.Max(waiting + minimum, 2 * _array.Length)) : _array;
            Buffer.BlockCopy(_array, _start, target, 0, waiting);
            if (target != _array)
                ArrayPool<byte>.Shared.Return(_array);
            (_array, _start, _end) = (target, 0, waiting);
        }

        return _array.AsMemory(_end);
    }

    protected void Commit(int count)
    {
        _end += count;
        _needsMore &= count == 0;
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<ReadResult> FillThenReadAsync(CancellationToken cancellationToken)
    {
        ReadResult result;
        var registration = cancellationToken.UnsafeRegister(static state => ((CancellationTokenSource)state!).Cancel(), _cancelPending);
        try
        {
            while (!TryGetResult(out result))
                _ended = !Take(await ReceiveAsync(_cancelPending.Token).ConfigureAwait(false));
        }
        catch (OperationCanceledException) when (_cancelPending.IsCancellationRequested)
        {
            cancellationToken.ThrowIfCancellationRequested();
            TryGetResult(out result); // CancelPendingRead was called, so this returns a cancelled result.
        }
        catch (Exception error) when (Translate(error) is { } translated)
        {
            throw translated;
        }
        finally
        {
            await registration.DisposeAsync().ConfigureAwait(false);
            RenewCancellation();
        }

        return result;
    }

    private bool TryGetResult(out ReadResult result)
    {
        var canceled = Volatile.Read(ref _cancelNext);
        if (!canceled && !_ended && _needsMore)
        {
            result = default;
            return false;
        }

        if (canceled)
        {
            Volatile.Write(ref _cancelNext, false);
            RenewCancellation();
        }

        result = new ReadResult(_array is null ? default : new ReadOnlySequence<byte>(_array, _start, _end - _start), canceled, _ended);
        return true;
    }

    private void RenewCancellation()
    {
        lock (_cancelLock)
        {
            if (!_cancelNext && !_completed && _cancelPending.IsCancellationRequested)
            {
                _cancelPending.Dispose();
                _cancelPending = new CancellationTokenSource();
            }
        }
    }
}

/// <summary>
/// A pipe writer that buffers data in one pooled array. A flush sends all of it at once. A flush that fails or is cancelled may have sent a part of
/// the data, so all later flushes fail.
/// </summary>
internal abstract class ContiguousPipeWriter(int initialBytes) : PipeWriter
{
    private byte[]? _array;
    private int _count;
    private bool _completed;
    private Exception? _failure;

    /// <inheritdoc/>
    public sealed override bool CanGetUnflushedBytes => true;

    /// <inheritdoc/>
    public sealed override long UnflushedBytes => _count;

    /// <summary>The result of a flush. <see cref="SendAsync"/> sets it if the layer below is a pipe.</summary>
    protected FlushResult Outcome { get; set; }

    /// <inheritdoc/>
    public sealed override Memory<byte> GetMemory(int sizeHint = 0)
    {
        ObjectDisposedException.ThrowIf(_completed, this);
        var array = _array ??= ArrayPool<byte>.Shared.Rent(Math.Max(initialBytes, sizeHint));
        var needed = Math.Max(sizeHint, 1);
        if (array.Length - _count < needed)
        {
            _array = ArrayPool<byte>.Shared.Rent(Math.Max(_count + needed, 2 * array.Length));
            Buffer.BlockCopy(array, 0, _array, 0, _count);
            ArrayPool<byte>.Shared.Return(array);
        }

        return _array.AsMemory(_count);
    }

    /// <inheritdoc/>
    public sealed override Span<byte> GetSpan(int sizeHint = 0) => GetMemory(sizeHint).Span;

    /// <inheritdoc/>
    public sealed override void Advance(int bytes)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(bytes);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(bytes, (_array?.Length ?? 0) - _count);
        _count += bytes;
    }

    /// <inheritdoc/>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public sealed override async ValueTask<FlushResult> FlushAsync(CancellationToken cancellationToken = default)
    {
        ObjectDisposedException.ThrowIf(_completed, this);
        if (_failure is not null)
            throw new IOException("An earlier write to this connection failed. It is unknown which data the remote peer has received.", _failure);
        if (_count == 0)
            return default;

        try
        {
            await SendAsync(_array.AsMemory(0, _count), cancellationToken).ConfigureAwait(false);
            _count = 0;
            _array = ContiguousPipe.KeepIfSmall(_array);
            return Outcome;
        }
        catch (Exception error)
        {
            _failure = error;
            throw;
        }
    }

    /// <inheritdoc/>
    public sealed override void CancelPendingFlush() =>
        throw new NotSupportedException("Cancelling a flush would break the connection. Use the cancellation token of the flush to do so.");

    /// <inheritdoc/>
    public sealed override void Complete(Exception? exception = null)
    {
        if (_completed)
            return;

        _completed = true;
        if (_array is not null)
            ArrayPool<byte>.Shared.Return(_array);
        _array = null;
    }

    /// <summary>Sends all bytes. The buffer is reused when the task completes.</summary>
    protected abstract ValueTask SendAsync(ReadOnlyMemory<byte> bytes, CancellationToken cancellationToken);
}

file static class ContiguousPipe
{
    private const int MaxKeptBytes = 1 << 20;

    /// <summary>Returns an empty array to the pool if one large message has made it grow. A connection may last for months.</summary>
    public static byte[]? KeepIfSmall(byte[]? array)
    {
        if (array is not { Length: > MaxKeptBytes })
            return array;
        ArrayPool<byte>.Shared.Return(array);
        return null;
    }
}
