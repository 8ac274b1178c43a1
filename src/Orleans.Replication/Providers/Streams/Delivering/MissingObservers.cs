using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Internals;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Replication.Providers.Streams.Reading;
using Orleans.Replication.ProviderSupport;
using Orleans.Runtime;
using Orleans.Streams.Core;

namespace Orleans.Replication.Providers.Streams.Delivering;

/// <summary>
/// The subscriber's side of <see cref="IdleSubscriptions"/>. Orleans drops a batch for which a grain has no observer, and reports
/// success. This class refuses that batch. Thread-safe.
/// </summary>
internal sealed class MissingObservers(
    InternalParts parts, StreamInternals internals, LocalActivations activations, KnownVersion version, IServiceProvider services)
{
    /// <summary>The key in <see cref="Exception.Data"/>. Its value tells whether the grain observes the stream in another way.</summary>
    private const string Key = "Orleans.Replication.MissingObserver";

    private readonly bool _hasParts = parts.Has([.. StreamParts.ForReplicatedSubscribers, .. LocalActivations.Parts]);

    /// <summary>Returns whether the refusing grain has another subscription of the stream; null for any other error.</summary>
    public static bool? RefusalIn(Exception? error) => error is null ? null : error.Data[Key] as bool? ?? RefusalIn(error.InnerException);

    /// <summary>Runs a delivery, in a turn of the subscriber.</summary>
    /// <remarks>An agent from before <see cref="IdleSubscriptions.Since"/> would repeat a refused batch until its queue is full.</remarks>
    public Task DeliverAsync(IIncomingGrainCallContext call, StreamCall request) =>
        _hasParts && call.TargetContext.GrainInstance is IGrain && !internals.HasObserver(call.Request, request.Subscription)
        && services.GetKeyedService<EventLogs>(request.Stream.ProviderName) is not null && version.HasReached(IdleSubscriptions.Since)
            ? RefuseAsync(call, request)
            : call.Invoke();

    /// <summary>Returns the subscriptions that an activation on this silo observes. Activates no grain.</summary>
    public async Task<Guid[]> FindObservedAsync((GrainId Grain, Guid Subscription)[] asked)
    {
        var answers = await Task.WhenAll(asked.Select(one => IsObservedAsync(one.Grain, one.Subscription))).ConfigureAwait(false);
        return [.. asked.Where((_, index) => answers[index]).Select(one => one.Subscription)];
    }

    private Task<bool> IsObservedAsync(GrainId grain, Guid subscription)
    {
        if (!_hasParts || activations.Find(grain) is not { GrainInstance: IGrain } activation)
            return Task.FromResult(false);
        var asking = new Task<bool>(
            () => internals.HasObserver(activation, GuidId.GetGuidId(subscription)), TaskCreationOptions.RunContinuationsAsynchronously);
        activation.Scheduler.QueueTask(asking);
        return asking;
    }

    private async Task RefuseAsync(IIncomingGrainCallContext call, StreamCall request)
    {
        var subscription = request.Subscription;
        var stream = request.Stream;
        if (call.TargetContext.GrainInstance is IStreamSubscriptionObserver)
        {
            // Orleans first lets such a grain resume.
            await call.Invoke().ConfigureAwait(true);
            if (internals.HasObserver(call.Request, subscription))
                return;
        }

        throw new InvalidOperationException($"Grain {call.TargetId} has not resumed its subscription of stream {stream}.")
        {
            Data = { [Key] = internals.ObservesStream(call.Request, stream) },
        };
    }
}
