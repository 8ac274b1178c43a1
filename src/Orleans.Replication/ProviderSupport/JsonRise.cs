using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Groups.Access;
using Orleans.Replication.Model;
using Orleans.Replication.Serialization.Json;
using Orleans.Runtime;

namespace Orleans.Replication.ProviderSupport;

/// <summary>
/// Gives the <see cref="JsonForms"/> the cluster version. They cannot ask for it, because the options of providers need them before
/// the replicas exist.
/// </summary>
/// <param name="replicas">Null on a silo without replicas.</param>
/// <param name="access">Null on a silo with replicas.</param>
internal sealed class JsonRise(JsonForms forms, ILocalReplicas? replicas = null, AccessClient? access = null)
    : ILifecycleParticipant<ISiloLifecycle>
{
    public static void AddTo(IServiceCollection services)
    {
        services.TryAddSingleton<JsonForms>();
        services.TryAddEnumerable(ServiceDescriptor.Singleton<ILifecycleParticipant<ISiloLifecycle>, JsonRise>());
    }

    public void Participate(ISiloLifecycle observer) => forms.Follow(IsInForce);

    /// <summary>A new cluster does not wait for its rise, because it has no release to go back to.</summary>
    private bool IsInForce()
    {
        var versions = replicas?.Find(ReplicationGroups.Default)?.Started?.Versions;

        // In this order, a rise between the two questions is not missed.
        var risesAtOnce = versions is { RisesAtOnce: true };
        var hasRisen = (versions?.Table.Current ?? access?.ClusterVersion) >= JsonForms.Version;
        if (hasRisen)
            forms.Rise();
        return risesAtOnce || hasRisen;
    }
}
