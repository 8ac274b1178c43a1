using System.Diagnostics;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Cli;

/// <summary>
/// Passes an answer on to a reader that may be slow, such as a pager. A silo pins its state for the answer, and gives
/// up if nothing is taken for 30 seconds. So the answer is taken at a minimum rate, and the excess waits in a file.
/// </summary>
/// <param name="reader">The destination. Its writes may block.</param>
/// <param name="scratch">The folder of the file; null for the temporary one. The file is created only if the reader falls behind.</param>
internal sealed class ReaderBacklog(Stream reader, string? scratch) : Stream
{
    private const int MinBytesPerSecond = 256 << 10;
    private const int BlockBytes = 64 << 10;

    private static readonly TimeSpan MaxPatience = TimeSpan.FromSeconds(2);

    /// <summary>How long the next write may wait for the reader. Each byte adds to it, and waiting uses it up.</summary>
    private TimeSpan _patience = MaxPatience;

    private Task _writing = Task.CompletedTask;
    private FileStream? _file;

    /// <summary>The part of the file that the reader has not received.</summary>
    private (long Start, long End) _backlog;

    public override bool CanRead => false;
    public override bool CanSeek => false;
    public override bool CanWrite => true;
    public override long Length => throw new NotSupportedException();
    public override long Position { get => throw new NotSupportedException(); set => throw new NotSupportedException(); }

    /// <exception cref="AdminException">The file cannot be written.</exception>
    public override async ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
    {
        var earned = TimeSpan.FromSeconds((double)buffer.Length / MinBytesPerSecond);
        _patience = TimeSpan.FromTicks(Math.Clamp((_patience + earned).Ticks, 0, MaxPatience.Ticks));
        var began = Stopwatch.GetTimestamp();
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        limit.CancelAfter(_patience);
        try
        {
            await FlushAsync(limit.Token).ConfigureAwait(false);
            BeginToWrite(buffer.ToArray());
        }
        catch (OperationCanceledException) when (limit.IsCancellationRequested && !cancellationToken.IsCancellationRequested)
        {
            Keep(buffer.Span);
        }

        _patience -= Stopwatch.GetElapsedTime(began);
    }

    /// <summary>Waits until the reader has taken everything.</summary>
    public override async Task FlushAsync(CancellationToken cancellationToken)
    {
        await _writing.WaitAsync(cancellationToken).ConfigureAwait(false);
        while (_backlog.Start < _backlog.End)
        {
            var block = new byte[Math.Min(BlockBytes, _backlog.End - _backlog.Start)];
            var length = RandomAccess.Read(_file!.SafeFileHandle, block, _backlog.Start);
            _backlog.Start += length > 0 ? length : throw new EndOfStreamException("A temporary file was shortened.");
            BeginToWrite(block.AsMemory(0, length));
            await _writing.WaitAsync(cancellationToken).ConfigureAwait(false);
        }

        _backlog = default;
    }

    public override void Flush() => throw new NotSupportedException();
    public override int Read(byte[] buffer, int offset, int count) => throw new NotSupportedException();
    public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();
    public override void SetLength(long value) => throw new NotSupportedException();
    public override void Write(byte[] buffer, int offset, int count) => throw new NotSupportedException();

    protected override void Dispose(bool disposing)
    {
        if (disposing)
            _file?.Dispose();
        base.Dispose(disposing);
    }

    private void BeginToWrite(ReadOnlyMemory<byte> bytes) => _writing = Task.Run(() => reader.WriteAsync(bytes).AsTask());

    private void Keep(ReadOnlySpan<byte> bytes)
    {
        try
        {
            _file ??= ScratchSpace.CreateFile(scratch);
            RandomAccess.Write(_file.SafeFileHandle, bytes, _backlog.End);
            _backlog.End += bytes.Length;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            throw new AdminException(
                ExitCodes.NotDone,
                $"The output is read slowly, and cannot wait in a file: {error.Message} Choose a folder with --scratch.",
                error);
        }
    }
}
