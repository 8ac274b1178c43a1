using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Options;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Storage;

namespace Orleans.Replication.ProviderSupport;

/// <summary>A provider of this silo, for the catalog.</summary>
/// <param name="Name">The provider's name in the catalog.</param>
/// <param name="Read">Reads the provider's options. This may create services that need the grain manifest.</param>
internal sealed record ProviderClaim(string Name, Func<IServiceProvider, CatalogEntry> Read)
{
    /// <summary>Returns false if the silo has registered the provider only as a default, and does not use it.</summary>
    public Func<IServiceProvider, bool>? IsUsed { get; init; }

    public static bool IsAdded(IServiceCollection services, string kind, string name) => services.Any(service =>
        service.ServiceType == typeof(ProviderClaim) && (service.ImplementationInstance as ProviderClaim)?.Name == DataNames.Of(kind, name));

    /// <summary>Makes the silo compare the group of a provider with the catalog.</summary>
    /// <param name="kind">The kind of provider (<see cref="DataNames"/>).</param>
    /// <param name="name">The name of the provider and of its options; empty if a silo has only one of this kind.</param>
    /// <param name="serializer">Returns the format of the records, if the options have no serializer.</param>
    /// <param name="isUsed">See <see cref="IsUsed"/>.</param>
    public static void Add<TOptions>(
        IServiceCollection services, string kind, string name, Func<TOptions, string> group, Func<IServiceProvider, string>? serializer = null,
        Func<IServiceProvider, bool>? isUsed = null)
        where TOptions : class
    {
        services.TryAddSingleton<KnownSets>();
        services.TryAddSingleton<DataRoutes>();
        services.AddSingleton(new ProviderClaim(DataNames.Of(kind, name), provider =>
        {
            var options = provider.GetRequiredService<IOptionsMonitor<TOptions>>().Get(name);
            var format = (options as IStorageProviderSerializerOptions)?.GrainStorageSerializer?.GetType().ToString() ?? serializer?.Invoke(provider);
            return new() { Name = DataNames.Of(kind, name), Places = { group(options) }, Serializers = { format is null ? [] : new[] { format } } };
        })
        {
            IsUsed = isUsed,
        });
    }
}
