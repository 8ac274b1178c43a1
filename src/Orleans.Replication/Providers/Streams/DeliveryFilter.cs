using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Orleans.Runtime;
using Orleans.Serialization.Invocation;
using Orleans.Streams;

namespace Orleans.Replication.Providers.Streams;

/// <summary>
/// Passes the calls and failures of our pulling agents to their <see cref="StreamQueue"/>. The agents of other stream
/// providers are unchanged.
/// </summary>
/// <remarks>Orleans' interfaces for these calls are internal, so the names of their methods identify them.</remarks>
internal sealed class DeliveryFilter(IServiceProvider services) : IOutgoingGrainCallFilter, IStreamFailureHandler
{
    private static readonly TimeSpan RetryDelay = TimeSpan.FromSeconds(1);

    /// <inheritdoc/>
    public bool ShouldFaultSubsriptionOnError => false;

    private SubscriptionFilter Subscriptions => field ??= services.GetRequiredService<SubscriptionFilter>();

    /// <summary>Adds the filter before those of the application, which may leave the agent's turn.</summary>
    public static void AddTo(IServiceCollection services)
    {
        services.TryAddSingleton<Outages>();
        if (!services.Any(service => !service.IsKeyedService && service.ImplementationType == typeof(DeliveryFilter)))
            services.Insert(0, ServiceDescriptor.Singleton<IOutgoingGrainCallFilter, DeliveryFilter>());
    }

    /// <inheritdoc/>
    public Task Invoke(IOutgoingGrainCallContext context) => (context.MethodName, QueueOf(context.SourceContext)) switch
    {
        ("DeliverBatch", { } queue) => queue.DeliverAsync(
            context, (GuidId)context.Request.GetArgument(0)!, (IBatchContainer)context.Request.GetArgument(2)!),
        ("GetSequenceToken", { } queue) => queue.Handshakes.RunAsync(context),
        ("UnregisterProducer", { } queue) => queue.Departures.RunAsync(context),
        ("ErrorInStream", { Deliveries.Stopping: { IsCancellationRequested: true } stopped }) => Task.FromCanceled(stopped),
        ("AddSubscriber" or "RemoveSubscriber", _) when FindAgent(context) is { } silo => NotifyAsync(context, silo),
        _ => Subscriptions.Invoke(context),
    };

    /// <inheritdoc/>
    public Task OnDeliveryFailure(
        GuidId subscriptionId, string streamProviderName, StreamId streamIdentity, StreamSequenceToken? sequenceToken)
    {
        if (sequenceToken is not null && QueueOf(services.GetRequiredService<IGrainContextAccessor>().GrainContext) is { } queue)
            queue.Deliveries.OnSkipped(subscriptionId, streamIdentity, sequenceToken);
        return Task.CompletedTask;
    }

    /// <inheritdoc/>
    public Task OnSubscriptionFailure(
        GuidId subscriptionId, string streamProviderName, StreamId streamIdentity, StreamSequenceToken? sequenceToken) =>
        Task.CompletedTask;

    public static StreamQueue? QueueOf(IGrainContext? source) => source is SystemTarget ? source.GetComponent<StreamQueue>() : null;

    /// <summary>Returns the silo of the called agent, if it is one of ours.</summary>
    private SiloAddress? FindAgent(IOutgoingGrainCallContext call) =>
        call.InterfaceName == SubscriptionFilter.Agent
        && call.Request.GetArgument(1) is QualifiedStreamId stream
        && services.GetKeyedService<EventLogs>(stream.ProviderName) is not null
        && SystemTargetGrainId.TryParse(call.TargetId, out var agent)
            ? agent.GetSiloAddress()
            : null;

    /// <summary>
    /// Tells an agent about a subscription, for as long as its silo lives. Orleans tries once. After a broken connection it
    /// even reports success, and never tells this agent about a subscriber of the stream again.
    /// </summary>
    private async Task NotifyAsync(IOutgoingGrainCallContext context, SiloAddress silo)
    {
        var silos = services.GetRequiredService<ISiloStatusOracle>();
        var (call, isCarrier) = (new RepeatableCall(context), MissedSubscriptions.IsCarrier(context.Request));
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
                await Task.Delay(RetryDelay, services.GetRequiredService<TimeProvider>()).ConfigureAwait(true);
            }
        }
    }
}
