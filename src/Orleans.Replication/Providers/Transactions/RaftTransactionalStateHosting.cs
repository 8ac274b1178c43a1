using System.Runtime.CompilerServices;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Providers;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Providers.Transactions;
using Orleans.Replication.ProviderSupport;
using Orleans.Transactions.Abstractions;

namespace Orleans.Hosting;

public static partial class RaftReplicationExtensions
{
    /// <summary>Stores transactional states in a Raft group. This is the default provider, for states that do not specify one. To enable transactions, call <c>UseTransactions</c> too.</summary>
    /// <param name="builder">The silo.</param>
    /// <param name="configureOptions">Configures the options; null for the defaults.</param>
    public static ISiloBuilder AddRaftTransactionalStateStorageAsDefault(
        this ISiloBuilder builder, Action<RaftTransactionalStateOptions>? configureOptions = null) =>
        builder.AddRaftTransactionalStateStorage(ProviderConstants.DEFAULT_STORAGE_PROVIDER_NAME, configureOptions);

    /// <summary>Stores transactional states in a Raft group, with a named provider. To enable transactions, call <c>UseTransactions</c> too.</summary>
    /// <param name="builder">The silo.</param>
    /// <param name="name">The provider's name. Providers with different names have separate states.</param>
    /// <param name="configureOptions">Configures the options; null for the defaults.</param>
    public static ISiloBuilder AddRaftTransactionalStateStorage(
        this ISiloBuilder builder, string name, Action<RaftTransactionalStateOptions>? configureOptions = null) =>
        builder.AddServices(services => services.AddRaftTransactionalStateStorage(name, configureOptions));

    /// <inheritdoc cref="AddRaftTransactionalStateStorageAsDefault(ISiloBuilder, Action{RaftTransactionalStateOptions})"/>
    /// <param name="configureOptions">Configures the options, also from services or a configuration section.</param>
    [OverloadResolutionPriority(-1)]
    public static ISiloBuilder AddRaftTransactionalStateStorageAsDefault(
        this ISiloBuilder builder, Action<OptionsBuilder<RaftTransactionalStateOptions>>? configureOptions) =>
        builder.AddRaftTransactionalStateStorage(ProviderConstants.DEFAULT_STORAGE_PROVIDER_NAME, configureOptions);

    /// <inheritdoc cref="AddRaftTransactionalStateStorage(ISiloBuilder, string, Action{RaftTransactionalStateOptions})"/>
    /// <param name="configureOptions">Configures the options, also from services or a configuration section.</param>
    [OverloadResolutionPriority(-1)]
    public static ISiloBuilder AddRaftTransactionalStateStorage(
        this ISiloBuilder builder, string name, Action<OptionsBuilder<RaftTransactionalStateOptions>>? configureOptions) =>
        builder.AddServices(services => services.AddRaftTransactionalStateStorage(name, configureOptions));
}

/// <summary>Adds transactional state storage to the services of a silo.</summary>
public static class RaftTransactionalStateServiceCollectionExtensions
{
    /// <inheritdoc cref="RaftReplicationExtensions.AddRaftTransactionalStateStorageAsDefault(ISiloBuilder, Action{RaftTransactionalStateOptions})"/>
    public static IServiceCollection AddRaftTransactionalStateStorageAsDefault(
        this IServiceCollection services, Action<RaftTransactionalStateOptions>? configureOptions = null) =>
        services.AddRaftTransactionalStateStorage(ProviderConstants.DEFAULT_STORAGE_PROVIDER_NAME, configureOptions);

    /// <inheritdoc cref="RaftReplicationExtensions.AddRaftTransactionalStateStorageAsDefault(ISiloBuilder, Action{RaftTransactionalStateOptions})"/>
    /// <param name="configureOptions">Configures the options, also from services or a configuration section.</param>
    [OverloadResolutionPriority(-1)]
    public static IServiceCollection AddRaftTransactionalStateStorageAsDefault(
        this IServiceCollection services, Action<OptionsBuilder<RaftTransactionalStateOptions>>? configureOptions) =>
        services.AddRaftTransactionalStateStorage(ProviderConstants.DEFAULT_STORAGE_PROVIDER_NAME, configureOptions);

    /// <inheritdoc cref="RaftReplicationExtensions.AddRaftTransactionalStateStorage(ISiloBuilder, string, Action{RaftTransactionalStateOptions})"/>
    public static IServiceCollection AddRaftTransactionalStateStorage(
        this IServiceCollection services, string name, Action<RaftTransactionalStateOptions>? configureOptions = null)
    {
        services.AddSerializingProviderOptions(
            "Transactional state storage", DataNames.Transactions, name, configureOptions, options => options.Group);
        return services.AddProviderFactory<ITransactionalStateStorageFactory, RaftTransactionalStateStorageFactory>(
            DataNames.Transactions, name, RaftTransactionalStateStorageFactory.Create);
    }

    /// <inheritdoc cref="RaftReplicationExtensions.AddRaftTransactionalStateStorage(ISiloBuilder, string, Action{RaftTransactionalStateOptions})"/>
    /// <param name="configureOptions">Configures the options, also from services or a configuration section.</param>
    [OverloadResolutionPriority(-1)]
    public static IServiceCollection AddRaftTransactionalStateStorage(
        this IServiceCollection services, string name, Action<OptionsBuilder<RaftTransactionalStateOptions>>? configureOptions) =>
        services.AddRaftTransactionalStateStorage(name).BuildOptions(name, configureOptions);
}
