using System.Numerics;
using System.Security.Cryptography;
using NSec.Cryptography;
using NSecPublicKey = NSec.Cryptography.PublicKey;

namespace Orleans.Replication.Libp2p.Identity;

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
        catch (PlatformNotSupportedException) when (type is KeyType.Secp256k1 or KeyType.Ecdsa)
        {
            // The peer chooses the curve, and macOS has only those of NIST.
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
