using System.Collections;
using System.Reflection;
using Orleans.Runtime;
using Orleans.Streams;

namespace Orleans.Replication.Internals;

/// <summary>
/// The internal parts of Orleans' streams, and which feature needs which. Three parties call each other: the pulling agent, the
/// extension of a subscriber, and the registry, which is the grain with the subscriptions of one stream.
/// </summary>
internal static class StreamParts
{
    private const BindingFlags Hidden = BindingFlags.Instance | BindingFlags.Static | BindingFlags.NonPublic;

    /// <summary>Each call must name its subscription. A second way to deliver batches would pass our filter unseen.</summary>
    public static readonly Part<Type> Subscriber = new("IStreamConsumerExtension", () =>
        TypeOf("IStreamConsumerExtension") is { } type
        && type.GetMethods().All(method => method.GetParameters().Count(one => one.ParameterType == typeof(GuidId)) == 1)
        && type.GetMethods()
            .Count(method => method.GetParameters().Any(one => one.ParameterType == typeof(IBatchContainer))) == 1
            ? type
            : null);

    public static readonly Part<Type> Registry = new("IPubSubRendezvousGrain", () => TypeOf("IPubSubRendezvousGrain"));

    public static readonly Part<Type> RegistryClass = new("PubSubRendezvousGrain", () => TypeOf("PubSubRendezvousGrain"));

    public static readonly Part<InternalMethod> Deliver = new("IStreamConsumerExtension.DeliverBatch", () =>
        TypeOf("StreamHandshakeToken") is { } handshake
            ? InternalMethod.Find(
                TypeOf("IStreamConsumerExtension"), "DeliverBatch", typeof(Task<>).MakeGenericType(handshake),
                typeof(GuidId), typeof(QualifiedStreamId), typeof(IBatchContainer), handshake)
            : null);

    public static readonly Part<InternalMethod> AskStart = new("IStreamConsumerExtension.GetSequenceToken", () =>
        TypeOf("StreamHandshakeToken") is { } handshake
            ? InternalMethod.Find(
                TypeOf("IStreamConsumerExtension"), "GetSequenceToken", typeof(Task<>).MakeGenericType(handshake),
                    typeof(GuidId))
            : null);

    public static readonly Part<InternalMethod> ReportError =
        Method<Task>("IStreamConsumerExtension", "ErrorInStream", typeof(GuidId), typeof(Exception));

    public static readonly Part<InternalMethod> AddSubscriber = Method<Task>(
        "IStreamProducerExtension", "AddSubscriber", typeof(GuidId), typeof(QualifiedStreamId),
            typeof(GrainId), typeof(string));

    public static readonly Part<InternalMethod> RemoveSubscriber =
        Method<Task>("IStreamProducerExtension", "RemoveSubscriber", typeof(GuidId), typeof(QualifiedStreamId));

    public static readonly Part<InternalMethod> Subscribe = Method<Task>(
        "IPubSubRendezvousGrain", "RegisterConsumer", typeof(GuidId), typeof(QualifiedStreamId),
            typeof(GrainId), typeof(string));

    public static readonly Part<InternalMethod> Unsubscribe =
        Method<Task>("IPubSubRendezvousGrain", "UnregisterConsumer", typeof(GuidId), typeof(QualifiedStreamId));

    public static readonly Part<InternalMethod> List =
        Method<Task>("IPubSubRendezvousGrain", "GetAllSubscriptions", typeof(QualifiedStreamId), typeof(GrainId));

    /// <summary>The public list of subscriptions lacks their filter data.</summary>
    public static readonly Part<InternalMethod> ListWhole =
        Method<Task<PubSubSubscriptionState[]>>("IPubSubRendezvousGrain", "DiagGetConsumers", typeof(QualifiedStreamId));

    public static readonly Part<InternalMethod> Leave =
        Method<Task>("IPubSubRendezvousGrain", "UnregisterProducer", typeof(QualifiedStreamId), typeof(GrainId));

    public static readonly Part<PropertyInfo> StartToken = Property<StreamSequenceToken>("StreamHandshakeToken", "Token");

    public static readonly Part<PropertyInfo> StartPosition =
        Property<StreamSubscriptionStartPosition>("StartPositionToken", "StartPosition");

    public static readonly Part<Func<Guid, bool>> IsImplicit = new("SubscriptionMarker.IsImplicitSubscription", () =>
        TypeOf("SubscriptionMarker")?.GetMethod("IsImplicitSubscription", Hidden, [typeof(Guid)]) is { IsStatic: true } method
        && method.ReturnType == typeof(bool)
            ? method.CreateDelegate<Func<Guid, bool>>()
            : null);

    public static readonly Part<FieldInfo> Observers = new("StreamConsumerExtension.allStreamObservers", () =>
        TypeOf("StreamConsumerExtension")?.GetField("allStreamObservers", Hidden) is { } field
        && field.FieldType.IsAssignableTo(typeof(IDictionary))
        && field.FieldType.GenericTypeArguments.FirstOrDefault() == typeof(GuidId)
            ? field
            : null);

    /// <summary>Without these, an outage would skip events.</summary>
    public static Part[] ForDelivery => [Subscriber, Deliver, AskStart, IsImplicit];

    /// <summary>Without these, an explicit subscription could miss events, or lose its start.</summary>
    public static Part[] ForExplicitSubscriptions =>
    [
        Registry, RegistryClass, AddSubscriber, RemoveSubscriber, Subscribe, Unsubscribe, List, ListWhole, StartToken, StartPosition,
    ];

    /// <summary>Without these, events would reach an activation that has no observer.</summary>
    public static Part[] ForReplicatedSubscribers =>
        [Subscriber, Deliver, IsImplicit, Observers, Registry, Subscribe, Unsubscribe, List];

    private static Type? TypeOf(string name) => typeof(IStreamProvider).Assembly.GetType($"Orleans.Streams.{name}");

    private static Part<InternalMethod> Method<TResult>(string owner, string name, params Type[] parameters) =>
        new($"{owner}.{name}", () => InternalMethod.Find(TypeOf(owner), name, typeof(TResult), parameters));

    private static Part<PropertyInfo> Property<T>(string owner, string name) => new(
        $"{owner}.{name}", () =>
            TypeOf(owner)?.GetProperty(name) is { } found && found.PropertyType == typeof(T) ? found : null);
}
