using Microsoft.Extensions.DependencyInjection;
using Orleans.Metadata;
using Orleans.Replication.Providers.GrainDirectories;
using Orleans.Runtime;

namespace Orleans.Replication.Hosting.Health;

/// <summary>
/// Raises an alarm while some active silos have the Raft directory as their default, and others report another. It does
/// not wait for the end of a rollout, because the rollout itself activates grains twice.
/// </summary>
internal sealed class MixedDirectories(ISiloStatusOracle silos, IClusterManifestProvider manifests)
{
    /// <summary>Null if the silos agree. A silo without a report, such as one of an earlier release, is left out.</summary>
    public string? Problem
    {
        get
        {
            var reports = manifests.Current.Silos
                .Where(silo => silos.GetApproximateSiloStatus(silo.Key) == SiloStatus.Active)
                .OrderBy(silo => silo.Key)
                .ToLookup(silo => DefaultDirectoryReport.Read(silo.Value), silo => silo.Key);
            if (!reports.Contains(DefaultDirectoryReport.Raft) || !reports.Contains(DefaultDirectoryReport.Other))
                return null;
            return "The silos have different default grain directories, so grains can be active twice. "
                + $"The Raft directory is on {string.Join(' ', reports[DefaultDirectoryReport.Raft])}, "
                + $"and another on {string.Join(' ', reports[DefaultDirectoryReport.Other])}. "
                + "Stop all silos, and start them with the same directory.";
        }
    }

    public static void AddTo(IServiceCollection services) =>
        services.AddSingleton<MixedDirectories>().AddSingleton<IGrainPropertiesProvider, DefaultDirectoryReport>();
}
