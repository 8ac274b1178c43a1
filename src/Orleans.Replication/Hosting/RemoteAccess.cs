using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Access;
using Orleans.Replication.Hosting.Health;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Runtime;

namespace Orleans.Replication.Hosting;

/// <summary>Registers the services that both clients and silos without a replica need.</summary>
internal static class RemoteAccess
{
    /// <summary>The error message for a silo whose configuration has both replicas and remote access.</summary>
    public const string HasBoth =
        "AddRaftReplication() and UseRemoteRaftReplication() were both called for one silo. A silo either has replicas, or uses the replicas of other silos. Remove one of the two calls. "
        + "Providers with ProviderType 'Raft' in the configuration call AddRaftReplication(), unless Orleans:Replication:Seeds contains silos.";

    /// <summary>The service id that <c>UseLocalhostClustering</c> sets.</summary>
    private const string LocalhostServiceId = "dev";

    /// <summary>Registers the clients of groups whose replicas are on other silos. Can be called several times: all calls of <paramref name="configure"/> are applied.</summary>
    public static void Add(IServiceCollection services, Action<RaftAccessOptions>? configure)
    {
        if (!services.Any(service => service.ServiceType == typeof(AccessClient)))
            AddServices(services);
        if (configure is not null)
            services.Configure(configure);
    }

    private static void AddServices(IServiceCollection services)
    {
        UnhandledConfigurationErrors.Observe();
        services.AddOptions<RaftAccessOptions>().Configure<IServiceProvider>((options, provider) =>
            provider.GetService<IConfiguration>().BindReplication(options));

        // Orleans does not ask clients for their service id, so many have none.
        services.AddOptions<RaftAccessOptions>().Configure<IOptions<ClusterOptions>>((options, cluster) => options.ServiceId =
            cluster.Value.ServiceId is null or ClusterOptions.DefaultServiceId or LocalhostServiceId ? "" : cluster.Value.ServiceId);
        services.ConfigureFormatter<RaftAccessOptions>();
        services.BindReplicationOptions(hasReplicas: false);
        services.AddSingleton<IConfigurationValidator, RaftAccessOptionsValidator>();
        services.AddSettingDoubts();
        services.AddHostedService<AlarmGauge>();
        services.AddStates();
        services.AddSingleton<AccessClient>();
        services.TryAddSingleton<LifecycleLoops>();
        services.AddKeyedSingleton<IGroupClient>(
            KeyedService.AnyKey, (provider, name) => ActivatorUtilities.CreateInstance<RemoteGroupClient>(provider, name!));
    }
}
