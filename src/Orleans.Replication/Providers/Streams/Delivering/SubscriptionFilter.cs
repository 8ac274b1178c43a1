using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Internals;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Replication.Providers.Streams.Publishing;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Streams.Delivering;

/// <summary>
/// Passes Orleans' calls about subscriptions to <see cref="SubscriptionStarter"/>, <see cref="MissedSubscriptions"/>,
/// <see cref="ReplicatedSubscribers"/> and <see cref="OutdatedSubscribers"/>. All other calls cost one comparison.
/// </summary>
internal sealed class SubscriptionFilter(
    InternalParts parts, StreamInternals internals, SubscriptionStarter starter, ReplicatedSubscribers replicated,
    OutdatedSubscribers outdated, PullingAgents agents, IServiceProvider services)
    : IIncomingGrainCallFilter
{
    private readonly bool _servesReplicated = parts.Has(StreamParts.ForReplicatedSubscribers);

    /// <inheritdoc/>
    public Task Invoke(IIncomingGrainCallContext context) => internals.Recognize(context.Request) switch
    {
        { Method: StreamMethod.Subscribe } call => RegisterAsync(context, call.Stream, call.Subscription, call.Subscriber),
        { Method: StreamMethod.List } call when services.GetKeyedService<EventLogs>(call.Stream.ProviderName) is not null =>
            ListAsync(context, call.Stream),
        { Method: StreamMethod.RemoveSubscriber } call when StreamQueue.Of(context.TargetContext) is { } queue =>
            queue.MissedSubscriptions.ReceiveAsync(context, call),
        { IsToSubscriber: true } call when _servesReplicated && replicated.IsReplicated(context.TargetContext) =>
            replicated.ReceiveAsync(context, call),
        { Method: StreamMethod.Deliver } call => outdated.DeliverAsync(context, call),
        _ => context.Invoke(),
    };

    /// <summary>Runs within the <see cref="DeliveryFilter"/>, because each further filter slows all calls.</summary>
    /// <exception cref="NotSupportedException">A replicated grain cannot subscribe with this version of Orleans.</exception>
    public Task CallRegistryAsync(IOutgoingGrainCallContext context, StreamCall call)
    {
        agents.Note(context.SourceContext);
        if (context.SourceContext is { } source && replicated.IsReplicated(source))
        {
            if (!_servesReplicated)
                parts.Require(
                    $"The subscription of the [Replicated] grain {source.GrainId}", StreamParts.ForReplicatedSubscribers);
            if (call.Method == StreamMethod.Subscribe && call.Subscriber == source.GrainId)
                replicated.OnSubscribing(source, call.Subscription);
            else if (call.Method == StreamMethod.List && call.Subscriber == source.GrainId)
                replicated.OnListing(source);
            else if (call.Method == StreamMethod.Unsubscribe)
                replicated.OnUnsubscribing(source, call.Subscription);
        }

        return call.Method switch
        {
            StreamMethod.Subscribe => starter.SubscribeAsync(context, call.Subscription, call.Stream),
            StreamMethod.Unsubscribe => OutdatedSubscribers.UnsubscribeAsync(context, call),
            StreamMethod.List => outdated.ListAsync(context, call),
            _ => context.Invoke(),
        };
    }

    private async Task ListAsync(IIncomingGrainCallContext context, QualifiedStreamId stream)
    {
        await outdated.RequireCurrentRegistryAsync(context.TargetContext, stream).ConfigureAwait(true);
        await MissedSubscriptions.SendAsync(internals, context, stream).ConfigureAwait(true);
    }

    private async Task RegisterAsync(
        IIncomingGrainCallContext context, QualifiedStreamId stream, GuidId subscription, GrainId subscriber)
    {
        await context.Invoke().ConfigureAwait(true);
        starter.Start(stream);
        if (services.GetKeyedService<EventLogs>(stream.ProviderName) is { HasStates: true }
            && StateStreams.TryGetState(stream.StreamId, out _, out _))
        {
            // The subscriber answers only after this call, so nothing may wait for it here.
            _ = services.GetRequiredService<StateRewinds>().StartAsync(stream, subscription, subscriber);
        }
    }
}
