using Orleans.Runtime;

namespace Orleans.Replication;

/// <summary>Finds the states that grain classes declare, so that no name of a state is written twice.</summary>
public static class StateReferenceExtensions
{
    /// <summary>
    /// Returns the reference of the one <see cref="IReplicatedState{TState}"/> of this type that the grain's class
    /// declares. Does not wait, and does not activate the grain. Clients need not have the class.
    /// </summary>
    /// <exception cref="ReplicationConfigurationException">
    /// No silo has the class, or it declares no such state, or several.
    /// </exception>
    /// <exception cref="NotSupportedException">The group is an application's own implementation.</exception>
    public static StateReference<TState> ReferenceOf<TState>(this IReplicationGroup group, IAddressable grain)
    {
        ArgumentNullException.ThrowIfNull(grain);
        return group.ReferenceOf<TState>(grain.GetGrainId());
    }

    /// <inheritdoc cref="ReferenceOf{TState}(IReplicationGroup, IAddressable)"/>
    public static StateReference<TState> ReferenceOf<TState>(this IReplicationGroup group, GrainId grain)
    {
        ArgumentNullException.ThrowIfNull(group);
        return group is IDeclaringGroup declaring
            ? declaring.ReferenceOf<TState>(grain)
            : throw new NotSupportedException($"{group.GetType()} does not know the states of grain classes.");
    }
}

/// <summary>A group that knows what grain classes declare.</summary>
internal interface IDeclaringGroup
{
    /// <inheritdoc cref="StateReferenceExtensions.ReferenceOf{TState}(IReplicationGroup, IAddressable)"/>
    StateReference<TState> ReferenceOf<TState>(GrainId grain);
}
