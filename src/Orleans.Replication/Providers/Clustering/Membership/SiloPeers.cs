using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.ProviderSupport;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Providers.Clustering.Membership;

/// <summary>Reads the peer ids from this silo's replica of the membership table.</summary>
/// <param name="host">Null on a silo without replicas.</param>
internal sealed class SiloPeers(
    IOptions<RaftClusteringOptions> clustering, IOptions<ClusterOptions> cluster, ILocalReplicas? host = null) : ISiloPeers
{
    private readonly MembershipKeys _keys = new(cluster.Value.ClusterId);

    /// <inheritdoc/>
    public ILookup<string?, SiloAddress>? Identify(IEnumerable<SiloAddress> silos)
    {
        try
        {
            return host?.Find(clustering.Value.Group)?.GetReader(MembershipStateTable.TableName) is { } table
                ? silos.ToLookup(silo => MembershipStateTable.ReadPeer(_keys, silo, table))
                : null;
        }
        catch (GroupUnavailableException)
        {
            // The replica with the membership table is out of service.
            return null;
        }
    }
}
