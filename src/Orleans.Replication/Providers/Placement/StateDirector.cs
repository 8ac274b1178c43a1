using Orleans.Runtime;
using Orleans.Runtime.Placement;

namespace Orleans.Replication.Providers.Placement;

/// <summary>Places a grain on the silo that leads the group of its state. While this silo does not know the leader, on any silo, as Orleans does. <see cref="GroupActivations"/> moves it later.</summary>
internal sealed class StateDirector(IReplicaLocator replicas) : IPlacementDirector
{
    /// <inheritdoc/>
    public Task<SiloAddress> OnAddActivation(PlacementStrategy strategy, PlacementTarget target, IPlacementContext context)
    {
        ArgumentNullException.ThrowIfNull(context);
        var silos = context.GetCompatibleSilos(target);
        return Task.FromResult(
            IPlacementDirector.GetPlacementHint(target.RequestContextData, silos) ?? replicas.FindLeader(target.GrainIdentity, silos) ?? silos[Random.Shared.Next(silos.Length)]);
    }
}
