using System.Buffers;
using System.Buffers.Binary;
using System.IO.Pipelines;

namespace Orleans.Replication.Providers.Clustering.Connections;

/// <summary>
/// The first bytes on Orleans' two ports, with which both ends agree on Noise (docs/internals/mechanisms.md). A frame has the
/// form of Orleans' preamble: a little-endian length of four bytes, and then the content.
/// </summary>
internal static class PortFrames
{
    public const int HeaderBytes = sizeof(int);

    /// <summary>Orleans' limit for its preamble.</summary>
    public const int MaxContentBytes = 1024;

    /// <summary>Asks for Noise, or agrees to it. It is as long as the greeting of <see cref="ClusterHandshake"/>.</summary>
    public static ReadOnlyMemory<byte> Noise { get; } = "/orleans/noise/1.0.0"u8.ToArray();

    public static async Task WriteAsync(PipeWriter output, ReadOnlyMemory<byte> content, CancellationToken cancellationToken)
    {
        var frame = new byte[HeaderBytes + content.Length];
        BinaryPrimitives.WriteInt32LittleEndian(frame, content.Length);
        content.CopyTo(frame.AsMemory(HeaderBytes));
        await output.WriteAsync(frame, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Returns the content of the next frame, and leaves the frame in the input.</summary>
    /// <exception cref="IOException">The connection has ended, or the bytes are not a frame.</exception>
    public static async Task<byte[]> PeekAsync(PipeReader input, CancellationToken cancellationToken)
    {
        var header = await ReceiveAsync(input, HeaderBytes, consumes: false, cancellationToken).ConfigureAwait(false);
        var length = BinaryPrimitives.ReadInt32LittleEndian(header);
        if (length is < 0 or > MaxContentBytes)
            throw new IOException("The peer does not speak the protocol of this port. Check the port, and that both ends agree on TLS.");
        var frame = await ReceiveAsync(input, HeaderBytes + length, consumes: false, cancellationToken).ConfigureAwait(false);
        return frame[HeaderBytes..];
    }

    /// <exception cref="IOException">The connection has ended.</exception>
    public static Task<byte[]> ReadAsync(PipeReader input, int count, CancellationToken cancellationToken) =>
        ReceiveAsync(input, count, consumes: true, cancellationToken);

    /// <summary>
    /// Waits until a refused peer closes the connection, or until the token is cancelled. If this end closed first, the peer could
    /// report that instead of the reason.
    /// </summary>
    public static async Task WaitForEndAsync(PipeReader input, CancellationToken cancellationToken)
    {
        await DiscardAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

        async Task DiscardAsync()
        {
            ReadResult read;
            do
            {
                read = await input.ReadAsync(cancellationToken).ConfigureAwait(false);
                input.AdvanceTo(read.Buffer.End);
            }
            while (!read.IsCompleted && !read.IsCanceled);
        }
    }

    private static async Task<byte[]> ReceiveAsync(PipeReader input, int count, bool consumes, CancellationToken cancellationToken)
    {
        var buffer = (await input.ReadAtLeastAsync(count, cancellationToken).ConfigureAwait(false)).Buffer;
        if (buffer.Length < count)
            throw new EndOfStreamException("The peer closed the connection before its greeting.");
        var bytes = buffer.Slice(0, count).ToArray();
        input.AdvanceTo(consumes ? buffer.GetPosition(count) : buffer.Start);
        return bytes;
    }
}
