using System.Reflection;
using DotNext.Diagnostics;
using DotNext.Net.Cluster.Consensus.Raft;
using DotNext.Threading;

namespace Orleans.Replication.Raft.Adapter;

/// <summary>
/// The private fields of DotNext that <see cref="EngineTimeouts"/> and <see cref="ElectionTimer"/> use. The package pins
/// DotNext's version, but an application can override that. A missing field then fails the start, not a later election.
/// </summary>
internal static class EngineFields
{
    /// <summary>Checks the fields of the loaded version of DotNext.</summary>
    /// <exception cref="NotSupportedException">A field is missing, or has another type.</exception>
    public static void Require()
    {
        var engine = typeof(RaftCluster<PeerMember>);
        Require(engine, engine.Assembly.GetType($"{engine.Namespace}.FollowerState`1")?.BaseType);
    }

    /// <inheritdoc cref="Require()"/>
    /// <param name="engine">The class of the engine.</param>
    /// <param name="follower">The base class of the engine's state while it follows; null if there is none.</param>
    public static void Require(Type engine, Type? follower)
    {
        (Type? Owner, string Name, Type Type)[] used =
        [
            (engine, "electionTimeoutProvider", typeof(ElectionTimeout)),
            (engine, "electionTimeout", typeof(int)),
            (engine, "lastUpdated", typeof(Timestamp)),
            (engine, "state", typeof(object)),
            (follower, "refreshEvent", typeof(AsyncAutoResetEvent)),
            (follower, "suppressionEvent", typeof(AsyncManualResetEvent)),
        ];
        var missing = used
            .Where(field => !field.Type.IsAssignableFrom(
                field.Owner?.GetField(field.Name, BindingFlags.Instance | BindingFlags.NonPublic)?.FieldType))
            .Select(field => field.Name).ToList();
        if (missing.Count > 0)
        {
            throw new NotSupportedException(
                $"DotNext.Net.Cluster {engine.Assembly.GetName().Version} lacks fields that Orleans.Replication.Raft needs: "
                + $"{string.Join(", ", missing)}. Remove the application's own reference to this package, so that it uses the "
                + "version that Orleans.Replication.Raft names. Do not trim that assembly.");
        }
    }
}
