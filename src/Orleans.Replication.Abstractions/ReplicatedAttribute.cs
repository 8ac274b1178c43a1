using Orleans.CodeGeneration;
using Orleans.Metadata;
using Orleans.Placement;
using Orleans.Replication.Placement;
using Orleans.Runtime;
using Orleans.Serialization.Invocation;

namespace Orleans.Replication;

/// <summary>
/// Makes a grain class replicated. Every silo can have one activation of each grain, and the activation on the caller's own silo serves the call. The activations share their
/// <see cref="IReplicatedState{TState}"/>. Ordinary fields belong to one activation.
/// </summary>
/// <remarks>
/// The class becomes reentrant: while a call awaits the commit of its write, the activation runs other calls, so that reads do not wait for writes. Between two awaits, no other call runs.
/// Make decisions that depend on the state inside an <see cref="OperationAttribute">operation</see>: no other change can
/// happen there between reading and writing.
/// <para>Orleans collects idle activations as usual. The state is not lost, because it is in the group. Timers and reminders fire on the silo of the activation.</para>
/// </remarks>
/// <param name="group">
/// The name of the replication group or shard set for the states of this class. The silos with a replica of this group, or of the grain's shard, serve the grain.
/// </param>
[AttributeUsage(AttributeTargets.Class)]
public sealed class ReplicatedAttribute(string group = "default") : PlacementAttribute(new ReplicatedPlacement())
{
    /// <summary>The name of the replication group or shard set for the states of this class.</summary>
    public string Group { get; } = group;

    /// <summary>
    /// Declares that the class uses <c>IPersistentState&lt;T&gt;</c> or <c>Grain&lt;T&gt;</c> on purpose. Each activation has its
    /// own copy of such a state, so that is right only if each call reads it again, or if nothing changes it. Otherwise a silo
    /// with such a class does not start. Default: false.
    /// </summary>
    public bool AllowGrainStorage { get; init; }

    /// <inheritdoc/>
    public override void Populate(IServiceProvider services, Type grainClass, GrainType grainType, Dictionary<string, string> properties)
    {
        ArgumentNullException.ThrowIfNull(properties);
        base.Populate(services, grainClass, grainType, properties);
        properties[ReplicatedPlacement.GroupProperty] = Group;
        properties[WellKnownGrainTypeProperties.GrainDirectory] = ReplicatedPlacement.DirectoryName;
        properties[WellKnownGrainTypeProperties.Reentrant] = "true";
        properties[WellKnownGrainTypeProperties.Unordered] = "true";

        // Without this property, Orleans' rebalancer and repartitioner would move the activations.
        properties[WellKnownGrainTypeProperties.Immovable] = ((byte)ImmovableKind.Any).ToString(System.Globalization.CultureInfo.InvariantCulture);
    }
}

/// <summary>
/// Spreads the calls of external clients to this method over the replicas. The client sends successive calls to different gateways, and the silo of each gateway answers. Without this
/// attribute, a client sends all calls for one grain to the same gateway while that gateway is available. Calls inside the cluster do not change: the caller's own silo answers them.
/// </summary>
/// <remarks>
/// Use it for reads. Successive calls reach different replicas. A <see cref="ReadConsistency.Linearizable"/> read still includes every acknowledged write. A
/// <see cref="ReadConsistency.Stale"/> read may return an older state than the client's previous call, and may miss the client's own write.
/// <para>Sets Orleans' <see cref="InvokeMethodOptions.Unordered"/>, for which Orleans 10 has no working attribute: the grain property with this name and the obsolete
/// <c>[Unordered]</c> have no effect.</para>
/// </remarks>
[InvokableCustomInitializer(nameof(IRequest.AddInvokeMethodOptions), InvokeMethodOptions.Unordered)]
[AttributeUsage(AttributeTargets.Method)]
public sealed class AnyReplicaAttribute : Attribute;
