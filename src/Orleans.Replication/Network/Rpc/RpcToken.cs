using System.Security.Cryptography;
using System.Text;

namespace Orleans.Replication.Network.Rpc;

/// <summary>
/// A secret that callers must know. The secret is never sent. A caller sends a hash of the secret and both peer ids, which the connection has proven. Another peer cannot use this hash, even if the
/// caller was sent to a wrong address.
/// </summary>
/// <param name="option">The name of the option with the secret.</param>
/// <param name="value">The secret. Null if there is none: then every proof is refused.</param>
internal sealed class RpcToken(string option, string? value)
{
    /// <summary>The name of the option with the secret.</summary>
    public string Option => option;

    /// <summary>Whether there is a secret.</summary>
    public bool IsSet => value is not null;

    /// <summary>Creates the proof for one peer that this peer knows the secret.</summary>
    /// <param name="secret">The secret; null or empty for none.</param>
    /// <param name="self">This peer.</param>
    /// <param name="to">The peer that gets the proof.</param>
    /// <returns>The proof; empty without a secret.</returns>
    public static string Prove(string? secret, string self, string to) =>
        string.IsNullOrEmpty(secret) ? string.Empty : Convert.ToBase64String(HMACSHA256.HashData(Encoding.UTF8.GetBytes(secret), Encoding.UTF8.GetBytes($"orleans-replication {self} {to}")));

    /// <summary>True if the proof of a peer is correct. Compares in constant time.</summary>
    public bool IsProof(string received, string from, string self) =>
        value is not null && CryptographicOperations.FixedTimeEquals(Encoding.UTF8.GetBytes(received), Encoding.UTF8.GetBytes(Prove(value, from, self)));
}
