using Microsoft.Extensions.DependencyInjection;
using Orleans.Metadata;
using Orleans.Replication.Cluster.Administration;
using Orleans.Replication.Data;
using Orleans.Replication.Providers;
using Orleans.Runtime;

namespace Orleans.Replication.Hosting;

/// <inheritdoc cref="IDeclaredStates"/>
internal sealed class DeclaredStates(GrainClassMap classes, IEnumerable<ProviderClaim> providers, IServiceProviderIsKeyedService registered)
    : IDeclaredStates
{
    private readonly GrainClaims _claims = new(providers.Select(provider => provider.Name).ToHashSet(), registered);

    /// <summary>Adds what a silo with replicas needs to show and change the data of grains.</summary>
    public static void AddDataRequests(IServiceCollection services) => services
        .AddSingleton<IDeclaredStates, DeclaredStates>().AddSingleton<DataUsage>().AddSingleton<IDataRequests, DataRequests>();

    public bool HasClass(GrainType grainType) => FindClass(grainType) is not null;

    public Type? TypeOf(EntryId entry) => FindClass(entry.Grain.Type) is { } found ? _claims.TypeOf(found, entry.Provider, entry.Name) : null;

    private Type? FindClass(GrainType grainType)
    {
        try
        {
            return classes.TryGetGrainClass(grainType, out var found) && !found.ContainsGenericParameters ? found : null;
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            // The arguments of a generic grain type are malformed, or no longer exist.
            return null;
        }
    }
}
