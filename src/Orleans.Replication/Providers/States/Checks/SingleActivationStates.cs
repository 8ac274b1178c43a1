using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups.States;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.States.Checks;

/// <summary>
/// Reports at the start each replicated grain class that has a state in grain storage. That is right only if the grain reads it
/// again in each call, or if nothing changes it.
/// </summary>
internal sealed class SingleActivationStates(IOptions<GrainTypeOptions> grains, Strictness strictness) : IConfigurationValidator
{
    public void ValidateConfiguration()
    {
        foreach (var grainClass in grains.Value.Classes.Where(one => one.IsDefined(typeof(ReplicatedAttribute), inherit: true)))
        {
            var hasParameter = grainClass.GetConstructors().SelectMany(constructor => constructor.GetParameters())
                .Any(parameter => Is(parameter.ParameterType, typeof(IPersistentState<>)));
            if (hasParameter || DerivesFromStatefulGrain(grainClass))
            {
                strictness.Report((grainClass, nameof(SingleActivationStates)), () =>
                    $"The grain class {grainClass} has [Replicated], and {(hasParameter ? "an IPersistentState<T>" : "the base class Grain<T>")}. "
                    + "Each silo loads its own copy of that state, and does not see the writes of the others. "
                    + "Use [ReplicatedState] IReplicatedState<T> instead, or remove [Replicated].");
            }
        }
    }

    private static bool Is(Type type, Type definition) => type.IsGenericType && type.GetGenericTypeDefinition() == definition;

    private static bool DerivesFromStatefulGrain(Type type) =>
        type.BaseType is { } parent && (Is(parent, typeof(Grain<>)) || DerivesFromStatefulGrain(parent));
}
