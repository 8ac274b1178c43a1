using Orleans.Replication.Internals;
using Orleans.Runtime;
using Orleans.Serialization.Invocation;
using Orleans.Streams;

namespace Orleans.Replication.Providers.Streams.Delivering;

/// <summary>
/// Gives one agent the stored subscriptions that it lacks. Orleans' registry stores a subscription, and then tells the agent. A
/// failure in between ends the registry's activation. So each activation sends all subscriptions, before a subscriber can
/// find and resume one. Used only by the agent, one turn at a time.
/// </summary>
internal sealed class MissedSubscriptions(StreamInternals internals, Handshakes handshakes)
{
    private const string Key = "Orleans.Replication.Subscriptions";

    /// <summary>
    /// No subscription has this id. Its removal is the only way to make the registry call its agents without a write.
    /// </summary>
    private static readonly GuidId Carrier = GuidId.GetGuidId(Guid.Empty);

    private readonly List<(object Agent, PubSubSubscriptionState State)> _waiting = [];

    public static bool IsCarrier(StreamCall removal) => Carrier.Equals(removal.Subscription);

    /// <summary>Runs a call in which the registry lists subscriptions.</summary>
    public static async Task SendAsync(StreamInternals internals, IIncomingGrainCallContext listing, QualifiedStreamId stream)
    {
        if (listing.TargetContext.GetComponent<Sent>() is null)
        {
            var all = await internals.ListAsync(listing.Grain, stream).ConfigureAwait(true);
            RequestContext.Set(Key, all);
            if (all.Length > 0)
                await internals.UnsubscribeAsync(listing.Grain, Carrier, stream).ConfigureAwait(true);
            listing.TargetContext.SetComponent(new Sent());
        }

        await listing.Invoke().ConfigureAwait(true);
    }

    /// <summary>Runs a call that removes a subscription from the agent.</summary>
    public Task ReceiveAsync(IIncomingGrainCallContext removal, StreamCall call)
    {
        if (!IsCarrier(call))
        {
            _waiting.RemoveAll(one => one.State.SubscriptionId.Equals(call.Subscription));
            return removal.Invoke();
        }

        var all = RequestContext.Get(Key) as PubSubSubscriptionState[] ?? [];
        RequestContext.Clear();
        _waiting.AddRange(all.Select(state => (removal.Grain, state)));

        // While it processes news, the agent may be asking the registry itself.
        if (handshakes.News is null)
            AddWaiting();
        removal.Response = Response.Completed;
        return Task.CompletedTask;
    }

    /// <remarks>A known subscription is left out: after a second handshake, Orleans does not repeat a running delivery.</remarks>
    public void AddWaiting()
    {
        foreach (var (agent, state) in _waiting)
        {
            if (!handshakes.HasAsked(state.SubscriptionId.Guid))
                internals.AddSubscriberAsync(agent, state).Ignore();
        }

        _waiting.Clear();
    }

    private sealed class Sent;
}
