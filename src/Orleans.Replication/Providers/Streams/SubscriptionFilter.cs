using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Streams;

/// <summary>
/// Passes Orleans' calls about subscriptions to <see cref="SubscriptionStarter"/>, <see cref="MissedSubscriptions"/> and
/// <see cref="ReplicatedSubscribers"/>. All other calls cost a comparison of names.
/// </summary>
/// <remarks>Orleans' interfaces for these calls are internal, so their names identify them.</remarks>
internal sealed class SubscriptionFilter(SubscriptionStarter starter, ReplicatedSubscribers replicated, IServiceProvider services)
    : IIncomingGrainCallFilter
{
    public const string Agent = "Orleans.Streams.IStreamProducerExtension";
    public const string Subscriber = "Orleans.Streams.IStreamConsumerExtension";

    private const string Registry = "Orleans.Streams.IPubSubRendezvousGrain";

    /// <summary>Adds both filters. Replicated grains need them for the streams of any provider.</summary>
    public static void AddTo(IServiceCollection services)
    {
        StreamSilos.AddTo(services);
        DeliveryFilter.AddTo(services);
        services.TryAddEnumerable(ServiceDescriptor.Singleton<ILifecycleParticipant<ISiloLifecycle>, UnusedFilters>());
        services.TryAddSingleton<SubscriptionStarter>();
        services.TryAddSingleton<ReplicatedSubscribers>();
        services.TryAddEnumerable(ServiceDescriptor.Singleton<IIncomingGrainCallFilter, SubscriptionFilter>());
        services.TryAddSingleton<SubscriptionFilter>();
    }

    /// <remarks>Orleans marks the ids of implicit subscriptions with the highest bit of the last byte.</remarks>
    public static bool IsImplicit(GuidId subscription) => subscription.Guid.ToByteArray()[^1] >= 0x80;

    /// <inheritdoc/>
    public Task Invoke(IIncomingGrainCallContext context) => context.InterfaceName switch
    {
        Registry when context.MethodName == "RegisterConsumer" => RegisterAsync(context),
        Registry when context.MethodName == "GetAllSubscriptions" && context.Request.GetArgument(0) is QualifiedStreamId stream
            && services.GetKeyedService<EventLogs>(stream.ProviderName) is not null => MissedSubscriptions.SendAsync(context),
        Agent when context.MethodName == "RemoveSubscriber" && DeliveryFilter.QueueOf(context.TargetContext) is { } queue =>
            queue.MissedSubscriptions.ReceiveAsync(context),
        Subscriber when replicated.IsReplicated(context.TargetContext) => replicated.ReceiveAsync(context),
        _ => context.Invoke(),
    };

    /// <summary>Runs within the <see cref="DeliveryFilter"/>, because each further filter slows all calls.</summary>
    public Task Invoke(IOutgoingGrainCallContext context)
    {
        if (context is { InterfaceName: Registry, SourceContext: { } source, Request: var request } && replicated.IsReplicated(source))
        {
            if (context.MethodName == "RegisterConsumer" && source.GrainId.Equals(request.GetArgument(2)))
                replicated.OnSubscribing(source, (GuidId)request.GetArgument(0)!);
            else if (context.MethodName == "GetAllSubscriptions" && source.GrainId.Equals(request.GetArgument(1)))
                replicated.OnListing(source);
            else if (context.MethodName == "UnregisterConsumer")
                replicated.OnUnsubscribing(source, (GuidId)request.GetArgument(0)!);
        }

        return context is { InterfaceName: Registry, MethodName: "RegisterConsumer" }
            ? starter.SubscribeAsync(context)
            : context.Invoke();
    }

    private async Task RegisterAsync(IIncomingGrainCallContext call)
    {
        await call.Invoke().ConfigureAwait(true);
        starter.Start((QualifiedStreamId)call.Request.GetArgument(1)!);
    }
}
