using System.Collections;
using System.Reflection;
using Orleans.Runtime;
using Orleans.Streams;

namespace Orleans.Replication.Internals;

/// <summary>
/// Knows the pulling agents of this silo, for all stream providers, and asks them which streams they read. An agent
/// forgets a stream after <c>StreamInactivityPeriod</c>, and registers again at the next event. Thread-safe.
/// </summary>
internal sealed class PullingAgents(InternalParts parts)
{
    /// <summary>An agent enters a stream here before it registers for it.</summary>
    public static readonly Part<FieldInfo> Streams = new("PersistentStreamPullingAgent.pubSubCache", () =>
        typeof(IStreamProvider).Assembly.GetType("Orleans.Streams.PersistentStreamPullingAgent")
            ?.GetField("pubSubCache", BindingFlags.Instance | BindingFlags.NonPublic) is { } field
        && field.FieldType.IsAssignableTo(typeof(IDictionary))
        && field.FieldType.GenericTypeArguments.FirstOrDefault() == typeof(QualifiedStreamId)
            ? field
            : null);

    private readonly Lock _lock = new();

    /// <summary>
    /// The agents of each queue. When a queue returns to this silo, its new agent has the id of the former one.
    /// </summary>
    private readonly Dictionary<GrainId, List<IGrainContext>> _agents = [];

    /// <summary>
    /// Notes the caller of a registry, if it is an agent. Call it in the caller's turn, before the call is sent.
    /// </summary>
    public void Note(IGrainContext? caller)
    {
        if (caller is not SystemTarget || parts.Find(Streams)?.DeclaringType!.IsInstanceOfType(caller) != true)
            return;
        lock (_lock)
        {
            if (!_agents.TryGetValue(caller.GrainId, out var agents))
                _agents[caller.GrainId] = agents = [];
            if (agents.Contains(caller))
                return;
            agents.ForEach(former => former.Scheduler.QueueAction(() => DropIfEmpty(agents, former)));
            agents.Add(caller);
        }
    }

    /// <summary>Returns those of the streams that an agent certainly does not read now.</summary>
    /// <returns>None for an agent that was never noted. This silo may lack the call filter that notes agents.</returns>
    public async Task<HashSet<QualifiedStreamId>> FindForgottenAsync(GrainId agent, IEnumerable<QualifiedStreamId> streams)
    {
        List<IGrainContext> agents;
        lock (_lock)
            agents = [.. _agents.GetValueOrDefault(agent) ?? []];
        HashSet<QualifiedStreamId> forgotten = agents.Count == 0 ? [] : [.. streams];
        foreach (var one in agents)
        {
            var asking = new Task(
                () => forgotten.RemoveWhere(stream => StreamsOf(one).Contains(stream)),
                TaskCreationOptions.RunContinuationsAsynchronously);
            one.Scheduler.QueueTask(asking);
            await asking.ConfigureAwait(false);
        }

        return forgotten;
    }

    private IDictionary StreamsOf(IGrainContext agent) => (IDictionary)parts.Find(Streams)!.GetValue(agent)!;

    /// <summary>Lets go of an agent that has stopped. If it has not, its next registration notes it again.</summary>
    private void DropIfEmpty(List<IGrainContext> agents, IGrainContext agent)
    {
        lock (_lock)
        {
            if (StreamsOf(agent).Count == 0)
                agents.Remove(agent);
        }
    }
}
