using System.Security.Cryptography;
using System.Text;
using CsCheck;
using Google.Protobuf;
using Orleans.Replication.Libp2p.Identity;

namespace Orleans.Replication.Libp2p.Tests.Identity;

/// <summary>Identity files as other tools write them.</summary>
public sealed class KeyFormatsTests : IDisposable
{
    private static readonly byte[] Seed = [.. Enumerable.Range(1, 32).Select(number => (byte)number)];
    private static readonly byte[] Pkcs8 = [.. Convert.FromHexString("302e020100300506032b657004220420"), .. Seed];

    private readonly string _folder = Directory.CreateTempSubdirectory("key-formats-").FullName;

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    [Fact]
    public void An_Ed25519_key_is_the_same_peer_in_each_form()
    {
        using var expected = PeerIdentity.FromSeed(Seed);
        string[] texts =
        [
            Convert.ToBase64String(expected.ToProtobuf()),
            $"\"{Convert.ToBase64String(expected.ToProtobuf())}\"",
            Convert.ToBase64String(expected.ToProtobuf(), Base64FormattingOptions.InsertLineBreaks),
            Convert.ToBase64String(Pkcs8),
            PemEncoding.WriteString("PRIVATE KEY", Pkcs8),
            $"A comment\n{PemEncoding.WriteString("CERTIFICATE", Seed)}\n{PemEncoding.WriteString("PRIVATE KEY", Pkcs8)}",
            PemEncoding.WriteString("OPENSSH PRIVATE KEY", OpenSsh("ssh-ed25519", "none")),
        ];

        foreach (var content in texts.SelectMany(AsSaved).Append(Pkcs8))
        {
            using var loaded = Load(content);
            Assert.Equal(expected.PeerId, loaded.PeerId);
        }
    }

    [Fact]
    public void Another_kind_of_key_is_refused()
    {
        using var rsa = RSA.Create(2048);
        using var ecdsa = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var passphrase = new PbeParameters(PbeEncryptionAlgorithm.Aes128Cbc, HashAlgorithmName.SHA256, 1);
        string[] keys =
        [
            rsa.ExportPkcs8PrivateKeyPem(),
            rsa.ExportRSAPrivateKeyPem(),
            Convert.ToBase64String(rsa.ExportRSAPrivateKey()),
            Protobuf(KeyType.Rsa, rsa.ExportRSAPrivateKey()),
            PemEncoding.WriteString("OPENSSH PRIVATE KEY", OpenSsh("ssh-rsa", "none")),
            ecdsa.ExportPkcs8PrivateKeyPem(),
            ecdsa.ExportECPrivateKeyPem(),
            Protobuf(KeyType.Secp256k1, Seed),
            Protobuf(KeyType.Ed25519, Seed),
            ecdsa.ExportSubjectPublicKeyInfoPem(),
            ecdsa.ExportEncryptedPkcs8PrivateKeyPem("secret", passphrase),
            PemEncoding.WriteString("OPENSSH PRIVATE KEY", OpenSsh("ssh-ed25519", "aes256-ctr")),
        ];

        foreach (var text in keys)
        {
            var error = Assert.Throws<IdentityFileException>(() => Load(Encoding.ASCII.GetBytes(text)));
            Assert.Contains("does not contain an Ed25519 key", error.Message, StringComparison.Ordinal);
        }
    }

    [Fact]
    public void A_key_that_is_cut_off_is_refused_in_each_form()
    {
        foreach (var (label, key) in new[] { ("PRIVATE KEY", Pkcs8), ("OPENSSH PRIVATE KEY", OpenSsh("ssh-ed25519", "none")) })
        {
            for (var length = 0; length < key.Length; length++)
                Assert.Null(KeyFormats.Read(Encoding.ASCII.GetBytes(PemEncoding.WriteString(label, key.AsSpan(0, length)))));
        }
    }

    [Fact]
    public void A_changed_byte_gives_a_key_or_none() => Gen.Select(Gen.Bool, Gen.Int[0, 999], Gen.Byte).Sample(
        (isSsh, place, value) =>
        {
            byte[] key = isSsh ? OpenSsh("ssh-ed25519", "none") : [.. Pkcs8];
            key[place % key.Length] = value;
            var pem = Encoding.ASCII.GetBytes(PemEncoding.WriteString(isSsh ? "OPENSSH PRIVATE KEY" : "PRIVATE KEY", key));
            Assert.Null(Record.Exception(() => KeyFormats.Read(pem)?.Dispose()));
        },
        iter: 300);

    private static IEnumerable<byte[]> AsSaved(string text) =>
    [
        Encoding.UTF8.GetBytes(text),
        [.. Encoding.UTF8.Preamble, .. Encoding.UTF8.GetBytes($"{text}\n")],
        [.. Encoding.Unicode.Preamble, .. Encoding.Unicode.GetBytes($"{text}\n".ReplaceLineEndings("\r\n"))],
    ];

    private static string Protobuf(KeyType type, byte[] data) =>
        Convert.ToBase64String(new KeyMessage { Type = (int)type, Data = ByteString.CopyFrom(data) }.ToByteArray());

    private static byte[] OpenSsh(string kind, string cipher)
    {
        using var identity = PeerIdentity.FromSeed(Seed);
        byte[] publicPart = [.. Text(kind), .. Field(identity.PublicKey.Data.ToArray())];
        byte[] privatePart = [.. new byte[8], .. publicPart, .. Field([.. Seed, .. identity.PublicKey.Data.Span]), .. Text("me@home")];
        return [.. "openssh-key-v1\0"u8, .. Text(cipher), .. Text("none"), .. Text(""), 0, 0, 0, 1, .. Field(publicPart), .. Field(privatePart)];

        static byte[] Text(string text) => Field(Encoding.ASCII.GetBytes(text));
        static byte[] Field(byte[] bytes) => [0, 0, 0, checked((byte)bytes.Length), .. bytes];
    }

    private PeerIdentity Load(byte[] content)
    {
        var path = Path.Combine(_folder, "identity.key");
        File.WriteAllBytes(path, content);
        if (!OperatingSystem.IsWindows())
            File.SetUnixFileMode(path, UnixFileMode.UserRead | UnixFileMode.UserWrite);
        return PeerIdentity.LoadOrCreate(path);
    }
}
