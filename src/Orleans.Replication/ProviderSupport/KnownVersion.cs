using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Groups.Access;

namespace Orleans.Replication.ProviderSupport;

/// <summary>The cluster version, as far as this silo knows it. Thread-safe.</summary>
/// <param name="replicas">Null on a silo without replicas.</param>
/// <param name="access">Null on a silo with replicas.</param>
internal sealed class KnownVersion(ILocalReplicas? replicas = null, AccessClient? access = null)
{
    private volatile int _seen;

    /// <summary>True if all silos speak this version. It stays true while the replica is out of service.</summary>
    public bool HasReached(int version)
    {
        if (_seen < version && (replicas?.Find(ReplicationGroups.Default)?.ClusterVersion ?? access?.ClusterVersion) >= version)
            _seen = version;
        return _seen >= version;
    }
}
