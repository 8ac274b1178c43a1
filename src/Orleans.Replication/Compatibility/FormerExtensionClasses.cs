using System.ComponentModel;
using System.Runtime.CompilerServices;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication;
using Orleans.Replication.Raft;
using Orleans.Runtime;
using Orleans.Streams;

namespace Orleans.Hosting;

// The classes that had the methods of RaftReplicationExtensions in the first release, for programs that name them.
// The methods are not extension methods: two classes with the same extension method would make every call ambiguous.
#pragma warning disable CS1591 // Each method is documented in RaftReplicationExtensions.

[EditorBrowsable(EditorBrowsableState.Never)]
public static class RaftReplicationSiloBuilderExtensions
{
    public static ISiloBuilder AddRaftReplication(ISiloBuilder builder, Action<RaftReplicationOptions>? configure = null) =>
        builder.AddRaftReplication(configure);
}

[EditorBrowsable(EditorBrowsableState.Never)]
public static class RemoteRaftReplicationSiloBuilderExtensions
{
    public static ISiloBuilder UseRemoteRaftReplication(ISiloBuilder builder, Action<RaftAccessOptions>? configure = null) =>
        builder.UseRemoteRaftReplication(configure);
}

[EditorBrowsable(EditorBrowsableState.Never)]
public static class RaftReplicationClientBuilderExtensions
{
    public static IClientBuilder AddRaftReplication(IClientBuilder builder, Action<RaftAccessOptions>? configure = null) =>
        builder.AddRaftReplication(configure);
}

[EditorBrowsable(EditorBrowsableState.Never)]
public static class RaftReplicationHealthChecksBuilderExtensions
{
    public static IHealthChecksBuilder AddRaftReplicationHealthChecks(
        IHealthChecksBuilder builder, HealthStatus failureStatus = HealthStatus.Unhealthy) =>
        builder.AddRaftReplicationHealthChecks(failureStatus);
}

[EditorBrowsable(EditorBrowsableState.Never)]
public static class ReplicatedTableServiceCollectionExtensions
{
    public static IServiceCollection AddReplicatedTable<TTable>(
        IServiceCollection services, string group = ReplicationGroups.Default)
        where TTable : class, IReplicatedTable =>
        services.AddReplicatedTable<TTable>(group);

    public static IServiceCollection AddReplicatedTable(
        IServiceCollection services, string group, Func<IServiceProvider, string, IReplicatedTable> factory) =>
        services.AddReplicatedTable(group, factory);
}

[EditorBrowsable(EditorBrowsableState.Never)]
public static class RaftGrainStorageSiloBuilderExtensions
{
    public static ISiloBuilder AddRaftGrainStorageAsDefault(
        ISiloBuilder builder, Action<RaftGrainStorageOptions>? configureOptions = null) =>
        builder.AddRaftGrainStorageAsDefault(configureOptions);

    [OverloadResolutionPriority(-1)]
    public static ISiloBuilder AddRaftGrainStorageAsDefault(
        ISiloBuilder builder, Action<OptionsBuilder<RaftGrainStorageOptions>>? configureOptions) =>
        builder.AddRaftGrainStorageAsDefault(configureOptions);

    public static ISiloBuilder AddRaftGrainStorage(
        ISiloBuilder builder, string name, Action<RaftGrainStorageOptions>? configureOptions = null) =>
        builder.AddRaftGrainStorage(name, configureOptions);

    [OverloadResolutionPriority(-1)]
    public static ISiloBuilder AddRaftGrainStorage(
        ISiloBuilder builder, string name, Action<OptionsBuilder<RaftGrainStorageOptions>>? configureOptions) =>
        builder.AddRaftGrainStorage(name, configureOptions);
}

[EditorBrowsable(EditorBrowsableState.Never)]
public static class RaftGrainDirectorySiloBuilderExtensions
{
    public static ISiloBuilder UseRaftGrainDirectoryAsDefault(
        ISiloBuilder builder, Action<RaftGrainDirectoryOptions>? configureOptions = null) =>
        builder.UseRaftGrainDirectoryAsDefault(configureOptions);

    [OverloadResolutionPriority(-1)]
    public static ISiloBuilder UseRaftGrainDirectoryAsDefault(
        ISiloBuilder builder, Action<OptionsBuilder<RaftGrainDirectoryOptions>>? configureOptions) =>
        builder.UseRaftGrainDirectoryAsDefault(configureOptions);

    public static ISiloBuilder AddRaftGrainDirectory(
        ISiloBuilder builder, string name, Action<RaftGrainDirectoryOptions>? configureOptions = null) =>
        builder.AddRaftGrainDirectory(name, configureOptions);

    [OverloadResolutionPriority(-1)]
    public static ISiloBuilder AddRaftGrainDirectory(
        ISiloBuilder builder, string name, Action<OptionsBuilder<RaftGrainDirectoryOptions>>? configureOptions) =>
        builder.AddRaftGrainDirectory(name, configureOptions);
}

[EditorBrowsable(EditorBrowsableState.Never)]
public static class RaftLogConsistencySiloBuilderExtensions
{
    public static ISiloBuilder AddRaftLogConsistencyProviderAsDefault(
        ISiloBuilder builder, Action<RaftLogConsistencyOptions>? configureOptions = null) =>
        builder.AddRaftLogConsistencyProviderAsDefault(configureOptions);

    [OverloadResolutionPriority(-1)]
    public static ISiloBuilder AddRaftLogConsistencyProviderAsDefault(
        ISiloBuilder builder, Action<OptionsBuilder<RaftLogConsistencyOptions>>? configureOptions) =>
        builder.AddRaftLogConsistencyProviderAsDefault(configureOptions);

    public static ISiloBuilder AddRaftLogConsistencyProvider(
        ISiloBuilder builder, string name, Action<RaftLogConsistencyOptions>? configureOptions = null) =>
        builder.AddRaftLogConsistencyProvider(name, configureOptions);

    [OverloadResolutionPriority(-1)]
    public static ISiloBuilder AddRaftLogConsistencyProvider(
        ISiloBuilder builder, string name, Action<OptionsBuilder<RaftLogConsistencyOptions>>? configureOptions) =>
        builder.AddRaftLogConsistencyProvider(name, configureOptions);
}

[EditorBrowsable(EditorBrowsableState.Never)]
public static class RaftTransactionalStateSiloBuilderExtensions
{
    public static ISiloBuilder AddRaftTransactionalStateStorageAsDefault(
        ISiloBuilder builder, Action<RaftTransactionalStateOptions>? configureOptions = null) =>
        builder.AddRaftTransactionalStateStorageAsDefault(configureOptions);

    [OverloadResolutionPriority(-1)]
    public static ISiloBuilder AddRaftTransactionalStateStorageAsDefault(
        ISiloBuilder builder, Action<OptionsBuilder<RaftTransactionalStateOptions>>? configureOptions) =>
        builder.AddRaftTransactionalStateStorageAsDefault(configureOptions);

    public static ISiloBuilder AddRaftTransactionalStateStorage(
        ISiloBuilder builder, string name, Action<RaftTransactionalStateOptions>? configureOptions = null) =>
        builder.AddRaftTransactionalStateStorage(name, configureOptions);

    [OverloadResolutionPriority(-1)]
    public static ISiloBuilder AddRaftTransactionalStateStorage(
        ISiloBuilder builder, string name, Action<OptionsBuilder<RaftTransactionalStateOptions>>? configureOptions) =>
        builder.AddRaftTransactionalStateStorage(name, configureOptions);
}

[EditorBrowsable(EditorBrowsableState.Never)]
public static class RaftReminderSiloBuilderExtensions
{
    public static ISiloBuilder UseRaftReminderService(
        ISiloBuilder builder, Action<RaftReminderOptions>? configureOptions = null) =>
        builder.UseRaftReminderService(configureOptions);

    [OverloadResolutionPriority(-1)]
    public static ISiloBuilder UseRaftReminderService(
        ISiloBuilder builder, Action<OptionsBuilder<RaftReminderOptions>>? configureOptions) =>
        builder.UseRaftReminderService(configureOptions);
}

[EditorBrowsable(EditorBrowsableState.Never)]
public static class RaftClusteringSiloBuilderExtensions
{
    public static ISiloBuilder UseRaftClustering(
        ISiloBuilder builder, Action<RaftClusteringOptions>? configureOptions = null) =>
        builder.UseRaftClustering(configureOptions);

    [OverloadResolutionPriority(-1)]
    public static ISiloBuilder UseRaftClustering(
        ISiloBuilder builder, Action<OptionsBuilder<RaftClusteringOptions>>? configureOptions) =>
        builder.UseRaftClustering(configureOptions);
}

[EditorBrowsable(EditorBrowsableState.Never)]
public static class RaftClusteringClientBuilderExtensions
{
    public static IClientBuilder UseRaftClustering(IClientBuilder builder, params string[] seedMultiaddrs) =>
        builder.UseRaftClustering(seedMultiaddrs);

    public static IClientBuilder UseRaftClustering(
        IClientBuilder builder, Action<RaftGatewayListOptions> configureOptions) =>
        builder.UseRaftClustering(configureOptions);

    [OverloadResolutionPriority(-1)]
    public static IClientBuilder UseRaftClustering(
        IClientBuilder builder, Action<OptionsBuilder<RaftGatewayListOptions>> configureOptions) =>
        builder.UseRaftClustering(configureOptions);
}

[EditorBrowsable(EditorBrowsableState.Never)]
public static class RaftStreamsSiloBuilderExtensions
{
    public static ISiloBuilder AddRaftStreams(
        ISiloBuilder builder,
        string name,
        Action<OptionsBuilder<RaftStreamOptions>>? configureOptions = null,
        Action<ISiloPersistentStreamConfigurator>? configureStream = null) =>
        builder.AddRaftStreams(name, configureOptions, configureStream);
}

[EditorBrowsable(EditorBrowsableState.Never)]
public static class RaftStreamsClientBuilderExtensions
{
    public static IClientBuilder AddRaftStreams(
        IClientBuilder builder, string name, Action<OptionsBuilder<RaftStreamOptions>>? configureOptions = null) =>
        builder.AddRaftStreams(name, configureOptions);
}

[EditorBrowsable(EditorBrowsableState.Never)]
public static class StateStreamExtensions
{
    public static StreamId GetStreamId<TState>(StateReference<TState> state) =>
        state.GetStreamId();

    public static IAsyncStream<StateChange<TState>> GetStream<TState>(
        IStreamProvider provider, StateReference<TState> state) =>
        provider.GetStream(state);
}
