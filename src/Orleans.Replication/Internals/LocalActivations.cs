using System.Reflection;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Runtime;

namespace Orleans.Replication.Internals;

internal enum ActivationPhase
{
    Idle,

    /// <summary>It is being activated, or a call is running.</summary>
    Busy,

    /// <summary>Its deactivation has begun. It accepts no more calls, but one is still running.</summary>
    LastCall,

    /// <summary>Its deactivation runs or is over, and no call is running.</summary>
    Leaving,

    /// <summary>Orleans does not show the single activations of a stateless worker.</summary>
    Workers,
}

/// <summary>Finds the activations of this silo without calling them. Use it only if <see cref="Parts"/> exist.</summary>
internal sealed class LocalActivations(InternalParts parts, IServiceProvider services)
{
    private static readonly Part<MethodInfo> Lookup = new("ActivationDirectory.FindTarget", () =>
        TypeOf("ActivationDirectory")?.GetMethod("FindTarget", [typeof(GrainId)]) is { IsStatic: false } method
        && method.ReturnType == typeof(IGrainContext)
            ? method
            : null);

    private static readonly Part<PropertyInfo> State = new("ActivationData.State", () =>
        TypeOf("ActivationData")?.GetProperty("State") is { PropertyType.IsEnum: true } state
        && Enum.GetNames(state.PropertyType) is ["Creating", "Activating", "Valid", "Deactivating", "Invalid"]
            ? state
            : null);

    private static readonly Part<PropertyInfo> IsExecuting = new("ActivationData.IsCurrentlyExecuting", () =>
        TypeOf("ActivationData")?.GetProperty("IsCurrentlyExecuting", typeof(bool)));

    public static Part[] Parts => [Lookup, State, IsExecuting];

    private Func<GrainId, IGrainContext?> FindTarget => field ??= parts.Find(Lookup)!
        .CreateDelegate<Func<GrainId, IGrainContext?>>(services.GetRequiredService(parts.Find(Lookup)!.DeclaringType!));

    /// <summary>All activations and system targets; null if this version of Orleans does not show them.</summary>
    public IEnumerable<IGrainContext>? All => parts.Find(Lookup)?.DeclaringType is { } directory
        ? (services.GetService(directory) as IEnumerable<KeyValuePair<GrainId, IGrainContext>>)?.Select(one => one.Value)
        : null;

    /// <summary>Also finds an activation that is starting or ending.</summary>
    public IGrainContext? Find(GrainId grain) => FindTarget(grain);

    /// <summary>True until <c>OnActivateAsync</c> has returned. Always false for a stateless worker.</summary>
    public bool IsStarting(IGrainContext activation) =>
        ReferenceEquals(Find(activation.GrainId), activation) && PhaseOf(activation) == ActivationPhase.Busy
        && $"{parts.Find(State)!.GetValue(activation)}" == "Activating";

    public ActivationPhase PhaseOf(IGrainContext activation)
    {
        if (!parts.Find(State)!.DeclaringType!.IsInstanceOfType(activation))
            return ActivationPhase.Workers;
        return ($"{parts.Find(State)!.GetValue(activation)}", (bool)parts.Find(IsExecuting)!.GetValue(activation)!) switch
        {
            ("Deactivating" or "Invalid", true) => ActivationPhase.LastCall,
            ("Deactivating" or "Invalid", false) => ActivationPhase.Leaving,
            ("Valid", false) => ActivationPhase.Idle,
            _ => ActivationPhase.Busy,
        };
    }

    private static Type? TypeOf(string name) => typeof(Silo).Assembly.GetType($"Orleans.Runtime.{name}");
}
