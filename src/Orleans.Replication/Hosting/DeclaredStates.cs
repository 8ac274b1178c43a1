using Microsoft.Extensions.DependencyInjection;
using Orleans.Metadata;
using Orleans.Replication.Cluster.Administration;
using Orleans.Replication.Data;
using Orleans.Replication.Providers;
using Orleans.Runtime;

namespace Orleans.Replication.Hosting;

/// <inheritdoc cref="IDeclaredStates"/>
internal sealed class DeclaredStates(
    GrainClassMap classes, IEnumerable<ProviderClaim> providers, IServiceProviderIsKeyedService registered)
    : IDeclaredStates
{
    private readonly GrainClaims _claims = new(providers.Select(provider => provider.Name).ToHashSet(), registered);

    /// <summary>Adds what a silo with replicas needs to show and change the data of grains.</summary>
    public static void AddDataRequests(IServiceCollection services) => services
        .AddSingleton<ILifecycleParticipant<ISiloLifecycle>, ReplacementKeeper>()
        .AddSingleton<IDeclaredStates, DeclaredStates>().AddSingleton<DataUsage>().AddSingleton<IDataRequests, DataRequests>();

    public bool HasClass(GrainType grainType) => FindClass(grainType) is not null;

    public GrainKeys KeysOf(GrainType grainType) => new(FindClass(grainType));

    public Type? FindDeclaration(GrainType grainType, string place, string stateName) =>
        FindClass(grainType) is { } found ? _claims.FindDeclaration(found, place, stateName) : null;

    private Type? FindClass(GrainType grainType) => FindClass(classes, grainType) is { ContainsGenericParameters: false } found ? found : null;

    public static Type? FindClass(GrainClassMap classes, GrainType grainType)
    {
        try
        {
            return classes.TryGetGrainClass(grainType, out var found) ? found : null;
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            // The arguments of a generic grain type are malformed, or no longer exist.
            return null;
        }
    }
}
