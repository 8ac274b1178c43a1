using System.Buffers;
using System.Buffers.Binary;
using System.IO.Pipelines;
using System.Runtime.CompilerServices;
using Orleans.Replication.Libp2p.Identity;
using Orleans.Replication.Libp2p.Transport;

namespace Orleans.Replication.Libp2p.Security;

/// <summary>
/// A connection secured by Noise. Written data is buffered as plaintext; a flush encrypts all of it into frames of maximum size and sends them at
/// once. Received frames are decrypted directly from the receive buffer. Neither direction allocates memory for each frame.
/// </summary>
internal sealed class NoiseConnection : SecureConnection
{
    private const int PlaintextBufferBytes = 64 * 1024;

    private readonly NoiseCipherState _send;
    private readonly NoiseCipherState _receive;

    internal NoiseConnection(
        IDuplexPipe raw, NoiseCipherState send, NoiseCipherState receive, PublicKey remotePublicKey, ProtocolId? earlyMuxer = null)
        : base(remotePublicKey, earlyMuxer)
    {
        _send = send;
        _receive = receive;
        Input = new Reader(raw.Input, receive);
        Output = new Writer(raw.Output, send);
    }

    public override PipeReader Input { get; }

    public override PipeWriter Output { get; }

    public override void Dispose()
    {
        Input.Complete();
        Output.Complete();
        _send.Dispose();
        _receive.Dispose();
    }

    private sealed class Reader(PipeReader raw, NoiseCipherState cipher)
        : ContiguousPipeReader<ReadResult>(PlaintextBufferBytes)
    {
        protected override ValueTask<ReadResult> ReceiveAsync(CancellationToken cancellationToken) =>
            raw.ReadAsync(cancellationToken);

        /// <summary>Decrypts all frames that have already arrived. A frame without plaintext is valid and adds no data.</summary>
        protected override bool Take(ReadResult received)
        {
            var buffer = received.Buffer;
            var count = 0;
            while (NoiseFrame.TryRead(ref buffer, out var message))
                count += Decrypt(message);

            var truncated = received.IsCompleted && !buffer.IsEmpty;
            raw.AdvanceTo(buffer.Start, buffer.End);

            // The reader still gets the data that has arrived before the cancellation.
            if (received.IsCanceled)
                CancelPendingRead();
            else if (count == 0 && truncated)
                throw new EndOfStreamException("The connection ended within a Noise frame.");
            return count > 0 || !received.IsCompleted;
        }

        private int Decrypt(in ReadOnlySequence<byte> message)
        {
            if (message.Length < NoiseCipherState.TagBytes)
                throw new HandshakeFailedException("A Noise frame is shorter than its authentication tag.");

            var count = (int)message.Length - NoiseCipherState.TagBytes;
            var destination = GetFree((int)message.Length).Span;
            if (message.IsSingleSegment)
                cipher.Decrypt([], message.FirstSpan, destination);
            else
                DecryptScattered(message, destination);
            Commit(count);
            return count;
        }

        /// <summary>Decrypts a frame that consists of several segments. The sockets of this package always return one segment.</summary>
        private void DecryptScattered(in ReadOnlySequence<byte> message, Span<byte> destination)
        {
            var scratch = ArrayPool<byte>.Shared.Rent((int)message.Length);
            message.CopyTo(scratch);
            try
            {
                cipher.Decrypt([], scratch.AsSpan(0, (int)message.Length), destination);
            }
            finally
            {
                ArrayPool<byte>.Shared.Return(scratch);
            }
        }
    }

    private sealed class Writer(PipeWriter raw, NoiseCipherState cipher) : ContiguousPipeWriter(PlaintextBufferBytes)
    {
        [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
        protected override async ValueTask SendAsync(ReadOnlyMemory<byte> bytes, CancellationToken cancellationToken)
        {
            Encrypt(bytes.Span);
            Outcome = await raw.FlushAsync(cancellationToken).ConfigureAwait(false);
        }

        private void Encrypt(ReadOnlySpan<byte> plaintext)
        {
            var length = NoiseFrame.EncodedLength(plaintext.Length);
            var destination = raw.GetSpan(length);
            while (!plaintext.IsEmpty)
            {
                var part = plaintext[..Math.Min(plaintext.Length, NoiseFrame.MaxPlaintextBytes)];
                var messageLength = part.Length + NoiseCipherState.TagBytes;
                BinaryPrimitives.WriteUInt16BigEndian(destination, (ushort)messageLength);
                cipher.Encrypt([], part, destination[NoiseFrame.HeaderBytes..]);
                destination = destination[(NoiseFrame.HeaderBytes + messageLength)..];
                plaintext = plaintext[part.Length..];
            }

            raw.Advance(length);
        }
    }
}

/// <summary>The framing of Noise messages: a big-endian length of two bytes, then the message. The same for the handshake and for data.</summary>
internal static class NoiseFrame
{
    internal const int HeaderBytes = 2;
    internal const int MaxMessageBytes = ushort.MaxValue;
    internal const int MaxPlaintextBytes = MaxMessageBytes - NoiseCipherState.TagBytes;

    /// <summary>
    /// Reads one message from the start of <paramref name="buffer"/> and removes it. Returns false when the message is not complete yet.
    /// </summary>
    internal static bool TryRead(ref ReadOnlySequence<byte> buffer, out ReadOnlySequence<byte> message)
    {
        message = default;
        if (buffer.Length < HeaderBytes)
            return false;

        Span<byte> header = stackalloc byte[HeaderBytes];
        buffer.Slice(0, HeaderBytes).CopyTo(header);
        var length = BinaryPrimitives.ReadUInt16BigEndian(header);
        if (buffer.Length < HeaderBytes + length)
            return false;

        message = buffer.Slice(HeaderBytes, length);
        buffer = buffer.Slice(HeaderBytes + length);
        return true;
    }

    /// <summary>The total size of the frames for this number of plaintext bytes.</summary>
    internal static int EncodedLength(int plaintextBytes)
    {
        var frames = (plaintextBytes + MaxPlaintextBytes - 1) / MaxPlaintextBytes;
        return plaintextBytes + (frames * (HeaderBytes + NoiseCipherState.TagBytes));
    }
}
