using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Groups.Access;
using Orleans.Replication.Serialization.Json;

namespace Orleans.Replication.ProviderSupport;

/// <summary>The cluster version, as far as this silo knows it. Thread-safe.</summary>
/// <param name="replicas">Null on a silo without replicas.</param>
/// <param name="access">Null on a silo with replicas.</param>
internal sealed class KnownVersion(ILocalReplicas? replicas = null, AccessClient? access = null)
{
    private volatile int _seen;

    /// <summary>A new cluster does not wait for its upgrade, because it has no release to go back to. This ends with that upgrade.</summary>
    private bool IsNewCluster => replicas?.Find(ReplicationGroups.Default)?.Started?.Versions is { UpgradesAtOnce: true };

    /// <summary>Returns whether JSON may have its newest form. The options of providers need that before the groups exist.</summary>
    public static Func<bool> ForJson(IServiceProvider services)
    {
        var known = new Lazy<KnownVersion>(() => new(services.GetService<ILocalReplicas>(), services.GetService<AccessClient>()));
        return () => known.Value.HasReached(ExactMark.Newest) || known.Value.IsNewCluster || known.Value.HasReached(ExactMark.Newest);
    }

    /// <summary>True if all silos speak this version. It stays true while the replica is out of service.</summary>
    public bool HasReached(int version)
    {
        if (_seen < version && (replicas?.Find(ReplicationGroups.Default)?.ClusterVersion ?? access?.ClusterVersion) >= version)
            _seen = version;
        return _seen >= version;
    }
}
