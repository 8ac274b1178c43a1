using System.Collections;
using System.Reflection;
using System.Runtime.CompilerServices;
using Orleans.Runtime;

namespace Orleans.Replication.Internals;

/// <summary>
/// Hands the waiting calls of an ending activation to the next one on this silo. Orleans forwards a call only twice, so it would
/// fail after it has waited for three activations.
/// </summary>
/// <remarks>
/// A scoped service. Orleans disposes the services of an activation last, just before it forwards the calls. So this also
/// finds the calls that have arrived during the deactivation.
/// </remarks>
internal sealed class WaitingCalls(InternalParts parts, ISiloStatusOracle silo) : IDisposable
{
    private const BindingFlags Own = BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic;

    private static readonly Part<FieldInfo> Guard = new("ActivationData._lock", () =>
        Activation?.GetField("_lock", Own) is { } found && found.FieldType == typeof(Lock) ? found : null);

    private static readonly Part<FieldInfo> Queue = new("ActivationData._waitingRequests", () =>
        Activation?.GetField("_waitingRequests", Own) is
        {
            FieldType: { Name: "List`1", GenericTypeArguments: [{ Name: "ValueTuple`2", GenericTypeArguments: [var first, _] }] },
        } found && first == Message ? found : null);

    private static readonly Part<PropertyInfo> Destination = new("ActivationData.ForwardingAddress", () =>
        Activation?.GetProperty("ForwardingAddress", typeof(SiloAddress)) is { CanWrite: true } found ? found : null);

    private static readonly Part<PropertyInfo> Forwards = new("Message.ForwardCount", () =>
        Message?.GetProperty("ForwardCount", typeof(int)) is { CanWrite: true } found ? found : null);

    private IGrainContext? _ending;

    private static Type? Activation => typeof(Silo).Assembly.GetType("Orleans.Runtime.ActivationData");

    private static Type? Message => typeof(IClusterClient).Assembly.GetType("Orleans.Runtime.Message");

    /// <summary>Call it only for an activation that has run a call. Otherwise the same calls could circle until they expire.</summary>
    public void HandOver(IGrainContext ending)
    {
        if (parts.Prefer("A call that waits behind three failed writes of its grain fails too.", Guard, Queue, Destination, Forwards)
            && Activation!.IsInstanceOfType(ending))
            _ending = ending;
    }

    public void Dispose()
    {
        if (_ending is not { } ending)
            return;
        lock ((Lock)parts.Find(Guard)!.GetValue(ending)!)
        {
            foreach (ITuple waiting in (IEnumerable)parts.Find(Queue)!.GetValue(ending)!)
                parts.Find(Forwards)!.SetValue(waiting[0], 0);

            // A new placement would let the calls chase the activations from silo to silo, which counts as forwarding too.
            if (!silo.CurrentStatus.IsTerminating() && parts.Find(Destination)!.GetValue(ending) is null)
                parts.Find(Destination)!.SetValue(ending, ending.Address.SiloAddress);
        }
    }
}
