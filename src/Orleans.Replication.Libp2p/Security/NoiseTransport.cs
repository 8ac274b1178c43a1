using System.Buffers;
using System.Buffers.Binary;
using System.IO.Pipelines;
using Google.Protobuf;
using Microsoft.AspNetCore.Connections;
using NSec.Cryptography;
using PublicKey = Orleans.Replication.Libp2p.Identity.PublicKey;

namespace Orleans.Replication.Libp2p.Security;

/// <summary>Secures connections with Noise XX (<c>/noise</c>) and this peer's identity.</summary>
internal sealed class NoiseTransport : ISecureTransport
{
    internal static readonly ProtocolId Protocol = new("/noise");

    /// <summary>The static X25519 key of this process. It is never stored on disk.</summary>
    private readonly Key _static = Key.Create(KeyAgreementAlgorithm.X25519);
    private readonly byte[] _payload;
    private readonly IReadOnlyList<ProtocolId> _muxers;

    /// <param name="identity">This peer's identity.</param>
    /// <param name="muxers">The multiplexers to offer within the handshake; empty when multistream-select must negotiate the multiplexer.</param>
    internal NoiseTransport(PeerIdentity identity, IReadOnlyList<ProtocolId> muxers)
    {
        _muxers = muxers;
        _payload = NoisePayload.Create(identity, _static.PublicKey.Export(KeyBlobFormat.RawPublicKey), muxers);
    }

    /// <inheritdoc/>
    public ProtocolId Id => Protocol;

    /// <summary>Secures a connection that this side dialled. Checks the remote identity before it sends this peer's own.</summary>
    /// <inheritdoc/>
    public async ValueTask<SecureConnection> SecureOutboundAsync(IDuplexPipe raw, PeerId? expected, CancellationToken cancellationToken)
    {
        using var handshake = NewHandshake(initiator: true);
        await WriteFrameAsync(raw.Output, handshake.WriteMessage([]), cancellationToken).ConfigureAwait(false);
        var remote = await ReadIdentityAsync(raw.Input, handshake, cancellationToken).ConfigureAwait(false);
        if (expected is { } peer && peer != remote.IdentityKey.PeerId)
            throw new PeerIdMismatchException(peer, remote.IdentityKey.PeerId);

        var muxer = EarlyMuxer.Choose(_muxers, remote.Muxers);
        await WriteFrameAsync(raw.Output, handshake.WriteMessage(_payload), cancellationToken).ConfigureAwait(false);
        return NewConnection(raw, handshake, remote.IdentityKey, muxer);
    }

    /// <inheritdoc/>
    public async ValueTask<SecureConnection> SecureInboundAsync(IDuplexPipe raw, CancellationToken cancellationToken)
    {
        using var handshake = NewHandshake(initiator: false);
        await ReadMessageAsync(raw.Input, handshake, cancellationToken).ConfigureAwait(false); // The first message has no payload.
        await WriteFrameAsync(raw.Output, handshake.WriteMessage(_payload), cancellationToken).ConfigureAwait(false);
        var remote = await ReadIdentityAsync(raw.Input, handshake, cancellationToken).ConfigureAwait(false);
        return NewConnection(raw, handshake, remote.IdentityKey, EarlyMuxer.Choose(remote.Muxers, _muxers));
    }

    public void Dispose() => _static.Dispose();

    private static NoiseConnection NewConnection(IDuplexPipe raw, NoiseXxHandshake handshake, PublicKey remote, ProtocolId? muxer)
    {
        var (send, receive) = handshake.Split();
        return new NoiseConnection(raw, send, receive, remote, muxer);
    }

    private NoiseXxHandshake NewHandshake(bool initiator) => new(initiator, _static, Key.Create(KeyAgreementAlgorithm.X25519), []);

    private static async ValueTask<NoisePayload> ReadIdentityAsync(PipeReader input, NoiseXxHandshake handshake, CancellationToken cancellationToken)
    {
        var payload = await ReadMessageAsync(input, handshake, cancellationToken).ConfigureAwait(false);
        return NoisePayload.Verify(payload, handshake.RemoteStatic.Span);
    }

    private static async ValueTask<byte[]> ReadMessageAsync(PipeReader input, NoiseXxHandshake handshake, CancellationToken cancellationToken)
    {
        while (true)
        {
            var result = await ReadAsync(input, cancellationToken).ConfigureAwait(false);
            var buffer = result.Buffer;
            var complete = NoiseFrame.TryRead(ref buffer, out var frame);
            var message = complete ? frame.ToArray() : null;
            input.AdvanceTo(buffer.Start, complete ? buffer.Start : buffer.End);
            if (message is not null)
                return handshake.ReadMessage(message);
            if (result.IsCompleted)
                throw new HandshakeFailedException("The remote peer closed the connection during the Noise handshake.");
        }
    }

    private static async ValueTask<ReadResult> ReadAsync(PipeReader input, CancellationToken cancellationToken)
    {
        try
        {
            return await input.ReadAsync(cancellationToken).ConfigureAwait(false);
        }
        catch (ConnectionResetException error)
        {
            throw new HandshakeFailedException("The remote peer closed the connection during the Noise handshake.", error);
        }
    }

    private static async ValueTask WriteFrameAsync(PipeWriter output, byte[] message, CancellationToken cancellationToken)
    {
        var span = output.GetSpan(NoiseFrame.HeaderBytes + message.Length);
        BinaryPrimitives.WriteUInt16BigEndian(span, (ushort)message.Length);
        message.CopyTo(span[NoiseFrame.HeaderBytes..]);
        output.Advance(NoiseFrame.HeaderBytes + message.Length);
        try
        {
            await output.FlushAsync(cancellationToken).ConfigureAwait(false);
        }
        catch (ConnectionResetException error)
        {
            throw new HandshakeFailedException("The remote peer closed the connection during the Noise handshake.", error);
        }
    }
}

/// <summary>
/// The payload of the second and third Noise message in libp2p (libp2p specs, noise/README.md): the sender's identity key, and its signature of the
/// sender's static Noise key. The signature proves the identity of the peer that has the static key. The payload also contains the sender's
/// multiplexers.
/// </summary>
/// <param name="IdentityKey">The sender's identity key, which the signature has proven.</param>
/// <param name="Muxers">The sender's multiplexers, in order of preference; empty when multistream-select must negotiate the multiplexer.</param>
internal sealed record NoisePayload(PublicKey IdentityKey, IReadOnlyList<ProtocolId> Muxers)
{
    private static readonly MessageParser<NoiseHandshakePayloadMessage> Parser = NoiseHandshakePayloadMessage.Parser.WithDiscardUnknownFields(true);

    /// <summary>
    /// The bytes to sign: a fixed prefix, then the X25519 key. Because of the prefix, the signature is not valid in other protocols.
    /// </summary>
    internal static byte[] SignedBytes(ReadOnlySpan<byte> staticKey) => [.. "noise-libp2p-static-key:"u8, .. staticKey];

    internal static byte[] Create(PeerIdentity identity, ReadOnlySpan<byte> staticKey, IReadOnlyList<ProtocolId> muxers)
    {
        var message = new NoiseHandshakePayloadMessage
        {
            IdentityKey = ByteString.CopyFrom(identity.PublicKey.Protobuf.Span),
            IdentitySig = ByteString.CopyFrom(identity.Sign(SignedBytes(staticKey))),
        };
        if (muxers.Count > 0)
            message.Extensions = new NoiseExtensionsMessage { StreamMuxers = { muxers.Select(muxer => muxer.Value) } };
        return message.ToByteArray();
    }

    /// <summary>Parses and verifies a payload. Ignores unknown fields and invalid multiplexer ids.</summary>
    /// <exception cref="HandshakeFailedException">The payload is malformed, or its signature does not match its identity key.</exception>
    internal static NoisePayload Verify(ReadOnlySpan<byte> payload, ReadOnlySpan<byte> remoteStaticKey)
    {
        NoiseHandshakePayloadMessage message;
        try
        {
            message = Parser.ParseFrom(payload);
        }
        catch (InvalidProtocolBufferException error)
        {
            throw new HandshakeFailedException("The Noise handshake payload is malformed.", error);
        }

        if (!PublicKey.TryParse(message.IdentityKey.Span, out var key))
            throw new HandshakeFailedException("The Noise handshake payload does not contain an identity key of a known type.");
        if (!key.Verify(SignedBytes(remoteStaticKey), message.IdentitySig.Span))
            throw new HandshakeFailedException($"The remote peer claims to be {key.PeerId}, but the signature of its Noise key is wrong.");
        return new NoisePayload(key, ProtocolId.ReadValid(message.Extensions?.StreamMuxers ?? []));
    }
}
