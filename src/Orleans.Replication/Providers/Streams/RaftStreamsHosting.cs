using System.Runtime.CompilerServices;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Providers.Streams;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Replication.Providers.Streams.Publishing;
using Orleans.Replication.ProviderSupport;
using Orleans.Runtime;
using Orleans.Streams;

namespace Orleans.Hosting;

public static partial class RaftReplicationExtensions
{
    private const string StreamsNeedReplica =
        "Set RaftStreamOptions.StateChanges to false on all silos, and watch states with IReplicationGroup.WatchAsync. Or give the silo a "
        + "replica. Streams of state changes need one on every silo, because Orleans' default balancer divides the queues among all silos.";

    /// <summary>
    /// Adds a persistent stream provider. Publishing returns when a majority has the event. The changes of
    /// each replicated state of the group are a stream too (<see cref="GetStream{TState}"/>). Every subscriber receives every event at
    /// least once, in order, even when silos leave or fail. Requires <c>AddRaftReplication()</c> or <c>UseRemoteRaftReplication()</c>.
    /// </summary>
    /// <remarks>
    /// Each replica keeps only the latest changes since its start. A subscriber that needs older changes receives the current state instead (<see cref="StateChangeKind.Compacted"/>), and
    /// continues from there. Subscribers do not delay each other. A failed delivery is repeated until it succeeds. An event is skipped
    /// only by an operator, or if the application sets <see cref="StreamPullingAgentOptions.MaxEventDeliveryTime"/>.
    /// A new subscriber without a version may receive a few earlier changes.
    /// Explicit subscriptions need storage named <c>PubSubStore</c>: <c>AddRaftGrainStorage("PubSubStore")</c>.
    /// </remarks>
    /// <param name="builder">The silo.</param>
    /// <param name="name">The provider's name. A provider with a new name starts its streams at the current version.</param>
    /// <param name="configureOptions">Configures the options; null for the defaults.</param>
    /// <param name="configureStream">Configures how Orleans delivers the events: the agents, their load balancing, and the kinds of subscriptions.</param>
    public static ISiloBuilder AddRaftStreams(
        this ISiloBuilder builder, string name, Action<RaftStreamOptions>? configureOptions = null, Action<ISiloPersistentStreamConfigurator>? configureStream = null)
    {
        ArgumentNullException.ThrowIfNull(builder);
        ArgumentException.ThrowIfNullOrEmpty(name);

        RaftStreamAdapterFactory.AddOptions(builder.Services, name, configureOptions);

        // A default must come first, so that it replaces no setting that the application has made earlier.
        builder.Services.Insert(0, ServiceDescriptor.Singleton<IConfigureOptions<StreamPullingAgentOptions>>(
            new ConfigureNamedOptions<StreamPullingAgentOptions>(name, agent => agent.MaxEventDeliveryTime = Timeout.InfiniteTimeSpan)));
        builder.Services.AddSingleton<ILifecycleParticipant<ISiloLifecycle>>(services => new QueueLimits(name, services));
        ProviderClaim.Add<RaftStreamOptions>(builder.Services, DataNames.Streams, name, options => options.Group);
        builder.Services.AddKeyedSingleton<EventLogs>(name, (services, _) => new EventLogs(name, services));
        StreamAdministration.AddTo(builder.Services, name);
        EventPublisher.AddTo(builder.Services, name);
        builder.Services.TryAddSingleton<LoadedStates>();
        StreamFilters.AddTo(builder.Services.AddSingleton(new RaftStreamProvider(name)));
        builder.Services.AddTransient<IConfigurationValidator>(services =>
        {
            var group = services.GetRequiredService<IOptionsMonitor<RaftStreamOptions>>().Get(name).Group;
            var hasStates = EventLogs.HasStateChanges(name, services);
            return new ProviderGroupValidator($"Stream provider '{name}'", group, services, hasStates ? StreamsNeedReplica : null, !hasStates);
        });
        SubscriberClasses.AddTo(builder.Services, name);
        return builder.AddPersistentStreams(name, RaftStreamAdapterFactory.Create, configureStream ?? (_ => { }));
    }

    /// <inheritdoc cref="AddRaftStreams(ISiloBuilder, string, Action{RaftStreamOptions}, Action{ISiloPersistentStreamConfigurator})"/>
    /// <param name="configureOptions">Configures the options, also from services or a configuration section.</param>
    [OverloadResolutionPriority(-1)]
    public static ISiloBuilder AddRaftStreams(
        this ISiloBuilder builder,
        string name,
        Action<OptionsBuilder<RaftStreamOptions>>? configureOptions,
        Action<ISiloPersistentStreamConfigurator>? configureStream = null)
    {
        builder.AddRaftStreams(name, configureStream: configureStream);
        configureOptions?.Invoke(builder.Services.AddOptions<RaftStreamOptions>(name));
        return builder;
    }

    /// <summary>Lets the client publish and subscribe, with the provider that has the same name on the silos.</summary>
    /// <param name="builder">The client.</param>
    /// <param name="name">The provider's name, the same as on the silos.</param>
    /// <param name="configureOptions">Configures the options, with the same values as on the silos; null for the defaults.</param>
    public static IClientBuilder AddRaftStreams(this IClientBuilder builder, string name, Action<RaftStreamOptions>? configureOptions = null)
    {
        ArgumentNullException.ThrowIfNull(builder);
        ArgumentException.ThrowIfNullOrEmpty(name);

        RaftStreamAdapterFactory.AddOptions(builder.Services, name, configureOptions);
        return builder.AddPersistentStreams(name, RaftStreamAdapterFactory.Create, null);
    }

    /// <inheritdoc cref="AddRaftStreams(IClientBuilder, string, Action{RaftStreamOptions})"/>
    /// <param name="configureOptions">Configures the options, also from services or a configuration section.</param>
    [OverloadResolutionPriority(-1)]
    public static IClientBuilder AddRaftStreams(
        this IClientBuilder builder, string name, Action<OptionsBuilder<RaftStreamOptions>>? configureOptions)
    {
        builder.AddRaftStreams(name);
        configureOptions?.Invoke(builder.Services.AddOptions<RaftStreamOptions>(name));
        return builder;
    }

    /// <summary>
    /// Returns the id of the stream with a state's changes. The namespace is <c>grain type/state name</c>, for example <c>stock/stock</c>. Use this namespace in an
    /// <see cref="ImplicitStreamSubscriptionAttribute"/>. The key is the key of the grain. In the grain type, all characters except letters, digits, '-', '.', '_' and '~' are percent-encoded.
    /// </summary>
    public static StreamId GetStreamId<TState>(this StateReference<TState> state) => StateStreams.IdOf(state.Grain, state.StateName);

    /// <summary>
    /// Returns the stream with a state's changes, from a provider that was added with <c>AddRaftStreams</c>. The stream is read-only. The
    /// <see cref="StreamSequenceToken.SequenceNumber"/> of an event is its version. A subscription with a token receives the changes from this version on, if they are still kept.
    /// </summary>
    public static IAsyncStream<StateChange<TState>> GetStream<TState>(this IStreamProvider provider, StateReference<TState> state)
    {
        ArgumentNullException.ThrowIfNull(provider);
        return provider.GetStream<StateChange<TState>>(state.GetStreamId());
    }
}
