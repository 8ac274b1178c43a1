using Orleans.Runtime;
using Orleans.Runtime.Placement;

namespace Orleans.Replication.Providers.Placement;

/// <summary>
/// Places a replicated grain on the silo that asks: the caller's own silo, or the gateway of an external client. The call goes to another silo only when this one is stopping, does not have the
/// class, or has no replica of the grain's group or shard in service.
/// </summary>
internal sealed class LocalReplicaDirector(IReplicaLocator replicas) : IPlacementDirector
{
    /// <inheritdoc/>
    public Task<SiloAddress> OnAddActivation(PlacementStrategy strategy, PlacementTarget target, IPlacementContext context)
    {
        ArgumentNullException.ThrowIfNull(context);

        // The list contains only silos that are active in this silo's view. A terminating silo is not in its own list.
        var silos = context.GetCompatibleSilos(target);
        var isPossible = !context.LocalSiloStatus.IsTerminating() && silos.Contains(context.LocalSilo);
        var others = silos.Where(silo => !silo.Equals(context.LocalSilo)).ToArray();

        // Without another silo, activate the grain here: its replica then reports why it cannot serve.
        if (isPossible && (others.Length == 0 || replicas.IsHere(target.GrainIdentity)))
            return Task.FromResult(context.LocalSilo);
        if (others.Length == 0)
            throw new OrleansException($"No silo can serve {target.GrainIdentity}: this silo is {context.LocalSiloStatus}, and no other silo has the grain class.");

        // Always the same silo for the same grain, so that only one remote activation serves this silo's calls.
        return Task.FromResult(replicas.FindReplica(target.GrainIdentity, others) ?? others[(int)(target.GrainIdentity.GetUniformHashCode() % (uint)others.Length)]);
    }
}
