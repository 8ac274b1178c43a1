using System.Buffers;
using System.Text.Json;

namespace Orleans.Replication.Data;

/// <summary>
/// Collects rows as JSON Lines, and sends them in chunks. It grows by blocks, so a large row needs only its own size.
/// Not thread-safe.
/// </summary>
internal sealed class RowBuffer(Stream destination) : IBufferWriter<byte>
{
    private const int BlockBytes = 256 << 10;

    private readonly Queue<byte[]> _full = [];
    private byte[] _block = new byte[BlockBytes];
    private int _used;

    public void Advance(int count) => _used += count;

    public Memory<byte> GetMemory(int sizeHint = 0)
    {
        if (_block.Length - _used < Math.Max(sizeHint, 1))
        {
            // A text asks for three times its size, so only the used part of the block is kept.
            _full.Enqueue(_block[.._used]);
            _used = 0;
            if (_block.Length < sizeHint)
                _block = new byte[sizeHint];
        }

        return _block.AsMemory(_used);
    }

    public Span<byte> GetSpan(int sizeHint = 0) => GetMemory(sizeHint).Span;

    /// <summary>Ends the row that <paramref name="json"/> has written. Sends the rows so far if they fill a chunk.</summary>
    public ValueTask EndRowAsync(Utf8JsonWriter json, CancellationToken cancellationToken)
    {
        json.Flush();
        json.Reset();
        this.Write("\n"u8);
        return _full.Count > 0 || _used >= BlockBytes / 2 ? FlushAsync(cancellationToken) : default;
    }

    public async ValueTask FlushAsync(CancellationToken cancellationToken)
    {
        while (_full.TryDequeue(out var block))
            await destination.WriteAsync(block, cancellationToken).ConfigureAwait(false);
        await destination.WriteAsync(_block.AsMemory(0, _used), cancellationToken).ConfigureAwait(false);
        _used = 0;
    }
}
