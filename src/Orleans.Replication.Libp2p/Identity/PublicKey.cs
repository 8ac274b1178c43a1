using System.ComponentModel;
using System.Diagnostics.CodeAnalysis;
using System.Numerics;
using System.Security.Cryptography;
using Google.Protobuf;
using NSec.Cryptography;
using NSecPublicKey = NSec.Cryptography.PublicKey;

namespace Orleans.Replication.Libp2p;

/// <summary>The public key of a peer. Immutable. Two keys are equal when their type and data are equal.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class PublicKey : IEquatable<PublicKey>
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
[EditorBrowsable(EditorBrowsableState.Never)]
public enum KeyType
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

/// <summary>Verifies signatures of the four types of libp2p keys. Returns false for malformed keys and signatures.</summary>
internal static class SignatureVerifier
{
    /// <summary>Verifying with a huge RSA modulus takes seconds. go-libp2p has the same limit.</summary>
    private const int MaxRsaKeyBits = 8_192;
    private const int MinRsaKeyBits = 2_048;

    internal static bool Verify(KeyType type, ReadOnlySpan<byte> key, ReadOnlySpan<byte> data, ReadOnlySpan<byte> signature)
    {
        try
        {
            return type switch
            {
                KeyType.Ed25519 => VerifyEd25519(key, data, signature),
                KeyType.Rsa => VerifyRsa(key, data, signature),
                KeyType.Ecdsa => VerifyEcdsa(key, data, signature),
                KeyType.Secp256k1 => VerifySecp256k1(key, data, signature),
                _ => false,
            };
        }
        catch (CryptographicException)
        {
            return false;
        }
    }

    /// <summary>Whether the key has an acceptable size: a small key is too weak, and with a huge key a verification takes seconds.</summary>
    internal static bool IsAcceptable(RSA key) => key.KeySize is >= MinRsaKeyBits and <= MaxRsaKeyBits;

    internal static bool VerifyEd25519(ReadOnlySpan<byte> key, ReadOnlySpan<byte> data, ReadOnlySpan<byte> signature) =>
        NSecPublicKey.TryImport(SignatureAlgorithm.Ed25519, key, KeyBlobFormat.RawPublicKey, out var imported)
        && SignatureAlgorithm.Ed25519.Verify(imported!, data, signature);

    private static bool VerifyRsa(ReadOnlySpan<byte> key, ReadOnlySpan<byte> data, ReadOnlySpan<byte> signature)
    {
        using var rsa = RSA.Create();
        rsa.ImportSubjectPublicKeyInfo(key, out var read);
        return read == key.Length
            && IsAcceptable(rsa)
            && rsa.VerifyData(data, signature, HashAlgorithmName.SHA256, RSASignaturePadding.Pkcs1);
    }

    private static bool VerifyEcdsa(ReadOnlySpan<byte> key, ReadOnlySpan<byte> data, ReadOnlySpan<byte> signature)
    {
        using var ecdsa = ECDsa.Create();
        ecdsa.ImportSubjectPublicKeyInfo(key, out var read);
        return read == key.Length && ecdsa.VerifyData(data, signature, HashAlgorithmName.SHA256, DSASignatureFormat.Rfc3279DerSequence);
    }

    private static bool VerifySecp256k1(ReadOnlySpan<byte> key, ReadOnlySpan<byte> data, ReadOnlySpan<byte> signature)
    {
        if (!Secp256k1Point.TryDecompress(key, out var point))
            return false;

        using var ecdsa = ECDsa.Create(new ECParameters { Curve = ECCurve.CreateFromValue("1.3.132.0.10"), Q = point });
        return ecdsa.VerifyData(data, signature, HashAlgorithmName.SHA256, DSASignatureFormat.Rfc3279DerSequence);
    }
}

/// <summary>Computes the second coordinate of a compressed secp256k1 point, because .NET imports only uncompressed points (SEC 1, 2.3.4).</summary>
internal static class Secp256k1Point
{
    private static readonly BigInteger Prime = BigInteger.Pow(2, 256) - BigInteger.Pow(2, 32) - 977;

    internal static bool TryDecompress(ReadOnlySpan<byte> compressed, out ECPoint point)
    {
        point = default;
        if (compressed.Length != 33 || compressed[0] is not (2 or 3))
            return false;

        var x = new BigInteger(compressed[1..], isUnsigned: true, isBigEndian: true);
        if (x >= Prime)
            return false;

        // y² = x³ + 7. The prime is 3 modulo 4, so the square root, if it exists, is the power (p + 1) / 4.
        var square = (BigInteger.ModPow(x, 3, Prime) + 7) % Prime;
        var y = BigInteger.ModPow(square, (Prime + 1) / 4, Prime);
        if (BigInteger.ModPow(y, 2, Prime) != square)
            return false;

        if (y.IsEven != (compressed[0] == 2))
            y = Prime - y;
        point = new ECPoint { X = compressed[1..].ToArray(), Y = ToBytes(y) };
        return true;
    }

    private static byte[] ToBytes(BigInteger value)
    {
        var bytes = new byte[32];
        var length = value.GetByteCount(isUnsigned: true);
        value.TryWriteBytes(bytes.AsSpan(32 - length), out _, isUnsigned: true, isBigEndian: true);
        return bytes;
    }
}
