using System.Collections;
using System.Reflection;
using Orleans.Runtime;
using Orleans.Streams;

namespace Orleans.Replication.Internals;

/// <summary>An agent that has registered for a stream, so that it is told about new subscriptions.</summary>
internal readonly record struct AgentRegistration(GrainId Agent, QualifiedStreamId Stream);

/// <summary>
/// Reads the state of a registry, which is Orleans' grain with the subscriptions of one stream. Use it only if
/// <see cref="Parts"/> exist.
/// </summary>
internal sealed class RegistryStates(InternalParts parts)
{
    private static readonly Part<PropertyInfo> Subscriptions = Set("Consumers");
    private static readonly Part<PropertyInfo> Registrations = Set("Producers");
    private static readonly Part<FieldInfo> Agent = Field<GrainId>("Producer");
    private static readonly Part<FieldInfo> Stream = Field<QualifiedStreamId>("Stream");

    public static Part[] Parts => [StreamParts.RegistryClass, Subscriptions, Registrations, Agent, Stream];

    public Type GrainClass => parts.Find(StreamParts.RegistryClass)!;

    public Type StateType => parts.Find(Subscriptions)!.DeclaringType!;

    /// <summary>Returns the registrations of a state that has nothing else; null if it has a subscription.</summary>
    public AgentRegistration[]? FindRegistrationsOnly(object state) =>
        parts.Find(Subscriptions)!.GetValue(state) is IEnumerable subscriptions && !subscriptions.Cast<object>().Any()
        && parts.Find(Registrations)!.GetValue(state) is IEnumerable registrations
            ? [.. registrations.Cast<object>().Select(one => new AgentRegistration(
                (GrainId)parts.Find(Agent)!.GetValue(one)!, (QualifiedStreamId)parts.Find(Stream)!.GetValue(one)!))]
            : null;

    /// <remarks>A third property might hold something that must not be deleted.</remarks>
    private static Part<PropertyInfo> Set(string name) => new($"PubSubGrainState.{name}", () =>
        TypeOf("PubSubGrainState") is { } state && state.GetProperties().Length == 2 && state.GetProperty(name) is { } found
        && found.PropertyType.IsAssignableTo(typeof(IEnumerable))
            ? found
            : null);

    private static Part<FieldInfo> Field<T>(string name) => new($"PubSubPublisherState.{name}", () =>
        TypeOf("PubSubPublisherState")?.GetField(name) is { } found && found.FieldType == typeof(T) ? found : null);

    private static Type? TypeOf(string name) => typeof(IStreamProvider).Assembly.GetType($"Orleans.Streams.{name}");
}
