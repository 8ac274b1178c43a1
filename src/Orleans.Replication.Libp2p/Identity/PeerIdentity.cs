using System.Diagnostics.CodeAnalysis;
using System.Security.Cryptography;
using Google.Protobuf;
using NSec.Cryptography;
using Orleans.Replication.Libp2p.Identity;
using PublicKey = Orleans.Replication.Libp2p.Identity.PublicKey;

namespace Orleans.Replication.Libp2p;

/// <summary>
/// The Ed25519 key pair of a peer. Its peer id is derived from the public key, and the private key proves it. Thread-safe. Disposing it removes the
/// private key from memory.
/// </summary>
public sealed class PeerIdentity : IDisposable
{
    private const int SeedBytes = 32;
    private const int PublicBytes = 32;

    private readonly Key _key;

    private PeerIdentity(Key key)
    {
        _key = key;
        PublicKey = PublicKey.FromEd25519(key.PublicKey.Export(KeyBlobFormat.RawPublicKey));
    }

    /// <summary>The public key.</summary>
    internal PublicKey PublicKey { get; }

    /// <summary>The peer id of this identity.</summary>
    public PeerId PeerId => PublicKey.PeerId;

    /// <summary>Generates a new identity.</summary>
    public static PeerIdentity Generate()
    {
        Span<byte> seed = stackalloc byte[SeedBytes];
        RandomNumberGenerator.Fill(seed);
        try
        {
            return FromSeed(seed);
        }
        finally
        {
            CryptographicOperations.ZeroMemory(seed);
        }
    }

    /// <summary>Creates an identity from a seed. The same seed always gives the same peer id.</summary>
    /// <param name="seed">32 bytes: the private key in the sense of RFC 8032.</param>
    /// <exception cref="FormatException"><paramref name="seed"/> does not have 32 bytes.</exception>
    public static PeerIdentity FromSeed(ReadOnlySpan<byte> seed)
    {
        var exportable = new KeyCreationParameters { ExportPolicy = KeyExportPolicies.AllowPlaintextExport };
        try
        {
            return Key.TryImport(SignatureAlgorithm.Ed25519, seed, KeyBlobFormat.RawPrivateKey, out var key, exportable)
                ? new PeerIdentity(key!)
                : throw new FormatException($"An Ed25519 seed has {SeedBytes} bytes.");
        }
        catch (PlatformNotSupportedException error)
        {
            // Each peer needs an identity first, so this is the first use of the library.
            var needs = OperatingSystem.IsWindows()
                ? "Install the Microsoft Visual C++ Redistributable (VCRUNTIME140.dll). " : "";
            throw new PlatformNotSupportedException(
                $"The native library libsodium cannot be loaded. {needs}Check that the application was published for this "
                + "system, and was copied with all its files.",
                error);
        }
    }

    /// <summary>
    /// Parses libp2p's private key protobuf: type Ed25519, and the seed followed by the public key. Returns false for invalid bytes.
    /// </summary>
    /// <param name="protobuf">The bytes.</param>
    /// <param name="identity">The identity.</param>
    /// <remarks>The old format, which contains the public key twice, is accepted when both copies are equal (libp2p specs, peer-ids.md).</remarks>
    public static bool TryParse(ReadOnlySpan<byte> protobuf, [NotNullWhen(true)] out PeerIdentity? identity)
    {
        identity = null;
        try
        {
            var message = KeyMessage.Parser.WithDiscardUnknownFields(true).ParseFrom(protobuf);
            if (message.Type != (int)KeyType.Ed25519 || !message.HasType || !message.HasData)
                return false;

            var data = message.Data.Span;
            if (data.Length is not (SeedBytes + PublicBytes or SeedBytes + (2 * PublicBytes)))
                return false;

            var parsed = FromSeed(data[..SeedBytes]);
            var agree = true;
            for (var copy = data[SeedBytes..]; !copy.IsEmpty; copy = copy[PublicBytes..])
                agree &= copy[..PublicBytes].SequenceEqual(parsed.PublicKey.Data.Span);

            if (!agree)
            {
                parsed.Dispose();
                return false;
            }

            identity = parsed;
            return true;
        }
        catch (InvalidProtocolBufferException)
        {
            return false;
        }
    }

    /// <summary>
    /// Loads the identity from a file. When the file does not exist, creates a new identity and saves it there. When this method returns, the file
    /// and its directory entry are synced to disk.
    /// </summary>
    /// <param name="path">
    /// The file, by convention <c>identity.key</c>. Missing folders are created. An existing file has libp2p's protobuf or
    /// PKCS #8, as bytes or in base64, or PEM from OpenSSL or OpenSSH.
    /// </param>
    /// <exception cref="Libp2pException">
    /// The file is damaged, does not contain an Ed25519 key, or is accessible to all users. Its content was not changed.
    /// </exception>
    public static PeerIdentity LoadOrCreate(string path) => IdentityFile.LoadOrCreate(path);

    /// <summary>Loads the identity from a file.</summary>
    /// <param name="path">The file.</param>
    /// <exception cref="Libp2pException">As for <see cref="LoadOrCreate"/>, or the file does not exist.</exception>
    public static PeerIdentity Load(string path) => IdentityFile.Load(path);

    /// <summary>Signs data with the private key.</summary>
    /// <param name="data">The data to sign.</param>
    internal byte[] Sign(ReadOnlySpan<byte> data) => SignatureAlgorithm.Ed25519.Sign(_key, data);

    /// <summary>Exports the private key protobuf. Keep it secret.</summary>
    public byte[] ToProtobuf()
    {
        var seed = _key.Export(KeyBlobFormat.RawPrivateKey);
        try
        {
            return new KeyMessage { Type = (int)KeyType.Ed25519, Data = ByteString.CopyFrom([.. seed, .. PublicKey.Data.Span]) }.ToByteArray();
        }
        finally
        {
            CryptographicOperations.ZeroMemory(seed);
        }
    }

    /// <inheritdoc/>
    public void Dispose() => _key.Dispose();

    /// <summary>The peer id, never the private key.</summary>
    public override string ToString() => PeerId.ToString();
}
