using System.Runtime.CompilerServices;
using Orleans.Configuration;
using Orleans.Providers.Streams.Common;
using Orleans.Replication.Raft.Time;
using Orleans.Runtime;
using Orleans.Streams;

namespace Orleans.Replication.Providers.Streams;

/// <summary>
/// Runs the calls with which one pulling agent delivers batches. Orleans skips a batch whose calls have failed for
/// <see cref="StreamPullingAgentOptions.MaxEventDeliveryTime"/>. So a call does not return while the subscriber is away, or a
/// group is unavailable. Used only by the agent, one turn at a time.
/// </summary>
internal sealed class Deliveries(
    SubscriberClasses classes, MissedClasses missed, DeliveryStatus status, Outages outages, TimeSpan maxTime, TimeProvider time)
{
    private static readonly Backoff Pauses = new(TimeSpan.FromMilliseconds(250), TimeSpan.FromSeconds(4));

    /// <summary>The last failed call of each subscription. Orleans does not tell when it forgets a subscription.</summary>
    private readonly ConditionalWeakTable<GuidId, Failure> _failures = [];

    /// <summary>Cancelled when the agent stops. It waits for its calls, and the next agent repeats them.</summary>
    public CancellationToken Stopping { get; set; }

    /// <param name="reader">Null for the changes of a state.</param>
    /// <param name="mayRewind">True if the unread part of the log may have the start of the subscription.</param>
    public async Task RunAsync(
        IOutgoingGrainCallContext call, GuidId subscription, IBatchContainer batch, EventReader? reader, bool mayRewind)
    {
        // Orleans starts some deliveries without the flow of the execution context. A wait then drops the request context.
        var losesContext = ExecutionContext.IsFlowSuppressed();
        long? excusedAt = null;
        if (mayRewind && reader is not null)
        {
            var began = time.GetTimestamp();
            await reader.WaitForEndAsync(Stopping).ConfigureAwait(true);
            excusedAt = time.GetElapsedTime(began) > Pauses.First ? time.GetTimestamp() : null;
        }

        var (type, repeatable) = (call.TargetId.Type, new RepeatableCall(call));
        var first = (batch is IBatchContainerBatch several ? several.BatchContainers[0] : batch) as EventBatch;
        var interrupted = first is null ? null : reader?.BeginDelivery(subscription.Guid, first);

        // In Orleans, an explicit subscription starts with the event of its token, and an implicit one after it.
        if (first is { StartsAtToken: true } && SubscriptionFilter.IsImplicit(subscription))
            first.StartAfterToken();
        while (reader?.IsUnsaved(subscription.Guid) == true)
        {
            await Task.Delay(Pauses.First, time, Stopping).ConfigureAwait(true);
            excusedAt = time.GetTimestamp();
        }

        var wasLong = false;
        for (var pause = Pauses.First; ; pause = Pauses.After(pause))
        {
            if (IsAway(type))
            {
                if (!await WaitForClassAsync(type).ConfigureAwait(true))
                {
                    call.Result = null;
                    return;
                }

                excusedAt = time.GetTimestamp();
            }

            if (losesContext)
                batch.ImportRequestContext();
            var (silos, calledAt) = (classes.Current.Version, time.GetTimestamp());
            try
            {
                if (interrupted is null || !await TryRewindAsync(call, repeatable, interrupted).ConfigureAwait(true))
                    await repeatable.InvokeAsync().ConfigureAwait(true);
                if (interrupted is not null)
                    reader!.TakeUp(subscription.Guid, interrupted);
                return;
            }
            catch (Exception error) when (error is not ClientNotAvailableException)
            {
                if (await outages.ExplainAsync(error).ConfigureAwait(true) || silos != classes.Current.Version)
                {
                    (excusedAt, wasLong) = (time.GetTimestamp(), false);
                }
                else if (!wasLong && time.GetElapsedTime(calledAt) > maxTime / 2)
                {
                    // An outage, or a pause of this silo, may have begun and ended within the call. So it is never the last one.
                    wasLong = true;
                }
                else if (excusedAt is not { } since || time.GetElapsedTime(since) > maxTime + pause)
                {
                    _failures.AddOrUpdate(subscription, new(call.TargetId, TokensOf(batch), error));
                    throw;
                }
            }

            await Task.Delay(pause, time, Stopping).ConfigureAwait(true);
        }
    }

    /// <summary>Reports the events that Orleans has given up.</summary>
    public void OnSkipped(GuidId subscription, StreamId stream, StreamSequenceToken token)
    {
        if (Stopping.IsCancellationRequested)
            return;
        if (!_failures.TryGetValue(subscription, out var failure) || failure.Tokens[0].SequenceNumber != token.SequenceNumber)
            failure = new(default, [token], new OrleansException("The agent could not send the event. Its log has the cause."));
        failure.Tokens.ForEach(skipped => status.Skipped(stream, skipped, failure.Subscriber, failure.Error));
    }

    /// <summary>
    /// Sends an empty batch without a handshake, until the subscriber refuses it. One without a token accepts it once. So its refusal
    /// names this batch or its own token, and the agent continues there.
    /// </summary>
    /// <returns>False if the subscriber has no observer.</returns>
    private static async Task<bool> TryRewindAsync(IOutgoingGrainCallContext call, RepeatableCall repeatable, EventBatch empty)
    {
        const int MaxAttempts = 5;
        for (var attempt = 0; attempt < MaxAttempts; attempt++)
        {
            await repeatable.InvokeAsync(request =>
            {
                request.SetArgument(2, empty);
                request.SetArgument(3, null!);
            }).ConfigureAwait(true);
            if (call.Result is not null)
                return true;
        }

        return false;
    }

    private static List<StreamSequenceToken> TokensOf(IBatchContainer batch) => batch is IBatchContainerBatch several
        ? [.. several.BatchContainers.SelectMany(TokensOf)]
        : [new EventSequenceTokenV2(batch.SequenceToken.SequenceNumber)];

    /// <remarks>A missed class gets nothing from this agent. It would tell the next one that it has the earlier events too.</remarks>
    private bool IsAway(GrainType type) => classes.Current.IsAbsent(type) || missed.Contains(type);

    /// <returns>False if an operator has released the class.</returns>
    private async Task<bool> WaitForClassAsync(GrainType type)
    {
        using var waiting = status.Await(ClassView.ClassOf(type));
        while (IsAway(type))
        {
            if (classes.Current.Released.Contains(ClassView.ClassOf(type)))
                return false;
            await Task.Delay(Pauses.Longest / 2, time, Stopping).ConfigureAwait(true);
        }

        return true;
    }

    private sealed record Failure(GrainId Subscriber, List<StreamSequenceToken> Tokens, Exception Error);
}
