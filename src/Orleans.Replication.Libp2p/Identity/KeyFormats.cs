using System.Buffers.Binary;
using System.Formats.Asn1;
using System.Security.Cryptography;
using System.Text;
using System.Text.RegularExpressions;
using Google.Protobuf;

namespace Orleans.Replication.Libp2p.Identity;

/// <summary>
/// Reads an Ed25519 private key in the forms that tools write: libp2p's protobuf or PKCS #8 (RFC 8410), each as bytes or in
/// base64, and PEM with PKCS #8 or with the format of OpenSSH. Names the kind of any other key.
/// </summary>
internal static partial class KeyFormats
{
    private const int SeedBytes = 32;
    private const string Ed25519 = "1.3.101.112";

    /// <summary>Returns the identity; null if the content is damaged, or is not a known kind of key.</summary>
    /// <exception cref="NotSupportedException">It is another kind of key. The message is its name, such as "an RSA key".</exception>
    internal static PeerIdentity? Read(byte[] content)
    {
        if (ReadBinary(content) is { } identity)
            return identity;

        using var reader = new StreamReader(new MemoryStream(content)); // Detects a byte order mark, also that of UTF-16.
        var text = reader.ReadToEnd().Trim();
        if (text.StartsWith("ssh-", StringComparison.Ordinal) || text.StartsWith("ecdsa-sha2-", StringComparison.Ordinal))
            throw new NotSupportedException("a public key");
        var blocks = PemBlock().Matches(text).Select(block => (Label: block.Groups[1].Value, Body: block.Groups[2].Value)).ToList();
        if (blocks.Count == 0)
            return Decode(text.Trim('"'), ReadBinary);

        var (label, body) = blocks.FirstOrDefault(block => block.Label.EndsWith("PRIVATE KEY", StringComparison.Ordinal), blocks[0]);
        return label switch
        {
            "PRIVATE KEY" => Decode(body, ReadPkcs8),
            "OPENSSH PRIVATE KEY" => Decode(body, ReadOpenSsh),
            "ENCRYPTED PRIVATE KEY" => throw new NotSupportedException("a key with a passphrase"),
            "RSA PRIVATE KEY" => throw new NotSupportedException("an RSA key"),
            "EC PRIVATE KEY" => throw new NotSupportedException("an ECDSA key"),
            "DSA PRIVATE KEY" => throw new NotSupportedException("a DSA key"),
            "PUBLIC KEY" or "RSA PUBLIC KEY" => throw new NotSupportedException("a public key"),
            "CERTIFICATE" => throw new NotSupportedException("a certificate"),
            _ => throw new NotSupportedException($"PEM of the kind '{label}'"),
        };
    }

    private static PeerIdentity? Decode(string base64, Func<byte[], PeerIdentity?> read)
    {
        var buffer = new byte[base64.Length];
        byte[] bytes = [];
        try
        {
            return Convert.TryFromBase64String(base64, buffer, out var length) ? read(bytes = buffer[..length]) : null;
        }
        finally
        {
            CryptographicOperations.ZeroMemory(buffer);
            CryptographicOperations.ZeroMemory(bytes);
        }
    }

    private static PeerIdentity? ReadBinary(byte[] bytes) => bytes switch
    {
        [0x08, _, 0x12, ..] => ReadProtobuf(bytes), // The tags of its two fields.
        [0x30, ..] => ReadPkcs8(bytes), // An ASN.1 sequence.
        _ => PeerIdentity.TryParse(bytes, out var identity) ? identity : null,
    };

    private static PeerIdentity? ReadProtobuf(byte[] bytes)
    {
        if (PeerIdentity.TryParse(bytes, out var identity))
            return identity;
        try
        {
            // The lengths tell another kind of key from an Ed25519 key whose type is damaged.
            var message = KeyMessage.Parser.ParseFrom(bytes);
            return ((KeyType)message.Type, message.Data.Length) switch
            {
                (KeyType.Rsa, > 96) => throw new NotSupportedException("an RSA key"),
                (KeyType.Ecdsa, > 96) => throw new NotSupportedException("an ECDSA key"),
                (KeyType.Secp256k1, 32) => throw new NotSupportedException("a secp256k1 key"),
                (KeyType.Ed25519, 32) => throw new NotSupportedException("a public key"),
                _ => null,
            };
        }
        catch (InvalidProtocolBufferException)
        {
            return null;
        }
    }

    private static PeerIdentity? ReadPkcs8(byte[] bytes)
    {
        try
        {
            var key = new AsnReader(bytes, AsnEncodingRules.BER).ReadSequence();
            key.ReadInteger();
            var algorithm = key.PeekTag().TagValue switch
            {
                (int)UniversalTagNumber.Integer => throw new NotSupportedException("an RSA key"), // PKCS #1.
                (int)UniversalTagNumber.OctetString => throw new NotSupportedException("an ECDSA key"), // SEC 1.
                _ => key.ReadSequence().ReadObjectIdentifier(),
            };
            if (algorithm != Ed25519)
                throw new NotSupportedException(NameOf(algorithm));
            return key.TryReadPrimitiveOctetString(out var inner) && inner.Span is [0x04, SeedBytes, .. { Length: SeedBytes } seed]
                ? PeerIdentity.FromSeed(seed)
                : null;
        }
        catch (AsnContentException)
        {
            return null;
        }
    }

    private static string NameOf(string algorithm) => algorithm switch
    {
        "1.2.840.113549.1.1.1" or "1.2.840.113549.1.1.10" => "an RSA key",
        "1.2.840.10045.2.1" => "an ECDSA key",
        "1.2.840.10040.4.1" => "a DSA key",
        "1.3.101.110" => "an X25519 key",
        "1.3.101.111" => "an X448 key",
        "1.3.101.113" => "an Ed448 key",
        _ => $"a key of the algorithm {algorithm}",
    };

    /// <summary>Reads the first key. The file PROTOCOL.key of OpenSSH describes the format.</summary>
    private static PeerIdentity? ReadOpenSsh(byte[] bytes)
    {
        var magic = "openssh-key-v1\0"u8;
        if (!bytes.AsSpan().StartsWith(magic))
            return null;

        ReadOnlySpan<byte> rest = bytes.AsSpan(magic.Length);
        var cipher = TakeField(ref rest);
        TakeField(ref rest); // The key derivation,
        TakeField(ref rest); // and its options.
        Take(ref rest, sizeof(int)); // The number of keys.
        var publicPart = TakeField(ref rest);
        var kind = Encoding.ASCII.GetString(TakeField(ref publicPart));
        if (kind != "ssh-ed25519")
        {
            return kind switch
            {
                "ssh-rsa" => throw new NotSupportedException("an RSA key"),
                "ssh-dss" => throw new NotSupportedException("a DSA key"),
                ['e', 'c', 'd', 's', 'a', ..] => throw new NotSupportedException("an ECDSA key"),
                ['s', 'k', '-', ..] => throw new NotSupportedException("a reference to a hardware key"),
                _ => null,
            };
        }

        if (!cipher.SequenceEqual("none"u8))
            throw new NotSupportedException("a key with a passphrase");
        var privatePart = TakeField(ref rest);
        Take(ref privatePart, 2 * sizeof(int)); // Two numbers that check a passphrase.
        TakeField(ref privatePart); // The kind,
        TakeField(ref privatePart); // and the public key.
        var pair = new KeyMessage { Type = (int)KeyType.Ed25519, Data = ByteString.CopyFrom(TakeField(ref privatePart)) };
        return PeerIdentity.TryParse(pair.ToByteArray(), out var identity) ? identity : null;
    }

    /// <summary>Takes a length of four bytes, and that many bytes. Empty if they are missing.</summary>
    private static ReadOnlySpan<byte> TakeField(scoped ref ReadOnlySpan<byte> rest) =>
        BinaryPrimitives.TryReadUInt32BigEndian(Take(ref rest, sizeof(uint)), out var length) ? Take(ref rest, length) : [];

    private static ReadOnlySpan<byte> Take(scoped ref ReadOnlySpan<byte> rest, uint count)
    {
        var taken = count <= rest.Length ? rest[..(int)count] : [];
        rest = count <= rest.Length ? rest[(int)count..] : [];
        return taken;
    }

    /// <summary>Unlike <see cref="PemEncoding"/>, it also finds the blocks with header lines that older tools write.</summary>
    [GeneratedRegex("-----BEGIN ([A-Z0-9 ]{1,40})-----(.*?)-----END ", RegexOptions.Singleline)]
    private static partial Regex PemBlock();
}
