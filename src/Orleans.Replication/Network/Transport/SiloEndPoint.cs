using System.Net;
using System.Net.Sockets;
using Microsoft.AspNetCore.Connections;

namespace Orleans.Replication.Network.Transport;

/// <summary>The peer id of a silo, and its known addresses. The log of a group stores each member in this form.</summary>
internal sealed class SiloEndPoint(string peer, IEnumerable<string> addresses) : EndPoint, IEquatable<SiloEndPoint>
{
    /// <summary>Maximum number of addresses of a silo.</summary>
    public const int MaxAddresses = 8;

    private const char Separator = ',';

    public string Peer => peer;

    /// <summary>The addresses, each with the peer id.</summary>
    public IReadOnlyList<string> Addresses { get; } = [.. addresses];

    public override AddressFamily AddressFamily => AddressFamily.Unspecified;

    /// <summary>
    /// The addresses that a silo reports about itself. Loopback addresses are left out if there are others: for another machine, they lead to that machine.
    /// </summary>
    public static IReadOnlyList<string> Announce(ISiloTransport transport)
    {
        var all = transport.GetAddresses(transport.PeerId);
        var reachable = all.Where(address => ClusterPeers.TcpEndPointOf(address) is not IPEndPoint ip || !IPAddress.IsLoopback(ip.Address)).ToList();
        return [.. (reachable.Count > 0 ? reachable : all).Take(MaxAddresses)];
    }

    /// <exception cref="FormatException">The text is not a valid result of <see cref="ToString"/>.</exception>
    public static SiloEndPoint Parse(string text)
    {
        if (!text.StartsWith('/'))
            return new SiloEndPoint(ClusterPeers.ParseId(text), []);
        var parsed = ClusterPeers.Parse(text.Split(Separator)).Addresses;
        return parsed.Count == 1
            ? new SiloEndPoint(parsed.Keys.Single(), parsed.Values.Single())
            : throw new FormatException($"'{text}' names {parsed.Count} peers; one was expected.");
    }

    /// <summary>The addresses; only the peer id when there is no address.</summary>
    public override string ToString() => Addresses.Count == 0 ? Peer : string.Join(Separator, Addresses);

    public bool Equals(SiloEndPoint? other) => other is not null && other.Peer == Peer && other.Addresses.SequenceEqual(Addresses);

    public override bool Equals(object? obj) => Equals(obj as SiloEndPoint);

    public override int GetHashCode() => Peer.GetHashCode(StringComparison.Ordinal);
}

/// <summary>Opens streams of one protocol to silos. The transport knows their latest addresses.</summary>
internal sealed class SiloConnectionFactory(ISiloTransport transport, string protocol) : IConnectionFactory
{
    public ValueTask<ConnectionContext> ConnectAsync(EndPoint endpoint, CancellationToken cancellationToken = default) =>
        transport.ConnectAsync(((SiloEndPoint)endpoint).Peer, protocol, cancellationToken);
}
