using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Internals;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Runtime;
using Orleans.Streams.Core;

namespace Orleans.Replication.Providers.Streams.Delivering;

/// <summary>
/// Ends an activation of an ordinary grain that has missed one of its subscriptions. A grain lists them at its activation,
/// to resume them. But its former activation can still subscribe afterwards, as on a stopping silo. Orleans would drop
/// all events of that subscription. Each method runs in a turn of the subscriber.
/// </summary>
internal sealed class OutdatedSubscribers(
    InternalParts parts, StreamInternals internals, LocalActivations activations, IServiceProvider services)
{
    private readonly bool _hasParts = parts.Has([.. StreamParts.ForReplicatedSubscribers, .. LocalActivations.Parts]);

    /// <summary>Runs a call that lists subscriptions. Only one during the activation shows that the next would list too.</summary>
    public Task ListAsync(IOutgoingGrainCallContext call, StreamCall request) =>
        _hasParts && call.SourceContext is { GrainInstance: IGrain and not IStreamSubscriptionObserver } subscriber
        && request.Subscriber == subscriber.GrainId && activations.IsStarting(subscriber)
        && services.GetKeyedService<EventLogs>(request.Stream.ProviderName) is not null
            ? RememberAsync(call, subscriber, request.Stream)
            : call.Invoke();

    /// <summary>A failed attempt can leave a subscription without an observer. The activation has not missed that one.</summary>
    public static void OnSubscribing(IGrainContext? subscriber, StreamCall request) =>
        KnownTo(subscriber, request)?.Add(request.Subscription.Guid);

    /// <summary>Runs a call that ends a subscription. Its observer is gone before.</summary>
    public static async Task UnsubscribeAsync(IOutgoingGrainCallContext call, StreamCall request)
    {
        var (known, subscription) = (KnownTo(call.SourceContext, request), request.Subscription.Guid);
        known?.Add(subscription);
        await call.Invoke().ConfigureAwait(true);
        known?.Remove(subscription);
    }

    /// <exception cref="ReplicationUnavailableException">The agent must deliver the batch again.</exception>
    public Task DeliverAsync(IIncomingGrainCallContext call, StreamCall request) =>
        IsMissed(call, request) ? EndIfSubscribedAsync(call, request) : call.Invoke();

    private static HashSet<Guid>? KnownTo(IGrainContext? subscriber, StreamCall request) =>
        subscriber is { GrainInstance: IGrain } ? subscriber.GetComponent<Known>()?.GetValueOrDefault(request.Stream) : null;

    private static async Task RememberAsync(IOutgoingGrainCallContext listing, IGrainContext subscriber, QualifiedStreamId stream)
    {
        await listing.Invoke().ConfigureAwait(true);
        if (listing.Result is not IEnumerable<StreamSubscription> listed)
            return;
        var known = subscriber.GetComponent<Known>() ?? [];
        known[stream] = [.. listed.Select(one => one.SubscriptionId)];
        subscriber.SetComponent(known);
    }

    private bool IsMissed(IIncomingGrainCallContext call, StreamCall request) =>
        _hasParts && !internals.IsImplicit(request.Subscription) && !internals.HasObserver(call.Request, request.Subscription)
        && KnownTo(call.TargetContext, request)?.Contains(request.Subscription.Guid) == false;

    private async Task EndIfSubscribedAsync(IIncomingGrainCallContext call, StreamCall request)
    {
        // Events can still arrive for a subscription that has ended.
        var stream = request.Stream;
        var current = await services.GetRequiredService<IStreamSubscriptionManagerAdmin>()
            .GetStreamSubscriptionManager(StreamSubscriptionManagerType.ExplicitSubscribeOnly)
            .GetSubscriptions(stream.ProviderName, stream.StreamId).ConfigureAwait(true);
        if (current.Any(one => one.SubscriptionId == request.Subscription.Guid) && IsMissed(call, request))
        {
            var reason = $"Grain {call.TargetId} is activated again, because it has missed a subscription of stream {stream}.";
            call.TargetContext.Deactivate(new(DeactivationReasonCode.RuntimeRequested, reason), CancellationToken.None);
            throw new ReplicationUnavailableException(reason);
        }

        await call.Invoke().ConfigureAwait(true);
    }

    /// <summary>The subscriptions that an activation knows, for each stream that it has listed at its start.</summary>
    private sealed class Known : Dictionary<QualifiedStreamId, HashSet<Guid>>;
}
