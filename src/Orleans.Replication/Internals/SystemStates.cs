using Orleans.Runtime;
using Orleans.Streams;

namespace Orleans.Replication.Internals;

/// <summary>The internal grains of Orleans that keep a state in grain storage.</summary>
internal sealed class SystemStates(InternalParts parts)
{
    /// <summary>This grain opens its state in code, so its constructor does not declare it.</summary>
    private static readonly Part<Type> Subscriptions = StreamParts.RegistryClass;

    private static readonly Part<Type> SubscriptionsState = Class("Orleans.Streams", "PubSubGrainState", typeof(IStreamPubSub));
    private static readonly Part<Type> Versions = Class("Orleans.Runtime.Versions", "VersionStoreGrain", typeof(Silo));

    /// <exception cref="NotSupportedException">
    /// The rows of these grains could not be told from those of the application.
    /// </exception>
    public static void Require(InternalParts parts, string feature) =>
        parts.Require(feature, Subscriptions, SubscriptionsState, Versions);

    public static void Check(InternalParts parts) => parts.Prefer(
        "Exports and imports may treat the states of Orleans' own grains as values of an unknown type.",
        Subscriptions, SubscriptionsState, Versions);

    /// <summary>
    /// Returns the type of the state if this is the grain class that stores the subscriptions of a stream; else null.
    /// </summary>
    public Type? FindSubscriptionsState(Type grainClass) =>
        grainClass == parts.Find(Subscriptions) ? parts.Find(SubscriptionsState) : null;

    /// <summary>
    /// Returns the name of the stream provider if this grain stores the subscriptions of a stream; else null.
    /// </summary>
    /// <param name="grainClass">The full name of the grain's class.</param>
    /// <param name="grain">The grain.</param>
    public string? FindStreamProvider(string? grainClass, GrainId grain) =>
        parts.Find(Subscriptions) is { } subscriptions && grainClass == subscriptions.FullName
            && grain.Key.ToString().Split('/') is [{ Length: > 0 } provider, _, ..] ? provider : null;

    /// <summary>
    /// True for the class whose only grain has the cluster id as its key. It stores the strategies for interface
    /// versions.
    /// </summary>
    public bool IsVersionStore(Type grainClass) => grainClass == parts.Find(Versions);

    private static Part<Type> Class(string space, string name, Type neighbor) =>
        new(name, () => neighbor.Assembly.GetType($"{space}.{name}"));
}
