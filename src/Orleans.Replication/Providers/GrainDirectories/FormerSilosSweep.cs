using Microsoft.Extensions.DependencyInjection;
using Orleans.GrainDirectory;
using Orleans.Replication.Lifecycle;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.GrainDirectories;

/// <summary>
/// Removes the entries of silos that died before this silo started, from the default directory. Orleans reports only
/// later deaths. So after a stop or a crash of all silos, each entry would stay until its grain is called again.
/// </summary>
internal sealed class FormerSilosSweep(
    [FromKeyedServices(GrainDirectoryAttribute.DEFAULT_GRAIN_DIRECTORY)] IGrainDirectory directory,
    IClusterMembershipService membership, LifecycleLoops loops) : ILifecycleParticipant<ISiloLifecycle>
{
    /// <inheritdoc/>
    public void Participate(ISiloLifecycle lifecycle) =>
        loops.Subscribe(lifecycle, "cleanup of the grain directory", ServiceLifecycleStage.Active, RunAsync);

    private async Task RunAsync(CancellationToken stopping)
    {
        if (directory is not RaftGrainDirectory own)
            return;
        try
        {
            var silos = await own.FindSilosAsync(stopping).ConfigureAwait(false);
            var members = membership.CurrentSnapshot;
            var dead = silos.FindAll(silo => members.GetSiloStatus(silo) == SiloStatus.Dead);
            await own.UnregisterSilos(dead, stopping).ConfigureAwait(false);
        }
        catch (Exception error) when (RaftGrainDirectory.IsOutage(error))
        {
            // The directory gives up only when this silo stops. The next silo that starts continues the work.
        }
    }
}
