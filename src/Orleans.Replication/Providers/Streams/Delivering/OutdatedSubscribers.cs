using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Internals;
using Orleans.Replication.Model;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Replication.ProviderSupport;
using Orleans.Runtime;
using Orleans.Streams.Core;

namespace Orleans.Replication.Providers.Streams.Delivering;

/// <summary>
/// Ends an activation of an ordinary grain that has missed one of its subscriptions. A grain resumes them at its activation,
/// from a listing or from its state. But its former activation can still subscribe afterwards, as on a stopping silo.
/// Nothing else would resume that subscription. While the former activation may still store the handle, the events wait.
/// Each method with a call runs in a turn of the subscriber.
/// </summary>
internal sealed class OutdatedSubscribers(
    InternalParts parts, StreamInternals internals, LocalActivations activations, MissingObservers observers,
    IServiceProvider services, LoadedStates? loaded = null)
{
    /// <summary>The size at which an activation forgets its searches. Nothing reports a subscription's last batch.</summary>
    private const int MaxSearches = 1000;

    /// <summary>In the request context, marks a listing that decides whether a batch is dropped.</summary>
    private const string NeedsCurrent = "Orleans.Replication.NeedsCurrent";

    /// <summary>The grain's other calls wait for a delivery. So a slower search goes on until the agent's next attempt.</summary>
    private static readonly TimeSpan MaxPause = TimeSpan.FromMilliseconds(500);

    private readonly bool _hasParts = parts.Has([.. StreamParts.ForReplicatedSubscribers, .. LocalActivations.Parts]);

    private StreamSilos Silos => field ??= services.GetRequiredService<StreamSilos>();

    /// <summary>True if this silo has an activation of the grain that starts, runs a call, or ends.</summary>
    public bool IsAtWork(GrainId grain) => _hasParts && activations.Find(grain) is { } activation
        && activations.PhaseOf(activation) is not (ActivationPhase.Idle or ActivationPhase.Workers);

    /// <summary>Runs a call that lists subscriptions. Only one during the activation shows that the next would list too.</summary>
    public Task ListAsync(IOutgoingGrainCallContext call, StreamCall request) =>
        _hasParts && call.SourceContext is { GrainInstance: IGrain and not IStreamSubscriptionObserver } subscriber
        && request.Subscriber == subscriber.GrainId && activations.IsStarting(subscriber)
        && services.GetKeyedService<EventLogs>(request.Stream.ProviderName) is not null
            ? RememberAsync(call, subscriber, request.Stream)
            : call.Invoke();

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
        WouldDrop(call, request) ? EndIfMissedAsync(call, request) : observers.DeliverAsync(call, request);

    /// <summary>Asks the registry for an explicit subscription.</summary>
    /// <exception cref="ReplicationUnavailableException">The registry was outdated.</exception>
    public async Task<bool> ExistsAsync(QualifiedStreamId stream, Guid subscription)
    {
        RequestContext.Set(NeedsCurrent, true);
        var current = await services.GetRequiredService<IStreamSubscriptionManagerAdmin>()
            .GetStreamSubscriptionManager(StreamSubscriptionManagerType.ExplicitSubscribeOnly)
            .GetSubscriptions(stream.ProviderName, stream.StreamId).ConfigureAwait(true);
        return current.Any(one => one.SubscriptionId == subscription);
    }

    /// <summary>
    /// The registry is a grain too, and an outdated one must not decide that a batch is dropped. Call it in the registry's
    /// turn, before a listing. The application's own listings are not checked.
    /// </summary>
    /// <exception cref="ReplicationUnavailableException">The registry ends, and the agent must repeat the batch.</exception>
    public async Task RequireCurrentRegistryAsync(IGrainContext registry, QualifiedStreamId stream)
    {
        if (RequestContext.Get(NeedsCurrent) is true && await IsOutdatedAsync(registry).ConfigureAwait(true))
            throw End(registry, stream);
    }

    private static ReplicationUnavailableException End(IGrainContext activation, QualifiedStreamId stream)
    {
        var reason = $"Grain {activation.GrainId} is activated again, because it has missed a subscription of stream {stream}.";
        activation.Deactivate(new(DeactivationReasonCode.RuntimeRequested, reason), CancellationToken.None);
        return new(reason);
    }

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

    private static bool? HasListed(IIncomingGrainCallContext call, StreamCall request) =>
        KnownTo(call.TargetContext, request)?.Contains(request.Subscription.Guid);

    private bool WouldDrop(IIncomingGrainCallContext call, StreamCall request) =>
        _hasParts && call.TargetContext.GrainInstance is IGrain and not IStreamSubscriptionObserver
        && !internals.IsImplicit(request.Subscription) && !internals.HasObserver(call.Request, request.Subscription)
        && services.GetKeyedService<EventLogs>(request.Stream.ProviderName) is not null;

    private Task<bool> IsOutdatedAsync(IGrainContext activation) =>
        loaded?.IsOutdatedAsync(activation) ?? Task.FromResult(false);

    private async Task<bool> IsMissedAsync(IIncomingGrainCallContext call, StreamCall request)
    {
        var isOutdated = await IsOutdatedAsync(call.TargetContext).ConfigureAwait(true);
        if (!isOutdated && HasListed(call, request) != false)
            return false;

        // Events can still arrive for a subscription that has ended.
        return await ExistsAsync(request.Stream, request.Subscription.Guid).ConfigureAwait(true)
            && WouldDrop(call, request) && (isOutdated || HasListed(call, request) == false);
    }

    private async Task EndIfMissedAsync(IIncomingGrainCallContext call, StreamCall request)
    {
        // The order matters: another activation that is no longer at work has stored all that it is going to store.
        var stream = request.Stream;
        var mayHaveTwin = await MayHaveTwinAsync(call.TargetContext, request.Subscription.Guid).ConfigureAwait(true);
        if (await IsMissedAsync(call, request).ConfigureAwait(true))
            throw End(call.TargetContext, stream);
        if (mayHaveTwin && WouldDrop(call, request))
            throw new ReplicationUnavailableException($"Grain {call.TargetId} may be subscribing to {stream} on another silo.");
        await observers.DeliverAsync(call, request).ConfigureAwait(true);
    }

    /// <summary>
    /// True while the grain may be at work on another silo, where it can still store the handle. Once that is false, it
    /// stays so: the subscription was made before the search.
    /// </summary>
    private async Task<bool> MayHaveTwinAsync(IGrainContext subscriber, Guid subscription)
    {
        var searches = subscriber.GetComponent<Searches>() ?? [];
        subscriber.SetComponent(searches);
        if (!searches.TryGetValue(subscription, out var search) || (search.IsCompleted && await search.ConfigureAwait(true)))
        {
            if (searches.Count >= MaxSearches)
                searches.Clear();

            // A silent silo must cost the grain one pause, not one for each subscription.
            var pause = searches.Values.All(other => other.IsCompleted) ? MaxPause : TimeSpan.Zero;
            search = searches[subscription] = Silos.MayWorkElsewhereAsync(subscriber.GrainId);
            await ((Task)search).WaitAsync(pause, SiloTime.Of(services)).ConfigureAwait(
                ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
        }

        return !search.IsCompleted || await search.ConfigureAwait(true);
    }

    /// <summary>The last search for another activation, for each subscription without an observer.</summary>
    private sealed class Searches : Dictionary<Guid, Task<bool>>;

    /// <summary>The subscriptions that an activation knows, for each stream that it has listed at its start.</summary>
    private sealed class Known : Dictionary<QualifiedStreamId, HashSet<Guid>>;
}
