using System.Net;
using Orleans.Configuration;
using Orleans.Replication.Libp2p;

namespace Orleans.Replication.Network.Transport;

/// <summary>The peers in a list of addresses, such as <see cref="RaftReplicationOptions.Peers"/>.</summary>
internal sealed class ClusterPeers
{
    private ClusterPeers(IReadOnlyDictionary<string, IReadOnlyList<string>> addresses) => Addresses = addresses;

    /// <summary>The addresses of each peer, by its peer id. Each address ends with the peer id. Empty when the list is empty.</summary>
    public IReadOnlyDictionary<string, IReadOnlyList<string>> Addresses { get; }

    /// <summary>The peers that a silo knows from its options.</summary>
    /// <exception cref="FormatException">As for <see cref="Parse"/>.</exception>
    public static ClusterPeers Of(RaftReplicationOptions options) => Parse(options.JoinAddresses.Count > 0 ? options.JoinAddresses : options.Peers);

    /// <summary>Parses the list.</summary>
    /// <exception cref="FormatException">A line is not the address of a peer. The message contains the line and how to correct it.</exception>
    public static ClusterPeers Parse(IEnumerable<string> lines)
    {
        var addresses = new Dictionary<string, IReadOnlyList<string>>();
        foreach (var line in lines)
        {
            var address = Multiaddr.Parse(line);
            if (address.PeerId is not { } peer)
            {
                throw new FormatException(
                    $"'{line}' has no peer id. Append /p2p/ and the peer id; 'orleans-replication keygen --data DIR' prints it.");
            }

            var bare = address.WithoutPeerId();
            if (bare is null || (bare.Relay is null && !bare.TryGetTcpEndPoint(out _)))
                throw new FormatException($"'{line}' has no TCP address. Write it like /ip4/10.0.0.2/tcp/4001/p2p/{peer}.");
            var (id, text) = (peer.ToString(), address.ToString());
            addresses[id] = addresses.TryGetValue(id, out var known) ? [.. known.Append(text).Distinct()] : [text];
        }

        return new ClusterPeers(addresses);
    }

    /// <summary>Parses a peer id.</summary>
    /// <returns>The form in which ids are compared.</returns>
    /// <exception cref="FormatException">The text is not a peer id.</exception>
    public static string ParseId(string text) => PeerId.Parse(text).ToString();

    /// <summary>The TCP endpoint of an address; null when the address leads through a relay.</summary>
    public static EndPoint? TcpEndPointOf(string address) => Multiaddr.TryParse(address, null, out var parsed) && parsed.TryGetTcpEndPoint(out var endPoint) ? endPoint : null;
}
