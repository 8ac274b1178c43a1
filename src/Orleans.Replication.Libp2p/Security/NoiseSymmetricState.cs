using System.Buffers.Binary;
using System.Security.Cryptography;

namespace Orleans.Replication.Libp2p.Security;

/// <summary>The symmetric state of the handshake (Noise §5.2), with SHA-256: the chaining key, the transcript hash and the cipher.</summary>
internal sealed class NoiseSymmetricState : IDisposable
{
    private const int HashBytes = 32;

    private readonly byte[] _chainingKey;
    private readonly byte[] _hash;
    private NoiseCipherState? _cipher;

    /// <param name="protocolName">At most 32 bytes. A longer name would have to be hashed, which is not implemented.</param>
    internal NoiseSymmetricState(ReadOnlySpan<byte> protocolName)
    {
        _hash = new byte[HashBytes];
        protocolName.CopyTo(_hash);
        _chainingKey = [.. _hash];
    }

    /// <summary>The transcript hash: the hash of all handshake data so far.</summary>
    internal ReadOnlySpan<byte> HandshakeHash => _hash;

    internal void MixHash(ReadOnlySpan<byte> data)
    {
        using var hash = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
        hash.AppendData(_hash);
        hash.AppendData(data);
        hash.GetHashAndReset(_hash);
    }

    internal void MixKey(ReadOnlySpan<byte> input)
    {
        Span<byte> key = stackalloc byte[HashBytes];
        DeriveKeys(input, _chainingKey, key);
        _cipher?.Dispose();
        _cipher = new NoiseCipherState(key);
        CryptographicOperations.ZeroMemory(key);
    }

    /// <summary>
    /// Encrypts with the transcript hash as associated data, and adds the result to the hash. Before the first key, the result is the plaintext.
    /// </summary>
    internal byte[] EncryptAndHash(ReadOnlySpan<byte> plaintext)
    {
        byte[] message;
        if (_cipher is null)
        {
            message = plaintext.ToArray();
        }
        else
        {
            message = new byte[plaintext.Length + NoiseCipherState.TagBytes];
            _cipher.Encrypt(_hash, plaintext, message);
        }

        MixHash(message);
        return message;
    }

    /// <summary>Decrypts the result of <see cref="EncryptAndHash"/>.</summary>
    internal byte[] DecryptAndHash(ReadOnlySpan<byte> message)
    {
        byte[] plaintext;
        if (_cipher is null)
        {
            plaintext = message.ToArray();
        }
        else
        {
            plaintext = new byte[Math.Max(0, message.Length - NoiseCipherState.TagBytes)];
            _cipher.Decrypt(_hash, message, plaintext);
        }

        MixHash(message);
        return plaintext;
    }

    /// <summary>Derives the ciphers of the two directions. The first one is for data from the initiator.</summary>
    internal (NoiseCipherState FromInitiator, NoiseCipherState FromResponder) Split()
    {
        Span<byte> first = stackalloc byte[HashBytes];
        Span<byte> second = stackalloc byte[HashBytes];
        DeriveKeys([], first, second);
        var result = (new NoiseCipherState(first), new NoiseCipherState(second));
        CryptographicOperations.ZeroMemory(first);
        CryptographicOperations.ZeroMemory(second);
        return result;
    }

    public void Dispose()
    {
        _cipher?.Dispose();
        CryptographicOperations.ZeroMemory(_chainingKey);
    }

    /// <summary>HKDF with two outputs, as defined in Noise §4.3. <paramref name="first"/> may be the chaining key itself.</summary>
    private void DeriveKeys(ReadOnlySpan<byte> input, Span<byte> first, Span<byte> second)
    {
        Span<byte> temporary = stackalloc byte[HashBytes];
        HMACSHA256.HashData(_chainingKey, input, temporary);
        Span<byte> block = stackalloc byte[HashBytes + 1];
        HMACSHA256.HashData(temporary, [0x01], first);
        first.CopyTo(block);
        block[HashBytes] = 0x02;
        HMACSHA256.HashData(temporary, block, second);
        CryptographicOperations.ZeroMemory(temporary);
        CryptographicOperations.ZeroMemory(block);
    }
}

/// <summary>
/// The cipher of one direction, with ChaCha20-Poly1305: a key and a message counter (Noise §5.1). Not thread-safe.
/// </summary>
internal sealed class NoiseCipherState : IDisposable
{
    internal const int TagBytes = ChaChaPoly.TagBytes;
    private const int NonceBytes = 12;

    private readonly ChaChaPoly _cipher;

    /// <summary>The nonce of the next message. Each value is used only once with a key, and 2⁶⁴-1 is never used (Noise §5.1).</summary>
    private ulong _counter;

    internal NoiseCipherState(ReadOnlySpan<byte> key) => _cipher = new ChaChaPoly(key, ChaCha20Poly1305.IsSupported);

    /// <summary>Encrypts into <paramref name="destination"/>: the ciphertext, which is as long as the plaintext, then the tag.</summary>
    internal void Encrypt(ReadOnlySpan<byte> associatedData, ReadOnlySpan<byte> plaintext, Span<byte> destination)
    {
        Span<byte> nonce = stackalloc byte[NonceBytes];
        NextNonce(nonce);
        _cipher.Encrypt(nonce, associatedData, plaintext, destination);
    }

    /// <summary>Decrypts a message (ciphertext, then tag) into <paramref name="destination"/>.</summary>
    /// <exception cref="HandshakeFailedException">
    /// The message is too short, or was not encrypted with this key, counter and associated data.
    /// </exception>
    internal void Decrypt(ReadOnlySpan<byte> associatedData, ReadOnlySpan<byte> message, Span<byte> destination)
    {
        if (message.Length < TagBytes)
            throw new HandshakeFailedException("A Noise message is shorter than its authentication tag.");

        Span<byte> nonce = stackalloc byte[NonceBytes];
        NextNonce(nonce);
        if (!_cipher.TryDecrypt(nonce, associatedData, message, destination))
            throw new HandshakeFailedException("A Noise message failed authentication: it was changed in transit, or encrypted with another key.");
    }

    public void Dispose() => _cipher.Dispose();

    private void NextNonce(Span<byte> nonce)
    {
        if (_counter == ulong.MaxValue)
            throw new HandshakeFailedException("The Noise message counter has reached its maximum. Open a new connection.");

        nonce[..4].Clear();
        BinaryPrimitives.WriteUInt64LittleEndian(nonce[4..], _counter++);
    }
}
