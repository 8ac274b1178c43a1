using System.Reflection;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Runtime;
using Orleans.Streams.Core;

namespace Orleans.Replication.Providers.Streams;

/// <summary>Takes our call filters out of a silo without streams, before its first call. Any filter slows all calls.</summary>
/// <remarks>
/// A stream provider can be added after the replication, so the filters are always registered. Orleans keeps them in private
/// fields. If these are not found, the filters stay, which costs only time.
/// </remarks>
internal sealed class UnusedFilters(IServiceProvider services) : ILifecycleParticipant<ISiloLifecycle>
{
    public void Participate(ISiloLifecycle lifecycle) => lifecycle.Subscribe<UnusedFilters>(ServiceLifecycleStage.First, _ =>
    {
        if (!services.GetRequiredService<IServiceProviderIsService>().IsService(typeof(IStreamSubscriptionManagerAdmin)))
        {
            var references = services.GetService<IGrainReferenceRuntime>();
            RemoveFrom(references);
            RemoveFrom(references?.GetType().GetProperty("RuntimeClient")?.GetValue(references));
        }

        return Task.CompletedTask;
    });

    private static void RemoveFrom(object? owner)
    {
        foreach (var field in owner?.GetType().GetFields(BindingFlags.Instance | BindingFlags.NonPublic) ?? [])
        {
            if (field.GetValue(owner) is IOutgoingGrainCallFilter[] outgoing)
                field.SetValue(owner, Array.FindAll(outgoing, filter => filter is not DeliveryFilter));
            else if (field.GetValue(owner) is List<IIncomingGrainCallFilter> incoming)
                field.SetValue(owner, incoming.FindAll(filter => filter is not SubscriptionFilter));
        }
    }
}
