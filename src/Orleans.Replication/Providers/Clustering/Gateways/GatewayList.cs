using System.Net;
using Orleans.Replication.Network.Transport;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Clustering.Gateways;

/// <summary>The gateways in one version of the membership table, of one incarnation of the cluster.</summary>
/// <param name="Peer">The silo that has returned the list.</param>
/// <param name="Members">The addresses of the members of its group.</param>
/// <param name="Source">The <see cref="IGatewayListSource"/> of that silo; null if it has named none.</param>
internal sealed record GatewayList(
    string Incarnation, long TableVersion, IReadOnlyList<Uri> Gateways, string Peer, IReadOnlyList<string> Members,
    SystemTargetGrainId? Source)
{
    /// <summary>True if the gateways serve only clients that authenticate with a token.</summary>
    public bool RequiresToken { get; init; }

    /// <summary>Whether Orleans' connections to the gateways use libp2p.</summary>
    public bool UsesLibp2p => Gateways.Any(gateway => IPAddress.TryParse(gateway.Host, out var address) && PeerAddress.IsPeer(address));

    /// <summary>False when one cluster was restored from the other. Then the versions of their tables cannot be compared.</summary>
    public bool IsOfSameClusterAs(GatewayList other) =>
        Incarnation == other.Incarnation || Incarnation.Length == 0 || other.Incarnation.Length == 0;

    /// <summary>True if this list is of the same cluster as another one, and at least as new.</summary>
    public bool Follows(GatewayList other) => IsOfSameClusterAs(other) && TableVersion >= other.TableVersion;

    /// <summary>Decodes the successful reply of a silo.</summary>
    /// <exception cref="FormatException">The address of a gateway is invalid.</exception>
    /// <exception cref="InvalidDataException">The list is empty.</exception>
    public static GatewayList Read(GatewayReply reply, string peer)
    {
        if (reply.Gateways.Count == 0)
            throw new InvalidDataException("No silo of the cluster is active and has a gateway port.");
        try
        {
            var gateways = reply.Gateways.Select(gateway => SiloAddress.FromParsableString(gateway).ToGatewayUri());
            return new GatewayList(reply.Incarnation, reply.TableVersion, [.. gateways], peer, reply.Members, ReadSource(reply.Source))
            {
                RequiresToken = reply.RequiresToken,
            };
        }
        catch (Exception error) when (error is ArgumentException or OverflowException)
        {
            throw new FormatException("The silo returned a gateway with an invalid address.", error);
        }
    }

    private static SystemTargetGrainId? ReadSource(string text) =>
        GrainId.TryParse(text, out var id) && SystemTargetGrainId.TryParse(id, out var source) ? source : null;
}
