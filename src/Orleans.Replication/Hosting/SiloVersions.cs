using System.Globalization;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Metadata;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Runtime;

namespace Orleans.Replication.Hosting;

/// <summary>
/// Publishes the newest cluster version that this silo speaks in its grain manifest, and reads those of the other silos.
/// Orleans exchanges the manifests with every clustering provider, so this also finds silos without a replica.
/// </summary>
internal sealed class SiloVersions(IOptions<RaftReplicationOptions> options) : SiloProperties
{
    private const string Property = "replication-speaks";

    /// <summary>Returns the versions of all active silos. A silo that publishes none counts as version 2.</summary>
    public static IEnumerable<VersionReport> Read(IServiceProvider services)
    {
        var silos = services.GetRequiredService<ISiloStatusOracle>();

        // Before it has joined, this silo does not know the others.
        if (silos.CurrentStatus != SiloStatus.Active)
            return [new($"silo {silos.SiloAddress}", null)];
        var manifests = services.GetRequiredService<IClusterManifestProvider>().Current.Silos;
        return silos.GetApproximateSiloStatuses(onlyActive: true).Keys.Order().Select(silo =>
            new VersionReport($"silo {silo}", manifests.TryGetValue(silo, out var manifest) ? VersionIn(manifest) : null));
    }

    protected override void Publish(Dictionary<string, string> properties) =>
        properties[Property] = options.Value.NewestVersion.ToString(CultureInfo.InvariantCulture);

    private static int VersionIn(GrainManifest manifest) =>
        Find(manifest, Property) is { } text
            ? int.Parse(text, CultureInfo.InvariantCulture)
            : ClusterVersions.Unstated;
}
