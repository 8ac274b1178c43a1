using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Metadata;
using Orleans.Replication.Internals;
using Orleans.Replication.Providers.Streams.Delivering;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Replication.Providers.Streams.Publishing;
using Orleans.Replication.ProviderSupport;
using Orleans.Runtime;
using Orleans.Streams;
using Orleans.Streams.Core;

namespace Orleans.Replication.Providers.Streams;

/// <summary>
/// Adds the two call filters of streams to a silo, and checks at its start that Orleans has the internal parts that they need.
/// </summary>
/// <remarks>
/// A stream provider can be added after the replication, so the filters are always registered. Any filter slows all calls, so
/// a silo without streams drops them again.
/// </remarks>
internal sealed class StreamFilters(InternalParts parts, IServiceProvider services)
    : IConfigurationValidator, ILifecycleParticipant<ISiloLifecycle>
{
    private bool HasStreams =>
        services.GetRequiredService<IServiceProviderIsService>().IsService(typeof(IStreamSubscriptionManagerAdmin));

    /// <summary>Replicated grains need the filters for the streams of any provider.</summary>
    public static void AddTo(IServiceCollection services)
    {
        if (services.Any(service => service.ServiceType == typeof(StreamSilos)))
            return;
        InternalParts.AddTo(services);
        services.TryAddSingleton<PullingAgents>();
        services.TryAddSingleton<LocalActivations>();
        services.TryAddSingleton<KnownVersion>();
        services.AddSingleton<StreamSilos>().AddGrainService<StreamSilo>()
            .AddSingleton<IGrainPropertiesProvider>(StreamSilos.Answers)
            .AddSingleton<StreamInternals>()
            .AddSingleton<CallFilterLists>()
            .AddSingleton<Outages>()
            .AddSingleton<SubscriptionStarter>()
            .AddSingleton<StateRewinds>()
            .AddSingleton<ReplicatedSubscribers>()
            .AddSingleton<OutdatedSubscribers>()
            .AddSingleton<MissingObservers>()
            .AddSingleton<SubscriptionFilter>()
            .AddSingleton<IIncomingGrainCallFilter, SubscriptionFilter>()
            .AddSingleton<IConfigurationValidator, StreamFilters>()
            .AddSingleton<ILifecycleParticipant<ISiloLifecycle>, StreamFilters>();

        // It must run before the filters of the application, which may leave the agent's turn.
        services.Insert(0, ServiceDescriptor.Singleton<IOutgoingGrainCallFilter, DeliveryFilter>());
    }

    /// <exception cref="NotSupportedException">
    /// A feature of this silo would lose events with this version of Orleans.
    /// </exception>
    public void ValidateConfiguration()
    {
        foreach (var name in services.GetServices<RaftStreamProvider>().Select(provider => provider.Name))
        {
            var kinds = services.GetRequiredService<IOptionsMonitor<StreamPubSubOptions>>().Get(name).PubSubType;
            Part[] ofExplicit = [.. StreamParts.ForExplicitSubscriptions, StreamParts.Observers, .. LocalActivations.Parts];
            parts.Require(
                $"Stream provider '{name}'", [.. StreamParts.ForDelivery, .. kinds == StreamPubSubType.ImplicitOnly ? [] : ofExplicit]);
            parts.Prefer(
                "When a silo stops, subscribers can get an error for an event that still arrives.", StreamParts.ReportError);
            parts.Prefer("A stopping silo leaves all its streams at once, which can make their group busy.", StreamParts.Leave);
        }

        // With the registry's interface, the SubscriptionFilter refuses only those grains that really subscribe.
        if (HasStreams && services.GetRequiredService<IOptions<GrainTypeOptions>>().Value.Classes.Any(
            ReplicatedSubscribers.IsReplicated))
            parts.Require("A silo with streams and [Replicated] grains", StreamParts.Registry);
    }

    public void Participate(ISiloLifecycle lifecycle) => lifecycle.Subscribe<StreamFilters>(ServiceLifecycleStage.First, _ =>
    {
        if (!HasStreams)
            services.GetRequiredService<CallFilterLists>().Remove<DeliveryFilter, SubscriptionFilter>();
        return Task.CompletedTask;
    });
}

/// <summary>One call of <c>AddRaftStreams</c> on a silo.</summary>
internal sealed record RaftStreamProvider(string Name);
