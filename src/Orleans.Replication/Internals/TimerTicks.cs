using Orleans.Runtime;
using Orleans.Serialization.Invocation;

namespace Orleans.Replication.Internals;

/// <summary>Orleans passes each tick of a grain timer through the call filters, as a call to an internal interface.</summary>
internal static class TimerTicks
{
    private const string Name = "IGrainTimerInvoker";

    private static readonly Part<Type> Invoker = new(Name, () =>
        typeof(Silo).Assembly.GetType($"Orleans.Runtime.{Name}") is { IsInterface: true } invoker
            && typeof(Silo).Assembly.GetType("Orleans.Runtime.GrainTimer+TimerTickInvoker") is { } tick
            && tick.IsAssignableTo(invoker) && tick.IsAssignableTo(typeof(IInvokable)) ? invoker : null);

    /// <exception cref="NotSupportedException">A filter might not get the ticks, or not recognize them.</exception>
    public static void Require(InternalParts parts, string feature) => parts.Require(feature, Invoker);

    public static bool IsTick(IGrainCallContext call) => call.InterfaceName.EndsWith(Name, StringComparison.Ordinal);
}
