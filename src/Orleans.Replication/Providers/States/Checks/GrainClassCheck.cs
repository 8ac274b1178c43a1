using System.Reflection;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Serialization.Classes;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.States.Checks;

/// <summary>Reports at the start the grain classes whose states will not work as their authors expect.</summary>
internal sealed class GrainClassCheck(
    IOptions<GrainTypeOptions> grains, IServiceProviderIsService registered, Strictness strictness)
    : IConfigurationValidator
{
    private static readonly Type[] Facets =
    [
        typeof(IReplicatedState<>), typeof(IReplicatedDictionary<,>), typeof(IReplicatedQueue<>), typeof(IReplicatedLog<>),
    ];

    public void ValidateConfiguration()
    {
        foreach (var grainClass in grains.Value.Classes)
        {
            if (grainClass.GetCustomAttribute<ReplicatedAttribute>(inherit: true) is { AllowGrainStorage: false })
                CheckGrainStorage(grainClass);
            foreach (var (facet, declared) in ClusterDeclarations.Of(grainClass))
                ReadChoices.Check(grainClass, facet, declared);

            // With several constructors, Orleans may choose another one.
            if (grainClass.GetConstructors() is [var only] && Array.Find(only.GetParameters(), IsUndeclared) is { } state)
            {
                strictness.Report((grainClass, state.Name), () =>
                    $"Orleans cannot activate the grain class {grainClass}, because its parameter '{state.Name}' has no "
                    + $"attribute. Write [ReplicatedState(\"{state.Name}\")] before it. "
                    + "If your own activator passes it, make it optional.");
            }
        }
    }

    private static bool Is(Type type, Type definition) =>
        type.IsGenericType && type.GetGenericTypeDefinition() == definition;

    private static bool DerivesFromStatefulGrain(Type type) =>
        type.BaseType is { } parent && (Is(parent, typeof(Grain<>)) || DerivesFromStatefulGrain(parent));

    private bool IsUndeclared(ParameterInfo parameter) =>
        Facets.Any(facet => Is(parameter.ParameterType, facet)) && !parameter.IsOptional
        && !parameter.GetCustomAttributes().Any(attribute => attribute is IFacetMetadata or FromKeyedServicesAttribute)
        && !parameter.ParameterType.ContainsGenericParameters && !registered.IsService(parameter.ParameterType);

    /// <summary>
    /// In a replicated grain, grain storage is right only if each call reads it again, or nothing changes it.
    /// </summary>
    private void CheckGrainStorage(Type grainClass)
    {
        var hasParameter = grainClass.GetConstructors().SelectMany(constructor => constructor.GetParameters())
            .Any(parameter => Is(parameter.ParameterType, typeof(IPersistentState<>)));
        if (hasParameter || DerivesFromStatefulGrain(grainClass))
        {
            var storage = hasParameter ? "an IPersistentState<T>" : "the base class Grain<T>";
            strictness.Report((grainClass, storage), () =>
                $"The grain class {grainClass} has [Replicated], and {storage}. Each silo loads its "
                + "own copy of that state, and "
                + "does not see the writes of the others. Use [ReplicatedState] IReplicatedState<T> "
                + "instead, or remove [Replicated]. If each call reads that state again, or nothing changes it, write "
                + "[Replicated(AllowGrainStorage = true)].");
        }
    }
}
