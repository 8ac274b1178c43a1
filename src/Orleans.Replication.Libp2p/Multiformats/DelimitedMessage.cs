using System.Buffers;
using System.Diagnostics.CodeAnalysis;
using System.IO.Pipelines;
using Google.Protobuf;

namespace Orleans.Replication.Libp2p.Multiformats;

/// <summary>Reads and writes protobuf messages with their length as a varint, as most libp2p protocols use them.</summary>
internal static class DelimitedMessage
{
    /// <summary>Writes a message, without a flush.</summary>
    internal static void Write(IBufferWriter<byte> output, IMessage message)
    {
        var size = message.CalculateSize();
        output.Advance(Varint.Write(output.GetSpan(Varint.MaxBytes), (ulong)size));
        message.WriteTo(output.GetSpan(size)[..size]);
        output.Advance(size);
    }

    /// <summary>Reads one message. All later bytes stay in the pipe.</summary>
    /// <exception cref="Libp2pException">The message is malformed or too long, or the stream ends before it is complete.</exception>
    internal static async ValueTask<T> ReadAsync<T>(PipeReader input, MessageParser<T> parser, int maxBytes, CancellationToken cancellationToken)
        where T : class, IMessage<T>
    {
        while (true)
        {
            var result = await input.ReadAsync(cancellationToken).ConfigureAwait(false);
            var buffer = result.Buffer;
            var consumed = buffer.End; // A malformed message is discarded, so that the stream can still be closed without a reset.
            T? message = null;
            try
            {
                var isComplete = TryRead(ref buffer, parser, maxBytes, out message);
                consumed = buffer.Start;
                if (isComplete)
                    return message!;
                if (result.IsCompleted)
                    throw new Libp2pException("The peer ended the stream before its message was complete.");
            }
            finally
            {
                input.AdvanceTo(consumed, message is null ? buffer.End : consumed);
            }
        }
    }

    /// <summary>Reads one message from the start of <paramref name="buffer"/> and removes it. Returns false when it is not complete yet.</summary>
    /// <exception cref="Libp2pException">The message is malformed or too long.</exception>
    internal static bool TryRead<T>(ref ReadOnlySequence<byte> buffer, MessageParser<T> parser, int maxBytes, [NotNullWhen(true)] out T? message)
        where T : class, IMessage<T>
    {
        message = null;
        Span<byte> prefix = stackalloc byte[Varint.MaxBytes];
        var window = buffer.Slice(0, Math.Min(buffer.Length, Varint.MaxBytes));
        window.CopyTo(prefix);
        var status = Varint.TryRead(prefix[..(int)window.Length], out var length, out var count);
        if (status == OperationStatus.InvalidData || length > (ulong)maxBytes)
            throw new Libp2pException($"A message of the peer has more than {maxBytes} bytes.");
        if (status == OperationStatus.NeedMoreData || buffer.Length < count + (int)length)
            return false;

        try
        {
            message = parser.ParseFrom(buffer.Slice(count, (int)length));
        }
        catch (InvalidProtocolBufferException error)
        {
            throw new Libp2pException("A message of the peer is malformed.", error);
        }

        buffer = buffer.Slice(count + (int)length);
        return true;
    }
}
