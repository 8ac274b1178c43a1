using System.Buffers;
using System.IO.Pipelines;
using Google.Protobuf;
using Orleans.Replication.Libp2p.Multiformats;

namespace Orleans.Replication.Network.Rpc;

/// <summary>The framing of messages: each is preceded by its length as a varint. An instance transfers the messages of one stream.</summary>
internal sealed class RpcStream(IDuplexPipe stream)
{
    private const int PartBytes = 64 << 10;

    private readonly Stream _input = stream.Input.AsStream(leaveOpen: true);

    /// <summary>
    /// Called for each part of a message but the last one, when it was sent or received. With it, a time limit can measure
    /// silence instead of the size of a message.
    /// </summary>
    public Action? Progressed { get; set; }

    /// <summary>Sends the result of <see cref="Frame"/>.</summary>
    /// <returns>False if the other end does not read any more.</returns>
    public async ValueTask<bool> WriteAsync(ReadOnlyMemory<byte> frame, CancellationToken cancellationToken)
    {
        for (; frame.Length > PartBytes; frame = frame[PartBytes..])
        {
            if ((await stream.Output.WriteAsync(frame[..PartBytes], cancellationToken).ConfigureAwait(false)).IsCompleted)
                return false;
            Progressed?.Invoke();
        }

        return !(await stream.Output.WriteAsync(frame, cancellationToken).ConfigureAwait(false)).IsCompleted;
    }

    /// <returns>The next message; null at the end of the stream.</returns>
    /// <exception cref="InvalidDataException">The bytes are not such a message, or are too many.</exception>
    public async ValueTask<T?> ReadAsync<T>(int maxBytes, CancellationToken cancellationToken)
        where T : class, IMessage<T>, new() =>
        await ReadLengthAsync(maxBytes, cancellationToken).ConfigureAwait(false) is { } length
            ? await ReadBodyAsync<T>(length, cancellationToken).ConfigureAwait(false)
            : null;

    /// <returns>The length of the next message, whose body is read next; null at the end of the stream.</returns>
    /// <exception cref="InvalidDataException">The message is too large, or the bytes are not a length.</exception>
    public async ValueTask<int?> ReadLengthAsync(int maxBytes, CancellationToken cancellationToken)
    {
        const int MaxVarintBytes = 5;
        var prefix = new byte[MaxVarintBytes];
        for (var read = 0; read < prefix.Length; read++)
        {
            if (await _input.ReadAsync(prefix.AsMemory(read, 1), cancellationToken).ConfigureAwait(false) == 0)
                return read == 0 ? null : throw new InvalidDataException("The stream ended within the length of a message.");
            var status = Varint.TryRead(prefix.AsSpan(0, read + 1), out var length, out _);
            if (status == OperationStatus.InvalidData)
                break;
            if (status == OperationStatus.Done && length > (ulong)maxBytes)
                throw new InvalidDataException($"A message has {length} bytes; the limit is {maxBytes}.");
            if (status == OperationStatus.Done)
                return (int)length;
        }

        throw new InvalidDataException("The length of a message is not a varint of 32 bits.");
    }

    /// <returns>The message behind its length.</returns>
    /// <exception cref="InvalidDataException">The bytes are not such a message, or the stream ended within it.</exception>
    public async ValueTask<T> ReadBodyAsync<T>(int length, CancellationToken cancellationToken)
        where T : class, IMessage<T>, new()
    {
        var bytes = new byte[length];
        try
        {
            for (var read = 0; read < length;)
            {
                if (read > 0)
                    Progressed?.Invoke();
                read += await _input.ReadAtLeastAsync(bytes.AsMemory(read), 1, true, cancellationToken).ConfigureAwait(false);
            }

            var message = new T();
            message.MergeFrom(bytes);
            return message;
        }
        catch (Exception error) when (error is InvalidProtocolBufferException or EndOfStreamException)
        {
            throw new InvalidDataException($"The stream does not have the {length} bytes of a {typeof(T).Name}.", error);
        }
    }

    /// <summary>
    /// Waits until the other end has closed its direction. Call it before disposing of the stream: otherwise the stream is reset, and an answer that the other end has not read yet is lost.
    /// </summary>
    /// <returns>False after a disconnection or a cancellation. After too much data, only the latter ends the wait.</returns>
    public async ValueTask<bool> WaitForEndAsync(long maxBytes, CancellationToken cancellationToken)
    {
        try
        {
            for (var read = 0L; read < maxBytes;)
            {
                var rest = await stream.Input.ReadAsync(cancellationToken).ConfigureAwait(false);
                read += rest.Buffer.Length;
                stream.Input.AdvanceTo(rest.Buffer.End);
                if (rest.IsCompleted)
                    return true;
            }

            // Read no more, but keep the stream. A reset would discard a refusal that is not sent yet.
            await Task.Delay(Timeout.InfiniteTimeSpan, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception error) when (error is IOException or OperationCanceledException)
        {
            // The other end has read the answer and reset the stream, or the time limit has passed.
        }

        return false;
    }

    /// <summary>Encodes several messages into one buffer, for a single write.</summary>
    public static byte[] Frame(params ReadOnlySpan<IMessage> messages)
    {
        var length = 0;
        foreach (var message in messages)
        {
            var size = message.CalculateSize();
            length += CodedOutputStream.ComputeLengthSize(size) + size;
        }

        var frame = new byte[length];
        using var output = new CodedOutputStream(frame);
        foreach (var message in messages)
            output.WriteMessage(message);
        return frame;
    }
}
