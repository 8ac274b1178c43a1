using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Internals;
using Orleans.Replication.Model;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Runtime;
using Orleans.Serialization.Invocation;
using Orleans.Streams;

namespace Orleans.Replication.Providers.Streams.Delivering;

/// <summary>
/// Passes the calls of our pulling agents to their <see cref="StreamQueue"/>. The agents of other stream providers are
/// unchanged.
/// </summary>
/// <param name="services">Orleans creates the filter before most services can be created.</param>
internal sealed class DeliveryFilter(StreamInternals internals, IServiceProvider services) : IOutgoingGrainCallFilter
{
    private static readonly TimeSpan RetryDelay = TimeSpan.FromSeconds(1);

    private SubscriptionFilter Subscriptions => field ??= services.GetRequiredService<SubscriptionFilter>();

    /// <inheritdoc/>
    public Task Invoke(IOutgoingGrainCallContext context)
    {
        var call = internals.Recognize(context.Request);
        return (call.Method, StreamQueue.Of(context.SourceContext)) switch
        {
            (StreamMethod.Deliver, { } queue) => queue.DeliverAsync(context, call),
            (StreamMethod.AskStart, { } queue) => queue.Handshakes.RunAsync(context, call.Subscription),
            (StreamMethod.Leave, { } queue) => queue.Departures.RunAsync(context),
            (StreamMethod.ReportError, { Deliveries.Stopping: { IsCancellationRequested: true } stopped }) =>
                Task.FromCanceled(stopped),
            (StreamMethod.AddSubscriber or StreamMethod.RemoveSubscriber, _) when FindAgent(context, call.Stream) is { } silo =>
                NotifyAsync(context, silo, MissedSubscriptions.IsCarrier(call)),
            _ => call.IsToRegistry ? Subscriptions.CallRegistryAsync(context, call) : context.Invoke(),
        };
    }

    /// <summary>Returns the silo of the called agent, if it is one of ours.</summary>
    private SiloAddress? FindAgent(IOutgoingGrainCallContext call, QualifiedStreamId stream) =>
        services.GetKeyedService<EventLogs>(stream.ProviderName) is not null
            && SystemTargetGrainId.TryParse(call.TargetId, out var agent)
            ? agent.GetSiloAddress()
            : null;

    /// <summary>
    /// Tells an agent about a subscription, for as long as its silo lives. Orleans tries once. After a broken connection it
    /// even reports success, and never tells this agent about a subscriber of the stream again.
    /// </summary>
    private async Task NotifyAsync(IOutgoingGrainCallContext context, SiloAddress silo, bool isCarrier)
    {
        var silos = services.GetRequiredService<ISiloStatusOracle>();
        var call = new RepeatableCall(context);
        while (true)
        {
            // A failure would make the registry write, and listing must work on a full disk.
            if (isCarrier && (silos.GetApproximateSiloStatus(silo) != SiloStatus.Active
                || !services.GetRequiredService<StreamSilos>().CanAnswer(silo)))
            {
                context.Response = Response.Completed;
                return;
            }

            try
            {
                await call.InvokeAsync().ConfigureAwait(true);
                return;
            }
            catch (Exception error) when (error is TimeoutException or OrleansMessageRejectionException
                && (isCarrier || silos.GetApproximateSiloStatus(silo) == SiloStatus.Active)
                && silos.CurrentStatus != SiloStatus.Dead)
            {
                await Task.Delay(RetryDelay, SiloTime.Of(services)).ConfigureAwait(true);
            }
        }
    }
}

/// <summary>Passes the events that one of our agents has given up to its <see cref="StreamQueue"/>.</summary>
internal sealed class DeliveryFailures(IServiceProvider services) : IStreamFailureHandler
{
    /// <inheritdoc/>
    public bool ShouldFaultSubsriptionOnError => false;

    /// <inheritdoc/>
    public Task OnDeliveryFailure(
        GuidId subscriptionId, string streamProviderName, StreamId streamIdentity, StreamSequenceToken? sequenceToken)
    {
        if (sequenceToken is not null
            && StreamQueue.Of(services.GetRequiredService<IGrainContextAccessor>().GrainContext) is { } queue)
            queue.Deliveries.OnSkipped(subscriptionId, streamIdentity, sequenceToken);
        return Task.CompletedTask;
    }

    /// <inheritdoc/>
    public Task OnSubscriptionFailure(
        GuidId subscriptionId, string streamProviderName, StreamId streamIdentity, StreamSequenceToken? sequenceToken) =>
        Task.CompletedTask;
}
