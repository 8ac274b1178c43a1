using System.Buffers;
using System.Diagnostics.CodeAnalysis;
using System.IO.Pipelines;
using System.Runtime.CompilerServices;
using Nethermind.Libp2p.Core;
using ReadResult = Nethermind.Libp2p.Core.ReadResult;

namespace Orleans.Replication.Nethermind.Library;

/// <summary>
/// Two pipes as a channel of the library, for one reader and any number of writers. Writes keep the order of their calls.
/// The library's own channel has no buffer, cannot be closed while a write waits, and is blocked by a cancelled read.
/// </summary>
/// <param name="input">The bytes to read.</param>
/// <param name="output">Receives the written bytes.</param>
/// <param name="ended">Ends all reads and writes. The tokens of single calls are ignored.</param>
[SuppressMessage("Design", "CA1001", Justification = "The semaphore has no wait handle, and the library may write at any time.")]
internal sealed class PipeChannel(PipeReader input, PipeWriter output, CancellationToken ended) : IChannel
{
    private readonly SemaphoreSlim _writing = new(1);
    private readonly TaskCompletionSource _closed = new();
    private int _waitingWrites;

    /// <summary>The longest read. The library allocates whatever length a peer announces.</summary>
    public int MaxReadBytes { get; set; } = ushort.MaxValue;

    /// <summary>True when a read or a write has failed, or has found the end.</summary>
    public bool HasEnded { get; private set; }

    public int WaitingWrites => Volatile.Read(ref _waitingWrites);

    public CancellationToken CancellationToken => ended;

    /// <summary>Creates two channels, each of which reads what the other one writes.</summary>
    public static (PipeChannel One, PipeChannel Other) CreatePair(CancellationToken ended)
    {
        var options = new PipeOptions(minimumSegmentSize: 16 * 1024, useSynchronizationContext: false);
        var (there, back) = (new Pipe(options), new Pipe(options));
        return (new(back.Reader, there.Writer, ended), new(there.Reader, back.Writer, ended));
    }

    public static ReadResult Ok(byte[] bytes) => new() { Result = IOResult.Ok, Data = new(bytes) };

    /// <summary>Waits for bytes or for the end. Returns false when <see cref="Interrupt"/> was called first.</summary>
    public async ValueTask<bool> WaitToReadAsync()
    {
        try
        {
            var read = await input.ReadAsync(ended).ConfigureAwait(false);
            var canRead = !read.Buffer.IsEmpty || read.IsCompleted;
            input.AdvanceTo(read.Buffer.Start);
            return canRead;
        }
        catch (Exception error) when (IsEnd(error))
        {
            return true;
        }
    }

    public void Interrupt() => input.CancelPendingRead();

    public async ValueTask<ReadResult> ReadAsync(
        int length, ReadBlockingMode blockingMode = ReadBlockingMode.WaitAll, CancellationToken token = default)
    {
        if (length < 0 || length > MaxReadBytes)
            return End();
        var bytes = blockingMode == ReadBlockingMode.WaitAll ? new byte[length] : null;
        try
        {
            for (var filled = 0; bytes is null || filled < bytes.Length;)
            {
                var read = await input.ReadAsync(ended).ConfigureAwait(false);
                var buffer = read.Buffer;
                if (bytes is null && !buffer.IsEmpty)
                    bytes = new byte[Math.Min(buffer.Length, length == 0 ? MaxReadBytes : length)];
                var taken = buffer.Slice(0, Math.Min(buffer.Length, (bytes?.Length ?? 0) - filled));
                taken.CopyTo(bytes.AsSpan(filled));
                filled += (int)taken.Length;
                var isOver = buffer.IsEmpty && read.IsCompleted;
                input.AdvanceTo(taken.End);
                if (isOver)
                    return End();
            }

            return Ok(bytes);
        }
        catch (Exception error) when (IsEnd(error))
        {
            return End();
        }
    }

    public ValueTask<IOResult> WriteAsync(ReadOnlySequence<byte> bytes, CancellationToken token = default) =>
        WriteAsync(bytes, isLast: false);

    public ValueTask<IOResult> WriteEofAsync(CancellationToken token = default) => WriteAsync(default, isLast: true);

    public async ValueTask CloseAsync()
    {
        await WriteEofAsync(CancellationToken.None).ConfigureAwait(false);
        _closed.TrySetResult();
    }

    public TaskAwaiter GetAwaiter() => _closed.Task.GetAwaiter();

    /// <summary>A pipe that was completed throws an <see cref="InvalidOperationException"/>.</summary>
    private static bool IsEnd(Exception error) => error is IOException or OperationCanceledException or InvalidOperationException;

    private async ValueTask<IOResult> WriteAsync(ReadOnlySequence<byte> bytes, bool isLast)
    {
        Interlocked.Increment(ref _waitingWrites);
        await _writing.WaitAsync(CancellationToken.None).ConfigureAwait(false);
        try
        {
            foreach (var part in bytes)
                output.Write(part.Span);
            if (isLast)
                await output.CompleteAsync().ConfigureAwait(false);
            else
                await output.FlushAsync(ended).ConfigureAwait(false);
            return IOResult.Ok;
        }
        catch (Exception error) when (IsEnd(error))
        {
            return End().Result;
        }
        finally
        {
            Interlocked.Decrement(ref _waitingWrites);
            _writing.Release();
        }
    }

    private ReadResult End()
    {
        HasEnded = true;
        return ReadResult.Ended;
    }
}
