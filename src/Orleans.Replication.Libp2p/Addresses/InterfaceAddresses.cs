using System.Net;
using System.Net.NetworkInformation;
using System.Net.Sockets;

namespace Orleans.Replication.Libp2p.Addresses;

/// <summary>
/// Replaces the unspecified addresses <c>0.0.0.0</c> and <c>::</c> with the addresses of this machine's interfaces, because other machines cannot
/// dial unspecified addresses.
/// </summary>
internal static class InterfaceAddresses
{
    /// <summary>Returns the listen addresses, with each unspecified address replaced. Addresses of the loopback interface come last.</summary>
    internal static IReadOnlyList<Multiaddr> Expand(IReadOnlyList<Multiaddr> listened)
    {
        if (!listened.Any(IsUnspecified))
            return listened;

        var own = Enumerate();
        return [.. listened.SelectMany(address => IsUnspecified(address) ? Replace(address, own) : [address]).Distinct()];
    }

    /// <summary>
    /// Whether this host can use an address that a peer has reported. Unspecified addresses are never used, and loopback addresses only when the peer,
    /// or its relay, is on this machine.
    /// </summary>
    internal static bool IsReachable(Multiaddr address, Multiaddr seenAt)
    {
        var first = address.Relay ?? address;
        return !IsUnspecified(first) && (!IsLoopback(first) || IsLoopback(seenAt.Relay ?? seenAt));
    }

    private static bool IsUnspecified(Multiaddr address) =>
        address.TryGetTcpEndPoint(out var endPoint) && endPoint is IPEndPoint ip && (ip.Address.Equals(IPAddress.Any) || ip.Address.Equals(IPAddress.IPv6Any));

    private static bool IsLoopback(Multiaddr address) =>
        address.TryGetTcpEndPoint(out var endPoint) && endPoint is IPEndPoint ip && IPAddress.IsLoopback(ip.Address);

    private static IEnumerable<Multiaddr> Replace(Multiaddr unspecified, IPAddress[] own)
    {
        unspecified.TryGetTcpEndPoint(out var endPoint);
        var any = (IPEndPoint)endPoint!;
        return own.Where(address => address.AddressFamily == any.AddressFamily).Select(address => Multiaddr.FromTcp(new IPEndPoint(address, any.Port)));
    }

    /// <summary>
    /// The addresses of the interfaces. Link-local IPv6 addresses are left out: they need a zone, which is valid only on this machine.
    /// </summary>
    private static IPAddress[] Enumerate() =>
    [
        .. NetworkInterface.GetAllNetworkInterfaces()
            .Where(network => network.OperationalStatus == OperationalStatus.Up || network.NetworkInterfaceType == NetworkInterfaceType.Loopback)
            .SelectMany(network => network.GetIPProperties().UnicastAddresses)
            .Select(unicast => unicast.Address)
            .Where(address => address.AddressFamily == AddressFamily.InterNetwork || !address.IsIPv6LinkLocal)
            .OrderBy(IPAddress.IsLoopback),
    ];
}
