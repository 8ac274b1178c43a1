using System.Buffers;
using System.IO.Pipelines;
using System.Runtime.CompilerServices;
using Google.Protobuf;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.Wire;

/// <summary>Reads and writes protobuf messages on a byte stream. Each message starts with its length as a varint. Supports one reader and one writer at a time.</summary>
internal sealed class MessageStream(IDuplexPipe pipe, int maxMessageBytes)
{
    private const int MaxVarintBytes = 5;

    private static readonly TimeSpan ReportInterval = TimeSpan.FromMilliseconds(50);

    /// <summary>Called again and again while the bytes of one message keep arriving. Not called for a message that arrives quickly.</summary>
    public (Action Report, TimeProvider Time)? Arriving { get; init; }

    /// <summary>Writes a message to the output buffer. <see cref="FlushAsync"/> sends it.</summary>
    /// <returns>The size of the message, in bytes.</returns>
    public int Write(IMessage message)
    {
        var size = message.CalculateSize();
        if (size > maxMessageBytes)
            throw new ProtocolViolationException($"A message of {size} bytes cannot be sent. The limit is {maxMessageBytes} bytes.");
        pipe.Output.Advance(Leb128.Write(pipe.Output.GetSpan(MaxVarintBytes), (ulong)size));
        message.WriteTo(pipe.Output);
        return size;
    }

    /// <summary>Sends all written messages.</summary>
    /// <exception cref="IOException">The other side has closed the connection.</exception>
    public async ValueTask FlushAsync(CancellationToken cancellationToken)
    {
        var result = await pipe.Output.FlushAsync(cancellationToken).ConfigureAwait(false);
        if (result.IsCompleted)
            throw new EndOfStreamException("The other side has stopped reading.");
        if (result.IsCanceled)
            throw new OperationCanceledException("Sending was cancelled.");
    }

    /// <summary>Waits for the next message.</summary>
    /// <returns>The message; null at the end of the stream.</returns>
    /// <exception cref="ProtocolViolationException">The bytes are not a valid message, the message is too large, or the stream ended within a message.</exception>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<T?> ReadAsync<T>(MessageParser<T> parser, CancellationToken cancellationToken) where T : class, IMessage<T>
    {
        long? reportedAt = null;
        while (true)
        {
            var result = await pipe.Input.ReadAsync(cancellationToken).ConfigureAwait(false);
            var buffer = result.Buffer;
            if (result.IsCanceled)
                throw new OperationCanceledException("Reading was cancelled.");
            if (TryReadFrame(ref buffer, out var frame))
            {
                try
                {
                    return parser.ParseFrom(frame);
                }
                catch (InvalidProtocolBufferException e)
                {
                    throw new ProtocolViolationException($"A frame of {frame.Length} bytes is not a valid {typeof(T).Name}: {e.Message}", e);
                }
                finally
                {
                    pipe.Input.AdvanceTo(buffer.Start);
                }
            }

            var pending = buffer.Length;
            pipe.Input.AdvanceTo(buffer.Start, buffer.End);
            if (result.IsCompleted)
                return pending == 0 ? null : throw new ProtocolViolationException($"The stream ended within a message, after {pending} bytes.");
            if (Arriving is var (report, time) && time.GetElapsedTime(reportedAt ??= time.GetTimestamp()) >= ReportInterval)
            {
                reportedAt = time.GetTimestamp();
                report();
            }
        }
    }

    private bool TryReadFrame(ref ReadOnlySequence<byte> buffer, out ReadOnlySequence<byte> frame)
    {
        frame = default;
        Span<byte> prefix = stackalloc byte[(int)Math.Min(buffer.Length, MaxVarintBytes)];
        buffer.Slice(0, prefix.Length).CopyTo(prefix);
        if (Leb128.TryRead(prefix, out var length, out var count) != OperationStatus.Done)
        {
            if (prefix.Length == MaxVarintBytes)
                throw new ProtocolViolationException("The length of a message is not a valid 32-bit varint.");
            return false;
        }

        if (length > (ulong)maxMessageBytes)
            throw new ProtocolViolationException($"The other side wants to send a message of {length} bytes. The limit is {maxMessageBytes} bytes.");
        if (buffer.Length - count < (long)length)
            return false;
        frame = buffer.Slice(count, (long)length);
        buffer = buffer.Slice(frame.End);
        return true;
    }
}

/// <summary>The protocol version that this software supports, and the limits for messages.</summary>
internal static class WireVersion
{
    public const uint Current = 2;

    /// <summary>The maximum size of a message without its commands, in bytes.</summary>
    public const int OverheadBytes = 64 << 10;

    /// <summary>
    /// The maximum size of a message between members, in bytes. It does not depend on settings. So a member accepts large messages even if it has not received the group's new
    /// limit for commands yet.
    /// </summary>
    public const int MaxMessageBytes = RaftGroupSettings.LargestCommandBytes + RaftOptions.LargestBatchBytes + OverheadBytes;
}

/// <summary>The other side has violated the protocol. The request or the whole connection fails.</summary>
internal sealed class ProtocolViolationException(string message, Exception? innerException = null) : IOException(message, innerException);
