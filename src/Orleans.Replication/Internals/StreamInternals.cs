using System.Collections;
using System.Collections.Frozen;
using System.Reflection;
using Orleans.Runtime;
using Orleans.Serialization.Invocation;
using Orleans.Streams;

namespace Orleans.Replication.Internals;

/// <summary>
/// Recognizes and makes the internal calls of Orleans' streams. Before a caller uses anything but <see cref="Recognize"/>, it
/// must have required the <see cref="StreamParts"/> of its feature. Thread-safe.
/// </summary>
internal sealed class StreamInternals
{
    private readonly InternalParts _parts;
    private readonly FrozenDictionary<MethodInfo, (StreamMethod Kind, InternalMethod Method)> _methods;
    private readonly Assembly _streaming = typeof(IStreamProvider).Assembly;

    public StreamInternals(InternalParts parts)
    {
        (StreamMethod Kind, Part<InternalMethod> Part)[] known =
        [
            (StreamMethod.Deliver, StreamParts.Deliver),
            (StreamMethod.AskStart, StreamParts.AskStart),
            (StreamMethod.ReportError, StreamParts.ReportError),
            (StreamMethod.AddSubscriber, StreamParts.AddSubscriber),
            (StreamMethod.RemoveSubscriber, StreamParts.RemoveSubscriber),
            (StreamMethod.Subscribe, StreamParts.Subscribe),
            (StreamMethod.Unsubscribe, StreamParts.Unsubscribe),
            (StreamMethod.List, StreamParts.List),
            (StreamMethod.Leave, StreamParts.Leave),
        ];
        _parts = parts;
        _methods = known.Where(one => parts.Has(one.Part))
            .ToFrozenDictionary(one => Get(one.Part).Info, one => (one.Kind, Get(one.Part)));
    }

    /// <returns>The default for a call that has nothing to do with streams.</returns>
    public StreamCall Recognize(IInvokable request)
    {
        if (request.GetInterfaceType() is var type && type.Assembly != _streaming)
            return default;
        var (kind, method) = _methods.GetValueOrDefault(request.GetMethod());
        return new(request, kind, method)
        {
            IsToSubscriber = type == _parts.Find(StreamParts.Subscriber),
            IsToRegistry = type == _parts.Find(StreamParts.Registry),
        };
    }

    public bool IsImplicit(GuidId subscription) => Get(StreamParts.IsImplicit)(subscription.Guid);

    /// <summary>Asks a grain where a subscription starts, as an agent would. Call it in a turn of that grain.</summary>
    /// <returns>The token with which it has subscribed, or whether it wants all events that are kept.</returns>
    public (StreamSequenceToken? Token, bool IsEarliest) FindStart(IGrainContext grain, GuidId subscription)
    {
        if (grain.GetComponent(Get(StreamParts.Subscriber)) is not { } extension)
            return default;

        // The extension answers at once.
        var asking = Get(StreamParts.AskStart).Invoke(extension, subscription);
        var answer = asking.GetType().GetProperty(nameof(Task<>.Result))!.GetValue(asking);
        return (Read(StreamParts.StartToken) as StreamSequenceToken,
            Read(StreamParts.StartPosition) is StreamSubscriptionStartPosition.EarliestAvailable);

        object? Read(Part<PropertyInfo> part) =>
            Get(part).DeclaringType!.IsInstanceOfType(answer) ? Get(part).GetValue(answer) : null;
    }

    /// <summary>Calls a subscriber with a handshake, as an agent would.</summary>
    /// <returns>Its answer; null if it names no start.</returns>
    public async Task<object?> AskStartAsync(IAddressable subscriber, GuidId subscription)
    {
        var asking = (Task)Get(StreamParts.AskStart).Invoke(subscriber.AsReference(Get(StreamParts.Subscriber)), subscription);
        await asking.ConfigureAwait(false);
        return asking.GetType().GetProperty(nameof(Task<>.Result))!.GetValue(asking);
    }

    /// <summary>Calls <c>OnErrorAsync</c> of a subscriber, if this version of Orleans has the part for it.</summary>
    public Task ReportErrorAsync(IAddressable subscriber, GuidId subscription, Exception error) =>
        _parts.Find(StreamParts.ReportError) is { } report
            ? (Task)report.Invoke(subscriber.AsReference(Get(StreamParts.Subscriber)), subscription, error)
            : Task.CompletedTask;

    /// <summary>
    /// Orleans reports success for a batch without an observer. Only the table in its extension tells the difference.
    /// </summary>
    /// <param name="delivery">An incoming call.</param>
    public bool HasObserver(IInvokable delivery, GuidId subscription) => ObserversOf(delivery.GetTarget()!).Contains(subscription);

    /// <summary>Like the other overload, without a delivery. Call it in a turn of that grain.</summary>
    public bool HasObserver(IGrainContext grain, GuidId subscription) =>
        grain.GetComponent(Get(StreamParts.Subscriber)) is { } extension && ObserversOf(extension).Contains(subscription);

    /// <summary>True if the target of a delivery observes any subscription of the stream.</summary>
    public bool ObservesStream(IInvokable delivery, QualifiedStreamId stream) => ObserversOf(delivery.GetTarget()!).Values.Cast<object>()
        .Any(handle => stream.StreamId.Equals(handle.GetType().GetProperty(nameof(StreamSubscriptionHandle<>.StreamId))!.GetValue(handle))
            && stream.ProviderName.Equals(handle.GetType().GetProperty(nameof(StreamSubscriptionHandle<>.ProviderName))!.GetValue(handle)));

    /// <summary>Returns the subscriptions that a registry has stored. Call it in a turn of that registry.</summary>
    public Task<PubSubSubscriptionState[]> ListAsync(object registry, QualifiedStreamId stream) =>
        (Task<PubSubSubscriptionState[]>)Get(StreamParts.ListWhole).Invoke(registry, stream);

    /// <summary>Makes a registry remove a subscription, and tell its agents. Call it in a turn of that registry.</summary>
    public Task UnsubscribeAsync(object registry, GuidId subscription, QualifiedStreamId stream) =>
        (Task)Get(StreamParts.Unsubscribe).Invoke(registry, subscription, stream);

    /// <summary>Gives an agent a subscription. Call it in a turn of that agent.</summary>
    public Task AddSubscriberAsync(object agent, PubSubSubscriptionState state) =>
        (Task)Get(StreamParts.AddSubscriber)
            .Invoke(agent, state.SubscriptionId, state.Stream, state.Consumer, state.FilterData);

    private IDictionary ObserversOf(object extension) => (IDictionary)Get(StreamParts.Observers).GetValue(extension)!;

    private T Get<T>(Part<T> part)
        where T : class =>
            _parts.Find(part) ?? throw new InvalidOperationException($"Nothing has required the part {part.Name}.");
}
