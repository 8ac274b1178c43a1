using System.Runtime.CompilerServices;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Catalog;
using Orleans.Replication.Cluster.Migrations;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Jobs;
using Orleans.Replication.Providers.Reminders;
using Orleans.Replication.Providers.Reminders.Migrations;
using Orleans.Replication.ProviderSupport;
using Orleans.Runtime;

namespace Orleans.Hosting;

public static partial class RaftReplicationExtensions
{
    /// <summary>Adds reminders, and stores them in a Raft group. Can be called several times: all calls of <paramref name="configureOptions"/> are applied.</summary>
    /// <param name="builder">The silo.</param>
    /// <param name="configureOptions">Configures the options; null for the defaults.</param>
    public static ISiloBuilder UseRaftReminderService(this ISiloBuilder builder, Action<RaftReminderOptions>? configureOptions = null) =>
        builder.AddServices(services => services.UseRaftReminderService(configureOptions));

    /// <inheritdoc cref="UseRaftReminderService(ISiloBuilder, Action{RaftReminderOptions})"/>
    /// <param name="configureOptions">Configures the options, also from services or a configuration section.</param>
    [OverloadResolutionPriority(-1)]
    public static ISiloBuilder UseRaftReminderService(
        this ISiloBuilder builder, Action<OptionsBuilder<RaftReminderOptions>>? configureOptions) =>
        builder.AddServices(services => services.UseRaftReminderService(configureOptions));
}

/// <summary>Adds reminders to the services of a silo.</summary>
public static class RaftReminderServiceCollectionExtensions
{
    /// <inheritdoc cref="RaftReplicationExtensions.UseRaftReminderService(ISiloBuilder, Action{RaftReminderOptions})"/>
    public static IServiceCollection UseRaftReminderService(
        this IServiceCollection services, Action<RaftReminderOptions>? configureOptions = null)
    {
        ArgumentNullException.ThrowIfNull(services);
        if (configureOptions is not null)
            services.Configure(configureOptions);
        if (services.Any(descriptor => descriptor.ServiceType == typeof(RaftReminderTable)))
            return services;

        services.AddReminders();
        services.ConfigureFormatter<RaftReminderOptions>();
        ProviderClaim.Add<RaftReminderOptions>(services, DataNames.Reminders, "", options => options.Group);
        services.AddTransient<IConfigurationValidator, RaftReminderOptionsValidator>();
        services.AddTransient<IConfigurationValidator>(provider =>
            new ProviderGroupValidator("The reminder service", provider.GetRequiredService<IOptions<RaftReminderOptions>>().Value.Group, provider, canShard: true));
        services.AddSingleton(CreateReminderTable);
        services.AddKeyedSingleton<IRemovalNotes>(DataNames.Reminders, (provider, _) => provider.GetRequiredService<RaftReminderTable>().Moves!);
        services.AddSingleton<IReminderTable>(provider => provider.GetRequiredService<RaftReminderTable>());
        services.AddSingleton<IJobSource, ReceiptSweeper>();
        ProviderProbe.Add<IReminderTable>(
            services, DataNames.Reminders, table => table is RaftReminderTable, (table, grain, name) => table.ReadRow(grain, name));
        return services;
    }

    /// <inheritdoc cref="RaftReplicationExtensions.UseRaftReminderService(ISiloBuilder, Action{RaftReminderOptions})"/>
    /// <param name="configureOptions">Configures the options, also from services or a configuration section.</param>
    [OverloadResolutionPriority(-1)]
    public static IServiceCollection UseRaftReminderService(
        this IServiceCollection services, Action<OptionsBuilder<RaftReminderOptions>>? configureOptions) =>
        services.UseRaftReminderService().BuildOptions(Options.DefaultName, configureOptions);

    private static RaftReminderTable CreateReminderTable(IServiceProvider services)
    {
        var route = services.GetRoute(DataNames.Reminders, "", services.GetRequiredService<IOptions<RaftReminderOptions>>().Value.Group);
        return new RaftReminderTable(services.GetRequiredService<IOptions<ClusterOptions>>(), route.For, route.All)
        {
            Moves = new(services),
            Probe = ProviderProbe.Of(services, DataNames.Reminders),
        };
    }
}
