using System.Runtime.CompilerServices;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.EventSourcing;
using Orleans.Providers;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Providers.Journals;
using Orleans.Replication.ProviderSupport;
using Orleans.Runtime;

namespace Orleans.Hosting;

public static partial class RaftReplicationExtensions
{
    /// <summary>Stores the events of journaled grains in a Raft group. This is the default provider, for grains that do not specify one.</summary>
    /// <param name="builder">The silo.</param>
    /// <param name="configureOptions">Configures the options; null for the defaults.</param>
    public static ISiloBuilder AddRaftLogConsistencyProviderAsDefault(
        this ISiloBuilder builder, Action<RaftLogConsistencyOptions>? configureOptions = null) =>
        builder.AddRaftLogConsistencyProvider(ProviderConstants.DEFAULT_LOG_CONSISTENCY_PROVIDER_NAME, configureOptions);

    /// <summary>Stores the events of journaled grains in a Raft group, with a named provider.</summary>
    /// <param name="builder">The silo.</param>
    /// <param name="name">The provider's name. Providers with different names have separate journals.</param>
    /// <param name="configureOptions">Configures the options; null for the defaults.</param>
    public static ISiloBuilder AddRaftLogConsistencyProvider(
        this ISiloBuilder builder, string name, Action<RaftLogConsistencyOptions>? configureOptions = null) =>
        builder.AddServices(services => services.AddRaftLogConsistencyProvider(name, configureOptions));

    /// <inheritdoc cref="AddRaftLogConsistencyProviderAsDefault(ISiloBuilder, Action{RaftLogConsistencyOptions})"/>
    /// <param name="configureOptions">Configures the options, also from services or a configuration section.</param>
    [OverloadResolutionPriority(-1)]
    public static ISiloBuilder AddRaftLogConsistencyProviderAsDefault(
        this ISiloBuilder builder, Action<OptionsBuilder<RaftLogConsistencyOptions>>? configureOptions) =>
        builder.AddRaftLogConsistencyProvider(ProviderConstants.DEFAULT_LOG_CONSISTENCY_PROVIDER_NAME, configureOptions);

    /// <inheritdoc cref="AddRaftLogConsistencyProvider(ISiloBuilder, string, Action{RaftLogConsistencyOptions})"/>
    /// <param name="configureOptions">Configures the options, also from services or a configuration section.</param>
    [OverloadResolutionPriority(-1)]
    public static ISiloBuilder AddRaftLogConsistencyProvider(
        this ISiloBuilder builder, string name, Action<OptionsBuilder<RaftLogConsistencyOptions>>? configureOptions) =>
        builder.AddServices(services => services.AddRaftLogConsistencyProvider(name, configureOptions));
}

/// <summary>Adds a log-consistency provider to the services of a silo.</summary>
public static class RaftLogConsistencyServiceCollectionExtensions
{
    /// <inheritdoc cref="RaftReplicationExtensions.AddRaftLogConsistencyProviderAsDefault(ISiloBuilder, Action{RaftLogConsistencyOptions})"/>
    public static IServiceCollection AddRaftLogConsistencyProviderAsDefault(
        this IServiceCollection services, Action<RaftLogConsistencyOptions>? configureOptions = null) =>
        services.AddRaftLogConsistencyProvider(ProviderConstants.DEFAULT_LOG_CONSISTENCY_PROVIDER_NAME, configureOptions);

    /// <inheritdoc cref="RaftReplicationExtensions.AddRaftLogConsistencyProviderAsDefault(ISiloBuilder, Action{RaftLogConsistencyOptions})"/>
    /// <param name="configureOptions">Configures the options, also from services or a configuration section.</param>
    [OverloadResolutionPriority(-1)]
    public static IServiceCollection AddRaftLogConsistencyProviderAsDefault(
        this IServiceCollection services, Action<OptionsBuilder<RaftLogConsistencyOptions>>? configureOptions) =>
        services.AddRaftLogConsistencyProvider(ProviderConstants.DEFAULT_LOG_CONSISTENCY_PROVIDER_NAME, configureOptions);

    /// <inheritdoc cref="RaftReplicationExtensions.AddRaftLogConsistencyProvider(ISiloBuilder, string, Action{RaftLogConsistencyOptions})"/>
    public static IServiceCollection AddRaftLogConsistencyProvider(
        this IServiceCollection services, string name, Action<RaftLogConsistencyOptions>? configureOptions = null)
    {
        services.AddSerializingProviderOptions("Log-consistency provider", DataNames.Journals, name, configureOptions, options => options.Group);
        services.TryAddSingleton(CreateProtocolServices);
        return services.AddProviderFactory<ILogViewAdaptorFactory, RaftLogConsistencyProvider>(
            DataNames.Journals, name, RaftLogConsistencyProvider.Create);
    }

    /// <inheritdoc cref="RaftReplicationExtensions.AddRaftLogConsistencyProvider(ISiloBuilder, string, Action{RaftLogConsistencyOptions})"/>
    /// <param name="configureOptions">Configures the options, also from services or a configuration section.</param>
    [OverloadResolutionPriority(-1)]
    public static IServiceCollection AddRaftLogConsistencyProvider(
        this IServiceCollection services, string name, Action<OptionsBuilder<RaftLogConsistencyOptions>>? configureOptions) =>
        services.AddRaftLogConsistencyProvider(name).BuildOptions(name, configureOptions);

    private static Factory<IGrainContext, ILogConsistencyProtocolServices> CreateProtocolServices(IServiceProvider services)
    {
        var create = ActivatorUtilities.CreateFactory<JournalProtocolServices>([typeof(IGrainContext)]);
        return activation => create(services, [activation]);
    }
}
