using Microsoft.Extensions.DependencyInjection;
using Orleans.Runtime;

namespace Orleans.Replication.Cluster.Contracts;

/// <summary>
/// The other silos that were running at the first question, shortly after this silo had noted its build. They may have the
/// former build. A silo that starts later is judged by the contracts of this one. Not thread-safe.
/// </summary>
/// <param name="services">Orleans' membership depends on the groups, so it cannot be injected.</param>
internal sealed class FormerSilos(IServiceProvider services)
{
    private List<SiloAddress> Silos => field ??=
    [
        .. from member in Members.Members.Values
           where member.Status is not (SiloStatus.Dead or SiloStatus.None)
           where !member.SiloAddress.Equals(services.GetRequiredService<ILocalSiloDetails>().SiloAddress)
           select member.SiloAddress,
    ];

    private ClusterMembershipSnapshot Members => services.GetRequiredService<IClusterMembershipService>().CurrentSnapshot;

    /// <summary>True if one of these silos may have had a grain type. In doubt, it has.</summary>
    public bool HaveRun(string grainType) => Silos.Exists(silo => MayHave(silo, grainType));

    /// <summary>Like <see cref="HaveRun"/>, for the silos that are not dead.</summary>
    public bool StillRun(string grainType) =>
        Silos.Exists(silo => Members.GetSiloStatus(silo) is not (SiloStatus.Dead or SiloStatus.None) && MayHave(silo, grainType));

    private bool MayHave(SiloAddress silo, string grainType) =>
        !services.GetRequiredService<IClusterManifestProvider>().Current.Silos.TryGetValue(silo, out var manifest)
        || manifest.Grains.ContainsKey(GrainType.Create(grainType));
}
