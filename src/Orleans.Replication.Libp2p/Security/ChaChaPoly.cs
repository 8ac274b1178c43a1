using System.Security.Cryptography;
using Sodium = NSec.Cryptography;

namespace Orleans.Replication.Libp2p.Security;

/// <summary>
/// ChaCha20-Poly1305 with one key. Uses the cipher of the operating system, which is faster, or else that of libsodium:
/// Windows 10, Windows Server 2019 and Azure Linux 3 have none. A message is the ciphertext, followed by the tag.
/// </summary>
internal sealed class ChaChaPoly : IDisposable
{
    internal const int TagBytes = 16;

    private readonly ChaCha20Poly1305? _system;
    private readonly Sodium.Key? _key;

    internal ChaChaPoly(ReadOnlySpan<byte> key, bool usesSystem)
    {
        if (usesSystem)
            _system = new ChaCha20Poly1305(key);
        else
            _key = Sodium.Key.Import(Algorithm, key, Sodium.KeyBlobFormat.RawSymmetricKey);
    }

    private static Sodium.AeadAlgorithm Algorithm => Sodium.AeadAlgorithm.ChaCha20Poly1305;

    internal void Encrypt(ReadOnlySpan<byte> nonce, ReadOnlySpan<byte> associatedData, ReadOnlySpan<byte> plaintext, Span<byte> message)
    {
        if (_system is null)
            Algorithm.Encrypt(_key!, nonce, associatedData, plaintext, message[..(plaintext.Length + TagBytes)]);
        else
            _system.Encrypt(nonce, plaintext, message[..plaintext.Length], message.Slice(plaintext.Length, TagBytes), associatedData);
    }

    /// <summary>Returns false when the message fails authentication.</summary>
    internal bool TryDecrypt(ReadOnlySpan<byte> nonce, ReadOnlySpan<byte> associatedData, ReadOnlySpan<byte> message, Span<byte> plaintext)
    {
        plaintext = plaintext[..(message.Length - TagBytes)];
        if (_system is null)
            return Algorithm.Decrypt(_key!, nonce, associatedData, message, plaintext);
        try
        {
            _system.Decrypt(nonce, message[..^TagBytes], message[^TagBytes..], plaintext, associatedData);
            return true;
        }
        catch (AuthenticationTagMismatchException)
        {
            return false;
        }
    }

    public void Dispose()
    {
        _system?.Dispose();
        _key?.Dispose();
    }
}
