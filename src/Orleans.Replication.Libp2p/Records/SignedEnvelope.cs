using System.Buffers;
using System.Diagnostics.CodeAnalysis;
using Google.Protobuf;
using Orleans.Replication.Libp2p.Identity;
using Orleans.Replication.Libp2p.Multiformats;

namespace Orleans.Replication.Libp2p.Records;

/// <summary>
/// A signed envelope (libp2p specs, RFC 0002): a payload and its type, signed by a peer. The signature also covers a domain, which is not sent, so
/// that the signature is not valid for other purposes.
/// </summary>
internal static class SignedEnvelope
{
    private static readonly MessageParser<EnvelopeMessage> Parser = EnvelopeMessage.Parser.WithDiscardUnknownFields(true);

    internal static byte[] Seal(PeerIdentity identity, ReadOnlySpan<byte> domain, ReadOnlySpan<byte> payloadType, ReadOnlySpan<byte> payload) =>
        new EnvelopeMessage
        {
            PublicKey = ByteString.CopyFrom(identity.PublicKey.Protobuf.Span),
            PayloadType = ByteString.CopyFrom(payloadType),
            Payload = ByteString.CopyFrom(payload),
            Signature = ByteString.CopyFrom(identity.Sign(SignedBytes(domain, payloadType, payload))),
        }.ToByteArray();

    /// <summary>Verifies an envelope. Returns false when its type or its signature is wrong.</summary>
    /// <exception cref="InvalidProtocolBufferException">The envelope is malformed.</exception>
    internal static bool TryOpen(
        ReadOnlySpan<byte> envelope,
        ReadOnlySpan<byte> domain,
        ReadOnlySpan<byte> payloadType,
        [NotNullWhen(true)] out PublicKey? key,
        out ByteString payload)
    {
        var message = Parser.ParseFrom(envelope);
        payload = message.Payload;
        return PublicKey.TryParse(message.PublicKey.Span, out key)
            && message.PayloadType.Span.SequenceEqual(payloadType)
            && key.Verify(SignedBytes(domain, payloadType, payload.Span), message.Signature.Span);
    }

    /// <summary>The bytes to sign: the domain, the payload type and the payload, each with its length before it.</summary>
    private static byte[] SignedBytes(ReadOnlySpan<byte> domain, ReadOnlySpan<byte> payloadType, ReadOnlySpan<byte> payload)
    {
        var writer = new ArrayBufferWriter<byte>();
        Write(writer, domain);
        Write(writer, payloadType);
        Write(writer, payload);
        return writer.WrittenSpan.ToArray();

        static void Write(ArrayBufferWriter<byte> writer, ReadOnlySpan<byte> part)
        {
            writer.Advance(Varint.Write(writer.GetSpan(Varint.MaxBytes), (ulong)part.Length));
            writer.Write(part);
        }
    }
}
