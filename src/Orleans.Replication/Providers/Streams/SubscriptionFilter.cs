using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Streams;

/// <summary>
/// Passes Orleans' calls about subscriptions to <see cref="SubscriptionStarter"/> and <see cref="ReplicatedSubscribers"/>.
/// All other calls cost a comparison of names.
/// </summary>
/// <remarks>Orleans' interfaces for these calls are internal, so their names identify them.</remarks>
internal sealed class SubscriptionFilter(SubscriptionStarter starter, ReplicatedSubscribers replicated) : IIncomingGrainCallFilter
{
    private const string Registry = "Orleans.Streams.IPubSubRendezvousGrain";
    private const string Subscriber = "Orleans.Streams.IStreamConsumerExtension";

    public static void AddTo(IServiceCollection services)
    {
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

        return context.Invoke();
    }

    private async Task RegisterAsync(IIncomingGrainCallContext call)
    {
        await call.Invoke().ConfigureAwait(true);
        starter.Start((QualifiedStreamId)call.Request.GetArgument(1)!);
    }
}
