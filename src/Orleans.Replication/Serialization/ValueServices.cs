using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Model;
using Orleans.Replication.Serialization.RoundTrips;
using Orleans.Replication.Serialization.TypeNames;
using Orleans.Serialization.Serializers;

namespace Orleans.Replication.Serialization;

/// <summary>Connects the code for values, which knows no silo, to the options and the tables of a silo. Idempotent.</summary>
internal static class ValueServices
{
    public static void AddWriteChecks(this IServiceCollection services) => services.TryAddSingleton(provider => new WriteChecks(
        provider.GetRequiredService<IOptions<RaftReplicationOptions>>().Value.DecodeEveryWrite,
        provider.GetRequiredService<CodecProvider>(),
        provider.GetRequiredService<ILoggerFactory>().CreateLogger(LogCategories.Grains)));

    public static void AddRenamedTypes(this IServiceCollection services)
    {
        if (services.Any(service => service.ServiceType == typeof(RenamedTypes)))
            return;
        services.AddSingleton<RenamedTypes>();
        services.AddSingleton<AliasHistory>();
        services.AddSingleton<IAliasHistory>(provider => provider.GetRequiredService<AliasHistory>());
        services.AddSingleton<ILifecycleParticipant<ISiloLifecycle>>(provider => provider.GetRequiredService<AliasHistory>());
    }
}
