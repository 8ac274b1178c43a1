using System.Buffers;
using System.IO.Pipelines;

namespace Orleans.Replication.Providers.Clustering.Connections;

/// <summary>Collects what Orleans writes, and passes it to a function at each flush. That function chooses where the bytes go.</summary>
/// <param name="raw">The output of the connection. The caller completes it.</param>
/// <param name="send">Sends the bytes. They are valid until it has finished.</param>
internal sealed class CollectingWriter(PipeWriter raw, Func<ReadOnlyMemory<byte>, CancellationToken, ValueTask<FlushResult>> send)
    : PipeWriter
{
    private const int MaxKeptBytes = 1 << 20;

    private ArrayBufferWriter<byte> _buffer = new();

    public override Memory<byte> GetMemory(int sizeHint = 0) => _buffer.GetMemory(sizeHint);

    public override Span<byte> GetSpan(int sizeHint = 0) => _buffer.GetSpan(sizeHint);

    public override void Advance(int bytes) => _buffer.Advance(bytes);

    public override async ValueTask<FlushResult> FlushAsync(CancellationToken cancellationToken = default)
    {
        var result = await send(_buffer.WrittenMemory, cancellationToken).ConfigureAwait(false);
        if (_buffer.Capacity > MaxKeptBytes)
            _buffer = new();
        else
            _buffer.ResetWrittenCount();
        return result;
    }

    public override void CancelPendingFlush() => raw.CancelPendingFlush();

    public override void Complete(Exception? exception = null)
    {
    }
}
