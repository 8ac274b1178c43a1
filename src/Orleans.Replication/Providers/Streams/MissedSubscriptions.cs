using Orleans.Runtime;
using Orleans.Serialization.Invocation;
using Orleans.Streams;

namespace Orleans.Replication.Providers.Streams;

/// <summary>
/// Gives one agent the stored subscriptions that it lacks. Orleans' registry stores a subscription, and then tells the agent. A
/// failure in between ends the registry's activation. So each activation sends all subscriptions, before a subscriber can
/// find and resume one. Used only by the agent, one turn at a time.
/// </summary>
internal sealed class MissedSubscriptions(Handshakes handshakes)
{
    private const string Key = "Orleans.Replication.Subscriptions";

    /// <summary>
    /// No subscription has this id. Its removal is the only way to make the registry call its agents without a write.
    /// </summary>
    private static readonly GuidId Carrier = GuidId.GetGuidId(Guid.Empty);

    private readonly List<(IInvokable Call, object Agent, PubSubSubscriptionState State)> _waiting = [];

    public static bool IsCarrier(IInvokable removal) => Carrier.Equals(removal.GetArgument(0));

    /// <summary>Runs a call in which the registry lists subscriptions.</summary>
    public static async Task SendAsync(IIncomingGrainCallContext listing)
    {
        var (request, registry) = (listing.Request, listing.Grain);
        if (listing.TargetContext.GetComponent<Sent>() is null)
        {
            var stream = request.GetArgument(0);
            var all = await ((Task<PubSubSubscriptionState[]>)Call(request, registry, "DiagGetConsumers", stream)).ConfigureAwait(true);
            RequestContext.Set(Key, all);
            if (all.Length > 0)
                await Call(request, registry, "UnregisterConsumer", Carrier, stream).ConfigureAwait(true);
            listing.TargetContext.SetComponent(new Sent());
        }

        await listing.Invoke().ConfigureAwait(true);
    }

    /// <summary>Runs a call that removes a subscription from the agent.</summary>
    public Task ReceiveAsync(IIncomingGrainCallContext removal)
    {
        if (!IsCarrier(removal.Request))
        {
            _waiting.RemoveAll(one => one.State.SubscriptionId.Equals(removal.Request.GetArgument(0)));
            return removal.Invoke();
        }

        var all = RequestContext.Get(Key) as PubSubSubscriptionState[] ?? [];
        RequestContext.Clear();
        _waiting.AddRange(all.Select(state => (removal.Request, removal.Grain, state)));

        // While it processes news, the agent may be asking the registry itself.
        if (handshakes.News is null)
            AddWaiting();
        removal.Response = Response.Completed;
        return Task.CompletedTask;
    }

    /// <remarks>A known subscription is left out: after a second handshake, Orleans does not repeat a running delivery.</remarks>
    public void AddWaiting()
    {
        foreach (var (call, agent, state) in _waiting)
        {
            if (!handshakes.HasAsked(state.SubscriptionId.Guid))
                Call(call, agent, "AddSubscriber", state.SubscriptionId, state.Stream, state.Consumer, state.FilterData).Ignore();
        }

        _waiting.Clear();
    }

    /// <summary>Calls another method of the internal interface of a request, in this turn.</summary>
    private static Task Call(IInvokable request, object target, string method, params object?[] arguments) =>
        (Task)request.GetInterfaceType().GetMethod(method)!.Invoke(target, [.. arguments, CancellationToken.None])!;

    private sealed class Sent;
}
