using System.IO.Pipelines;

namespace Orleans.Replication.Raft.Tests.Wire;

/// <summary>One end of a connection. The test controls the incoming bytes, and can read the outgoing bytes.</summary>
internal sealed class BytePipe : IDuplexPipe
{
    private readonly Pipe _in = new(new PipeOptions(pauseWriterThreshold: 0));
    private readonly Pipe _out = new(new PipeOptions(pauseWriterThreshold: 0));

    public PipeReader Input => _in.Reader;

    public PipeWriter Output => _out.Writer;

    /// <summary>Delivers bytes to the reader.</summary>
    public async Task ArriveAsync(ReadOnlyMemory<byte> bytes) => await _in.Writer.WriteAsync(bytes);

    /// <summary>Delivers bytes in parts of the given sizes, and then the end of the stream.</summary>
    public async Task ArriveInPiecesAsync(ReadOnlyMemory<byte> bytes, IReadOnlyList<int> sizes)
    {
        for (var i = 0; !bytes.IsEmpty; i++)
        {
            var size = Math.Min(bytes.Length, sizes[i % sizes.Count]);
            await ArriveAsync(bytes[..size]);
            bytes = bytes[size..];
            await Task.Yield();
        }

        End();
    }

    /// <summary>Ends the incoming stream.</summary>
    public void End() => _in.Writer.Complete();

    /// <summary>Returns all bytes that were sent so far.</summary>
    public byte[] Sent()
    {
        if (!_out.Reader.TryRead(out var result))
            return [];
        var bytes = System.Buffers.BuffersExtensions.ToArray(result.Buffer);
        _out.Reader.AdvanceTo(result.Buffer.Start);
        return bytes;
    }
}
