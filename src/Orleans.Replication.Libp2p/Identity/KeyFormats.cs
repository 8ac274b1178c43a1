using System.Buffers.Binary;
using System.Formats.Asn1;
using System.Security.Cryptography;
using System.Text.RegularExpressions;
using Google.Protobuf;

namespace Orleans.Replication.Libp2p.Identity;

/// <summary>
/// Reads an Ed25519 private key in the forms that tools write: libp2p's protobuf or PKCS #8 (RFC 8410), each as bytes or in
/// base64, and PEM with PKCS #8 or with the format of OpenSSH. A data folder may have its key in any of these forms.
/// </summary>
internal static partial class KeyFormats
{
    private const int SeedBytes = 32;
    private const string Ed25519 = "1.3.101.112";

    /// <summary>Returns the identity; null if the content is damaged, or is another kind of key.</summary>
    internal static PeerIdentity? Read(byte[] content)
    {
        if (ReadBinary(content) is { } identity)
            return identity;

        using var reader = new StreamReader(new MemoryStream(content)); // Detects a byte order mark, also that of UTF-16.
        var text = reader.ReadToEnd().Trim();
        if (PrivateKeyBlock().Match(text) is not { Success: true } block)
            return Decode(text.Trim('"'), ReadBinary);
        return Decode(block.Groups["body"].Value, block.Groups["ssh"].Success ? ReadOpenSsh : ReadPkcs8);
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
        [0x30, ..] => ReadPkcs8(bytes), // An ASN.1 sequence.
        _ => PeerIdentity.TryParse(bytes, out var identity) ? identity : null,
    };

    private static PeerIdentity? ReadPkcs8(byte[] bytes)
    {
        try
        {
            var key = new AsnReader(bytes, AsnEncodingRules.BER).ReadSequence();
            key.ReadInteger();
            if (key.ReadSequence().ReadObjectIdentifier() != Ed25519)
                return null;
            return key.TryReadPrimitiveOctetString(out var inner) && inner.Span is [0x04, SeedBytes, .. { Length: SeedBytes } seed]
                ? PeerIdentity.FromSeed(seed)
                : null;
        }
        catch (AsnContentException)
        {
            return null;
        }
    }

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
        if (!TakeField(ref publicPart).SequenceEqual("ssh-ed25519"u8) || !cipher.SequenceEqual("none"u8))
            return null;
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

    [GeneratedRegex("-----BEGIN (?<ssh>OPENSSH )?PRIVATE KEY-----(?<body>.*?)-----END ", RegexOptions.Singleline)]
    private static partial Regex PrivateKeyBlock();
}
