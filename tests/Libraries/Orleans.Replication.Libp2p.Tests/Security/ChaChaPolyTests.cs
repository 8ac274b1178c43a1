using System.Security.Cryptography;
using Orleans.Replication.Libp2p.Security;

namespace Orleans.Replication.Libp2p.Tests.Security;

/// <summary>A host without the cipher of the operating system talks to one that has it.</summary>
public sealed class ChaChaPolyTests
{
    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(NoiseFrame.MaxPlaintextBytes)]
    public void Both_ciphers_write_the_same_message_and_refuse_a_changed_one(int length)
    {
        var (key, nonce) = (RandomNumberGenerator.GetBytes(32), RandomNumberGenerator.GetBytes(12));
        var plaintext = RandomNumberGenerator.GetBytes(length);
        using var writer = new ChaChaPoly(key, usesSystem: false);
        var expected = new byte[length + ChaChaPoly.TagBytes];
        writer.Encrypt(nonce, "data"u8, plaintext, expected);

        foreach (var usesSystem in new[] { false, ChaCha20Poly1305.IsSupported })
        {
            using var cipher = new ChaChaPoly(key, usesSystem);
            var buffer = new byte[expected.Length + 7]; // The connection passes its whole buffer.
            cipher.Encrypt(nonce, "data"u8, plaintext, buffer);
            Assert.Equal(expected, buffer[..expected.Length]);
            Assert.True(cipher.TryDecrypt(nonce, "data"u8, expected, buffer));
            Assert.Equal(plaintext, buffer[..length]);
            Assert.False(cipher.TryDecrypt(nonce, "other"u8, expected, buffer));
            Assert.False(cipher.TryDecrypt(nonce, "data"u8, [(byte)~expected[0], .. expected.AsSpan(1)], buffer));
        }
    }
}
