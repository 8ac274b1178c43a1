using System.Reflection;
using Orleans.Runtime;

namespace Orleans.Replication.Internals;

/// <summary>
/// The private lists in which a silo keeps its call filters. Orleans has no way to remove a registered filter.
/// </summary>
internal sealed class CallFilterLists(InternalParts parts, IGrainReferenceRuntime references)
{
    private const BindingFlags Own = BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic;

    private static readonly Part<FieldInfo> Outgoing = new("GrainReferenceRuntime.filters", () =>
        FieldOf<IOutgoingGrainCallFilter[]>(References, "filters"));

    private static readonly Part<PropertyInfo> Client =
        new("GrainReferenceRuntime.RuntimeClient", () => References?.GetProperty("RuntimeClient", Own));

    private static readonly Part<FieldInfo> Incoming = new("InsideRuntimeClient.grainCallFilters", () =>
        FieldOf<List<IIncomingGrainCallFilter>>(
            typeof(Silo).Assembly.GetType("Orleans.Runtime.InsideRuntimeClient"), "grainCallFilters"));

    private static Type? References => typeof(IClusterClient).Assembly.GetType("Orleans.Runtime.GrainReferenceRuntime");

    /// <summary>Removes filters that do nothing on this silo. Call it before the first grain call.</summary>
    public void Remove<TOutgoing, TIncoming>()
    {
        if (!parts.Prefer(
            "Two idle call filters stay in this silo, so grain calls are a little slower.", Outgoing, Client, Incoming))
            return;

        // An application can replace Orleans' service.
        var (outgoing, incoming) = (parts.Find(Outgoing)!, parts.Find(Incoming)!);
        if (!outgoing.DeclaringType!.IsInstanceOfType(references))
            return;
        if (outgoing.GetValue(references) is IOutgoingGrainCallFilter[] filters)
            outgoing.SetValue(references, Array.FindAll(filters, filter => filter is not TOutgoing));
        if (parts.Find(Client)!.GetValue(references) is var client && incoming.DeclaringType!.IsInstanceOfType(client)
            && incoming.GetValue(client) is List<IIncomingGrainCallFilter> others)
            incoming.SetValue(client, others.FindAll(filter => filter is not TIncoming));
    }

    private static FieldInfo? FieldOf<T>(Type? owner, string name) =>
        owner?.GetField(name, Own) is { } field && field.FieldType == typeof(T) ? field : null;
}
