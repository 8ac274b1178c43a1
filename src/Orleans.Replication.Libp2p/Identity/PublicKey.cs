using System.Diagnostics.CodeAnalysis;
using Google.Protobuf;

namespace Orleans.Replication.Libp2p.Identity;

/// <summary>The public key of a peer. Immutable. Two keys are equal when their type and data are equal.</summary>
internal sealed class PublicKey : IEquatable<PublicKey>
{
    /// <summary>Maximum size of the protobuf form. An RSA key of 8,192 bits needs about 1,100 bytes.</summary>
    public const int MaxProtobufBytes = 2_048;

    private static readonly MessageParser<KeyMessage> Parser = KeyMessage.Parser.WithDiscardUnknownFields(true);

    private readonly byte[] _data;
    private readonly byte[] _protobuf;

    private PublicKey(KeyType type, byte[] data)
    {
        Type = type;
        _data = data;
        // Peer ids are derived from this deterministic form: both fields, in tag order, with minimal varints.
        _protobuf = new KeyMessage { Type = (int)type, Data = ByteString.CopyFrom(data) }.ToByteArray();
        PeerId = PeerId.FromPublicKeyProtobuf(_protobuf);
    }

    /// <summary>The kind of key.</summary>
    public KeyType Type { get; }

    /// <summary>The key itself, in the format of its <see cref="Type"/>.</summary>
    public ReadOnlyMemory<byte> Data => _data;

    /// <summary>The deterministic protobuf form, from which the peer id is derived.</summary>
    public ReadOnlyMemory<byte> Protobuf => _protobuf;

    /// <summary>The id of the peer that owns this key.</summary>
    public PeerId PeerId { get; }

    /// <summary>Creates a public key from the 32 bytes of an Ed25519 key.</summary>
    /// <param name="data">The key.</param>
    /// <exception cref="FormatException"><paramref name="data"/> does not have 32 bytes.</exception>
    public static PublicKey FromEd25519(ReadOnlySpan<byte> data) =>
        data.Length == 32 ? new PublicKey(KeyType.Ed25519, data.ToArray()) : throw new FormatException("An Ed25519 public key has 32 bytes.");

    /// <summary>Parses the protobuf form. Returns false for invalid bytes.</summary>
    /// <param name="protobuf">The bytes of the peer.</param>
    /// <param name="key">The key.</param>
    public static bool TryParse(ReadOnlySpan<byte> protobuf, [NotNullWhen(true)] out PublicKey? key)
    {
        key = null;
        if (protobuf.Length > MaxProtobufBytes)
            return false;

        try
        {
            var message = Parser.ParseFrom(protobuf);
            if (!message.HasType || !message.HasData || !HasPlausibleLength(message.Type, message.Data.Length))
                return false;
            key = new PublicKey((KeyType)message.Type, message.Data.ToByteArray());
            return true;
        }
        catch (InvalidProtocolBufferException)
        {
            return false;
        }
    }

    /// <summary>Verifies a signature of this key. Returns false when the key or the signature is malformed.</summary>
    /// <param name="data">The signed data.</param>
    /// <param name="signature">The signature, in the format of the <see cref="Type"/>.</param>
    public bool Verify(ReadOnlySpan<byte> data, ReadOnlySpan<byte> signature) => SignatureVerifier.Verify(Type, _data, data, signature);

    /// <inheritdoc/>
    public bool Equals(PublicKey? other) => other is not null && _protobuf.AsSpan().SequenceEqual(other._protobuf);

    /// <inheritdoc/>
    public override bool Equals(object? obj) => Equals(obj as PublicKey);

    /// <inheritdoc/>
    public override int GetHashCode() => PeerId.GetHashCode();

    /// <summary>The kind of key and its peer id.</summary>
    public override string ToString() => $"{Type} {PeerId}";

    private static bool HasPlausibleLength(int type, int length) => type switch
    {
        (int)KeyType.Ed25519 => length == 32,
        (int)KeyType.Secp256k1 => length == 33,
        (int)KeyType.Rsa or (int)KeyType.Ecdsa => length > 0,
        _ => false,
    };
}

/// <summary>The types of libp2p identity keys, with their numbers on the wire (libp2p specs, peer-ids.md).</summary>
internal enum KeyType
{
    /// <summary>RSA. The data is a DER SubjectPublicKeyInfo; signatures are PKCS#1 v1.5 with SHA-256.</summary>
    Rsa = 0,

    /// <summary>Ed25519. The data is the 32-byte public key. Every peer must support this type, and this host's own identity uses it.</summary>
    Ed25519 = 1,

    /// <summary>secp256k1. The data is the compressed point of 33 bytes; signatures are DER with SHA-256.</summary>
    Secp256k1 = 2,

    /// <summary>ECDSA on a NIST curve. The data is a DER SubjectPublicKeyInfo; signatures are DER with SHA-256.</summary>
    Ecdsa = 3,
}
