using System.Net;
using System.Security.Cryptography;
using Orleans.Replication.Libp2p;

namespace Orleans.Replication.Network.Transport;

/// <summary>
/// The IP address of a silo whose Orleans connections use libp2p: a hash of its peer id, behind the prefix <c>fd4f:524c::/32</c>. Nothing listens at this address. Orleans only uses it to identify the
/// silo, and libp2p knows the real addresses. So silos behind different NATs may have the same private address, and a silo keeps its identity when its address changes.
/// </summary>
internal static class PeerAddress
{
    private const int AddressBytes = 16;

    /// <summary>A prefix for private use (RFC 4193): 0xfd, and the letters "ORL".</summary>
    private static ReadOnlySpan<byte> Prefix => [0xfd, 0x4f, 0x52, 0x4c];

    /// <summary>The address of a peer.</summary>
    public static IPAddress Of(string peerId)
    {
        Span<byte> address = stackalloc byte[AddressBytes];
        Prefix.CopyTo(address);
        SHA256.HashData(PeerId.Parse(peerId).Multihash.Span).AsSpan(0, AddressBytes - Prefix.Length).CopyTo(address[Prefix.Length..]);
        return new IPAddress(address);
    }

    /// <summary>Whether the address stands for a peer.</summary>
    public static bool IsPeer(IPAddress address)
    {
        Span<byte> bytes = stackalloc byte[AddressBytes];
        return address.TryWriteBytes(bytes, out var length) && length == AddressBytes && bytes.StartsWith(Prefix);
    }
}
