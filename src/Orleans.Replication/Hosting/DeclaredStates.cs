using Microsoft.Extensions.DependencyInjection;
using Orleans.Metadata;
using Orleans.Replication.Cluster.Administration;
using Orleans.Replication.Cluster.Sites;
using Orleans.Replication.Data;
using Orleans.Replication.Jobs;
using Orleans.Replication.ProviderSupport;
using Orleans.Runtime;

namespace Orleans.Replication.Hosting;

/// <inheritdoc cref="IDeclaredStates"/>
internal sealed class DeclaredStates(
    GrainClasses classes, IEnumerable<ProviderClaim> providers, IServiceProviderIsKeyedService registered, GrainTypeResolver types)
    : IDeclaredStates
{
    private readonly GrainClaims _claims = new(providers.Select(provider => provider.Name).ToHashSet(), registered);

    /// <summary>Adds what a silo with replicas needs to show and change the data of grains.</summary>
    public static void AddDataRequests(IServiceCollection services) => services
        .AddSingleton<IJobSource, ReplacementKeeper>()
        .AddSingleton<IDeclaredStates, DeclaredStates>().AddSingleton<DataUsage>().AddSingleton<IDataRequests, DataRequests>();

    public bool HasClass(GrainType grainType) => FindClass(grainType) is not null;

    public Type? FindLoadedClass(GrainType grainType) => FindClass(grainType)
        ?? (classes.Loaded.Where(one => !one.IsGenericType && types.GetGrainType(one) == grainType).ToList() is [var only] ? only : null);

    public GrainKeys KeysOf(GrainType grainType) => new(FindClass(grainType));

    public IEnumerable<Declaration> StatesOf(GrainType grainType) =>
        FindClass(grainType) is { } found ? _claims.StatesOf(found) : [];

    public IEnumerable<Declaration> StatesOf(Type grainClass) => _claims.StatesOf(grainClass);

    public Type? FindDeclaration(GrainType grainType, string place, string stateName) =>
        FindClass(grainType) is { } found ? _claims.FindDeclaration(found, place, stateName) : null;

    private Type? FindClass(GrainType grainType) => classes.Find(grainType) is { ContainsGenericParameters: false } found ? found : null;
}
