using System.Runtime.InteropServices;
using System.Security.Cryptography;

namespace Orleans.Replication.Recipes;

/// <summary>Makes text of any length fit into the key of a dictionary. The result is stored: do not change the rule.</summary>
internal static class ShortKey
{
    /// <summary>Longer text is cut here, and gets a hash of the whole.</summary>
    public const int MaxChars = 1_024;

    public static string Of(string key)
    {
        ArgumentNullException.ThrowIfNull(key);
        return key.Length <= MaxChars ? key : key[..MaxChars] + Convert.ToHexString(SHA256.HashData(MemoryMarshal.AsBytes(key.AsSpan())));
    }
}
