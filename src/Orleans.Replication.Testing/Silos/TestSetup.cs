using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Model;
using Orleans.Replication.Providers.States;
using Orleans.TestingHost;

namespace Orleans.Replication.Testing.Silos;

/// <summary>Configures the silos and the client of a test cluster for a <see cref="SiloGroup"/>.</summary>
internal static class TestSetup
{
    public static void AddTo(ISiloBuilder silo, SiloGroup group)
    {
        var services = silo.Services;
        services.AddSingleton(provider => group.Take(
            provider.GetRequiredService<IOptions<SiloOptions>>().Value.SiloName, provider, ClusterOf(services)));
        services.AddOptions<RaftReplicationOptions>().PostConfigure<TestMember>(group.Configure);
        services.AddSingleton(new DevelopmentMode(IsActive: true));
        silo.AddRaftReplication().UseSmallCaches();

        // Triggers follow the application's clock. The operations that they call must agree that a deadline has passed.
        services.AddSingleton(provider =>
            new OperationClock(provider.GetService<TimeProvider>() is var time && time != TimeProvider.System ? time : null));

        // With Orleans' connections in memory, no silo listens on its port. So running silos would count as lost.
        services.PostConfigure<RaftClusteringOptions>(options => options.VoteAgainstLostProcesses = false);

        // Any value but zero replaces the wait of a stopping silo for the calls that it has forwarded.
        services.ConfigureFirst<SiloMessagingOptions>(options => options.WaitForMessageToBeQueuedForOutboundTime = TimeSpan.FromTicks(1));

        // The same for its wait until clients have left its gateway.
        services.ConfigureFirst<SiloMessagingOptions>(options => options.ClientGatewayShutdownNotificationTimeout = TimeSpan.FromTicks(1));
        services.Decorate<IHost>((_, host) => new TestSiloHost(host, group));
        services.Decorate<ISiloTransport>((provider, transport) =>
        {
            var member = provider.GetRequiredService<TestMember>();
            return member.Transport = new SeparableTransport(transport, peer => group.AreSeparated(member, peer));
        });
    }

    public static void AddToClient(IServiceCollection services, SiloGroup group)
    {
        // A restarted silo has a new gateway. By default, the client would learn of it a minute later.
        services.ConfigureFirst<GatewayOptions>(options => options.GatewayListRefreshPeriod = TimeSpan.FromMilliseconds(250));
        RaftReplicationExtensions.AddClientAuthentication(services);
        services.AddSingleton<ILifecycleParticipant<IClusterClientLifecycle>>(provider => new TestClient(group, provider));
        services.PostConfigure<RaftAccessOptions>(options =>
            (options.Seeds, options.AccessToken) = ([.. group.Members.Select(member => member.Address)], group.AccessToken));
    }

    /// <summary>Limits the cache of grain addresses. By default, each silo reserves 19 MB for it.</summary>
    public static ISiloBuilder UseSmallCaches(this ISiloBuilder silo)
    {
        silo.Services.ConfigureFirst<GrainDirectoryOptions>(options => options.CacheSize = 1_000);
        return silo;
    }

    /// <summary>Changes a default. The settings of the test win, wherever it makes them.</summary>
    private static void ConfigureFirst<TOptions>(this IServiceCollection services, Action<TOptions> configure)
        where TOptions : class =>
        services.Insert(0, ServiceDescriptor.Singleton<IConfigureOptions<TOptions>>(new ConfigureOptions<TOptions>(configure)));

    /// <summary>The silos of an <see cref="InProcessTestCluster"/> share one membership table.</summary>
    private static object? ClusterOf(IServiceCollection services) =>
        services.LastOrDefault(service => service.ServiceType == typeof(IMembershipTable))?.ImplementationInstance;

    /// <summary>Wraps a registered singleton. The wrapper must dispose of it.</summary>
    private static void Decorate<TService>(this IServiceCollection services, Func<IServiceProvider, TService, TService> wrap)
        where TService : class
    {
        var registered = services.Last(service => service.ServiceType == typeof(TService) && !service.IsKeyedService);
        services.Remove(registered);
        services.AddSingleton(provider => wrap(provider, (TService)(
            registered.ImplementationInstance
            ?? registered.ImplementationFactory?.Invoke(provider)
            ?? ActivatorUtilities.CreateInstance(provider, registered.ImplementationType!))));
    }
}
