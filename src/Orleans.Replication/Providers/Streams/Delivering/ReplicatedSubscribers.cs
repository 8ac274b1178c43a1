using System.Collections.Concurrent;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Providers.Streams.Common;
using Orleans.Replication.Internals;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Runtime;
using Orleans.Streams;
using Orleans.Streams.Core;

namespace Orleans.Replication.Providers.Streams.Delivering;

/// <summary>
/// Brings the events of explicit subscriptions to <see cref="ReplicatedAttribute">replicated grains</see>. An agent calls the
/// activation on its own silo, but only the owner has the observer: the activation that has subscribed. So the calls are
/// forwarded while the owner lives. Afterwards a new activation resumes the subscription, as in an ordinary grain. Thread-safe.
/// </summary>
internal sealed class ReplicatedSubscribers(StreamInternals internals, IServiceProvider services)
{
    /// <summary>The size at which a cache is emptied. Nothing reports the subscriptions that end on other silos.</summary>
    private const int MaxCached = 100_000;

    private static readonly TimeSpan MaxSearch = TimeSpan.FromSeconds(5);

    private readonly ConcurrentDictionary<Type, bool> _isReplicated = [];
    private readonly ConcurrentDictionary<GrainId, Activation> _activations = [];

    /// <summary>The activation that was ended for each subscription. All later ones have had the chance to resume it.</summary>
    private readonly ConcurrentDictionary<GuidId, ActivationId> _replaced = [];

    private StreamSilos Silos => field ??= services.GetRequiredService<StreamSilos>();

    public static bool IsReplicated(Type grainClass) => grainClass.IsDefined(typeof(ReplicatedAttribute), inherit: true);

    public bool IsReplicated(IGrainContext context) =>
        context.GrainInstance is { } grain && _isReplicated.GetOrAdd(grain.GetType(), IsReplicated);

    public void OnSubscribing(IGrainContext context, GuidId subscription) => Track(context).Owned[subscription] = true;

    public void OnListing(IGrainContext context) => Track(context).HasListed = true;

    public void OnUnsubscribing(IGrainContext context, GuidId subscription) => Track(context).Owned.TryRemove(subscription, out _);

    /// <summary>True if the activation on this silo has made the subscription.</summary>
    public bool Owns(GrainId grain, GuidId subscription) =>
        _activations.TryGetValue(grain, out var activation) && activation.Owned.ContainsKey(subscription);

    /// <summary>Runs or forwards a call of an agent.</summary>
    public async Task ReceiveAsync(IIncomingGrainCallContext call, StreamCall request)
    {
        var subscription = request.Subscription;
        if (internals.IsImplicit(subscription))
        {
            // Every activation has these.
            await call.Invoke().ConfigureAwait(true);
            return;
        }

        var activation = Track(call.TargetContext);
        var route = Limit(activation.Routes).GetOrAdd(subscription, static _ => new());
        var mayForward = call.SourceId?.Type.IsGrainService() != true && !activation.Owned.ContainsKey(subscription);
        if (mayForward && await TryForwardAsync(call, subscription, route).ConfigureAwait(true))
            return;
        await call.Invoke().ConfigureAwait(true);
        if (route.IsObserved || request.Method != StreamMethod.Deliver)
            return;
        route.IsObserved = internals.HasObserver(call.Request, subscription);
        if (!route.IsObserved)
            await OnDroppedAsync(activation, subscription, request.Stream, request.Batch).ConfigureAwait(true);
    }

    private static ConcurrentDictionary<GuidId, T> Limit<T>(ConcurrentDictionary<GuidId, T> cache)
    {
        if (cache.Count >= MaxCached)
            cache.Clear();
        return cache;
    }

    private async Task<bool> TryForwardAsync(IIncomingGrainCallContext call, GuidId subscription, Route route)
    {
        if (!route.IsSearched)
        {
            var answers = await Silos.AskOthersAsync(silo => silo.Owns(call.TargetId, subscription), MaxSearch).ConfigureAwait(true);
            route.Owner = answers.FirstOrDefault(one => one.Answer).Silo;
            route.IsSearched = route.Owner is not null || answers.All(one => one.HasAnswered);
        }

        if (route.Owner is { } owner && Silos.IsActive(owner)
            && await Silos.Of(owner).Forward(call.TargetId, subscription, call.Request).ConfigureAwait(true) is (true, var result))
        {
            call.Result = result;
            return true;
        }

        route.Owner = null;
        return false;
    }

    /// <exception cref="ReplicationUnavailableException">The agent must deliver the batch again.</exception>
    private async Task OnDroppedAsync(Activation activation, GuidId subscription, QualifiedStreamId stream, IBatchContainer batch)
    {
        // The grain may just have unsubscribed.
        var context = activation.Context;
        var all = await services.GetRequiredService<IStreamSubscriptionManagerAdmin>()
            .GetStreamSubscriptionManager(StreamSubscriptionManagerType.ExplicitSubscribeOnly)
            .GetSubscriptions(stream.ProviderName, stream.StreamId).ConfigureAwait(true);
        var current = all.Where(one => one.GrainId == context.GrainId).Select(one => GuidId.GetGuidId(one.SubscriptionId)).ToList();
        if (!current.Contains(subscription))
            return;

        // A grain that subscribes anew, instead of resuming, would only leave one more subscription behind.
        var subscribesAnew = !activation.HasListed && current.Any(activation.Owned.ContainsKey);
        if (Silos.HasHadOthers && !subscribesAnew
            && Limit(_replaced).GetOrAdd(subscription, context.ActivationId) == context.ActivationId)
        {
            var reason = $"Grain {context.GrainId} is activated again, so that it resumes its subscription of stream {stream}.";
            context.Deactivate(new(DeactivationReasonCode.RuntimeRequested, reason), CancellationToken.None);
            throw new ReplicationUnavailableException(reason);
        }

        var status = services.GetKeyedService<DeliveryStatus>(stream.ProviderName);
        var error = new InvalidOperationException(
            "No activation of the [Replicated] grain observes its subscription. Resume it in OnActivateAsync, or unsubscribe.");
        foreach (var one in (batch as IBatchContainerBatch)?.BatchContainers ?? [batch])
        {
            if (one is not EventBatch { IsEmpty: true })
                status?.Skipped(stream.StreamId, new EventSequenceTokenV2(one.SequenceToken.SequenceNumber), context.GrainId, error);
        }
    }

    private Activation Track(IGrainContext context)
    {
        if (_activations.TryGetValue(context.GrainId, out var known) && known.Context == context)
            return known;
        var added = _activations[context.GrainId] = new(context);
        _ = context.Deactivated.ContinueWith(_ => _activations.TryRemove(new(context.GrainId, added)), TaskScheduler.Default);
        return added;
    }

    private sealed class Activation(IGrainContext context)
    {
        public IGrainContext Context => context;

        /// <summary>True if it has asked for its subscriptions, as a grain does that resumes them.</summary>
        public bool HasListed { get; set; }

        public ConcurrentDictionary<GuidId, bool> Owned { get; } = new(concurrencyLevel: 1, capacity: 1);

        public ConcurrentDictionary<GuidId, Route> Routes { get; } = new(concurrencyLevel: 1, capacity: 1);
    }

    /// <summary>What an activation knows about one subscription. Used only in its turns.</summary>
    private sealed class Route
    {
        /// <summary>True if <see cref="Owner"/> is known. A subscription never gets a second owner.</summary>
        public bool IsSearched { get; set; }

        public SiloAddress? Owner { get; set; }

        public bool IsObserved { get; set; }
    }
}
