using System.Runtime.CompilerServices;
using Orleans.Configuration;
using Orleans.Providers.Streams.Common;
using Orleans.Replication.Internals;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Replication.Providers.Streams.Reading;
using Orleans.Replication.Raft.Time;
using Orleans.Runtime;
using Orleans.Runtime.Providers;
using Orleans.Serialization.Invocation;
using Orleans.Streams;

namespace Orleans.Replication.Providers.Streams.Delivering;

/// <summary>
/// Runs the calls with which one pulling agent delivers batches. A call is repeated until it succeeds, or an operator skips its
/// batch. If the application has set <see cref="StreamPullingAgentOptions.MaxEventDeliveryTime"/>, Orleans skips a batch whose
/// calls have failed for that time. So even then, a call does not return while the subscriber is away, or a group is
/// unavailable. Used only by the agent, one turn at a time.
/// </summary>
/// <param name="maxTime"><see cref="TimeSpan.MaxValue"/> without a limit.</param>
internal sealed class Deliveries(
    StreamInternals internals, SubscriberClasses classes, MissedClasses missed, DeliveryStatus status, Outages outages,
    TimeSpan maxTime, TimeProvider time)
{
    private const ConfigureAwaitOptions Quietly = ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext;

    private static readonly Backoff Pauses = new(TimeSpan.FromMilliseconds(250), TimeSpan.FromSeconds(4));

    /// <summary>The pause for a subscriber that has failed long enough for an alarm.</summary>
    private static readonly TimeSpan LongPause = TimeSpan.FromSeconds(15);

    /// <summary>
    /// The positions that an operator has given up for each subscription. A subscriber that resumes with a stored token gets a
    /// skipped batch again, and must not need the operator again.
    /// </summary>
    private readonly ConditionalWeakTable<GuidId, Positions> _skippable = [];

    /// <summary>The last failed call of each subscription. Orleans does not tell when it forgets a subscription.</summary>
    private readonly ConditionalWeakTable<GuidId, Failure> _failures = [];

    /// <summary>The classes of events for which each subscription has waited in vain.</summary>
    private readonly ConditionalWeakTable<GuidId, HashSet<string>> _givenUp = [];

    /// <summary>Cancelled when the agent stops. It waits for its calls, and the next agent repeats them.</summary>
    public CancellationToken Stopping { get; set; }

    /// <inheritdoc cref="RaftStreamOptions.ImplicitSubscribersStartAtToken"/>
    public bool StartsAtToken { get; init; }

    /// <summary>The pauses that the application has chosen for a failing subscriber; usually null.</summary>
    public IMessageDeliveryBackoffProvider? OwnPauses { get; init; }

    /// <summary>Returns the position after the last event that is stored in the log of a batch.</summary>
    public required Func<IAddressedBatch, long> FindEnd { get; init; }

    public required ISubscriptions Subscriptions { get; init; }

    /// <summary>True if the agent repeats a failed call itself. Within a short limit, Orleans does that.</summary>
    private bool IsPatient => maxTime > FailingDeliveries.AlarmTime;

    /// <param name="reader">Null for the changes of a state.</param>
    /// <param name="mayRewind">True if the unread part of the log may have the start of the subscription.</param>
    public async Task RunAsync(
        IOutgoingGrainCallContext call, StreamCall request, Progress progress, EventReader? reader, bool mayRewind)
    {
        // Orleans starts some deliveries without the flow of the execution context. A wait then drops the request context.
        var delivery = new Delivery(call, request) { LosesContext = ExecutionContext.IsFlowSuppressed() };
        if (mayRewind && reader is not null)
        {
            var began = time.GetTimestamp();
            await reader.WaitForEndAsync(Stopping).ConfigureAwait(true);
            delivery.ExcusedAt = time.GetElapsedTime(began) > Pauses.First ? time.GetTimestamp() : null;
        }

        var (id, type) = (delivery.Subscription.Guid, ClassView.ClassOf(call.TargetId.Type));
        if (DropRepeats(delivery.Batch, batch => progress.IsRepeat(id, type, batch)) is not { } first)
        {
            call.Result = null;
            return;
        }

        var subscription = new Subscription(id, first.StreamId, internals.IsImplicit(delivery.Subscription));
        first.Recipient!.Subscription = id;
        if (first is EventBatch events)
        {
            if (progress.BeginDelivery(subscription, type, events) is { } left)
                delivery.Rewind = reader!.Empty(events.StreamId, left - 1);

            // In Orleans, an explicit subscription starts with the event of its token, and an implicit one after it.
            if (events.StartsAtToken && subscription.IsImplicit && !StartsAtToken)
                events.StartAfterToken();
        }

        await WaitUntilSavedAsync(delivery, progress).ConfigureAwait(true);
        try
        {
            if (await SendAsync(delivery, first.Recipient).ConfigureAwait(true) && delivery.Rewind is { } empty)
                progress.Rewinds!.Move(subscription, empty.Position + 1);
            if (progress.Idle?.PositionOf(id) is not null)
            {
                await WaitUntilSavedAsync(delivery, progress).ConfigureAwait(true);
                progress.Idle.End(id);
            }
        }
        catch (Exception error) when (MissingObservers.RefusalIn(error) is { } hasOther)
        {
            // A grain that subscribes anew in each activation has got the events through its new subscription. Or the grain has
            // just unsubscribed.
            if (progress.Idle?.PositionOf(id) is not null
                || (!hasOther && await Subscriptions.ExistsAsync(subscription).WaitAsync(Stopping).ConfigureAwait(true)))
                await LeaveAsync(delivery, subscription, progress, error).ConfigureAwait(true);
            progress.Rewinds?.End(id);
            call.Response = Response.FromResult<object?>(null);
        }
        finally
        {
            TakeOrder(delivery);
            delivery.Failing?.Dispose();
            first.Recipient!.Awaited = null;
        }
    }

    /// <summary>Reports the events that Orleans has given up.</summary>
    public void OnSkipped(GuidId subscription, StreamId stream, StreamSequenceToken token)
    {
        if (Stopping.IsCancellationRequested)
            return;
        if (!_failures.TryGetValue(subscription, out var failure) || failure.Token.SequenceNumber != token.SequenceNumber)
            failure = new(
                default, token, [token], new OrleansException("The agent could not send the event. Its log has the cause."));
        failure.Tokens.ForEach(skipped => status.Skipped(stream, skipped, failure.Subscriber, failure.Error));
    }

    /// <returns>The first batch that remains; null if all were repeats.</returns>
    private static IAddressedBatch? DropRepeats(IBatchContainer batch, Func<IAddressedBatch, bool> isRepeat)
    {
        if (batch is not IBatchContainerBatch { BatchContainers: var several })
            return isRepeat((IAddressedBatch)batch) ? null : (IAddressedBatch)batch;
        var first = several.FindIndex(one => !isRepeat((IAddressedBatch)one));
        if (first < 0)
            return null;
        several.RemoveRange(0, first);
        return (IAddressedBatch)several[0];
    }

    /// <summary>Waits until the next agent would know the rewind of the subscription, if it has one.</summary>
    private async Task WaitUntilSavedAsync(Delivery delivery, Progress progress)
    {
        while (progress.Rewinds?.IsUnsaved(delivery.Subscription.Guid) == true)
        {
            await Task.Delay(Pauses.First, time, Stopping).ConfigureAwait(true);
            delivery.ExcusedAt = time.GetTimestamp();
        }
    }

    /// <summary>Leaves the batches of a grain without an observer in their log. The change of a state has no log, and is skipped.</summary>
    private async Task LeaveAsync(Delivery delivery, Subscription subscription, Progress progress, Exception refusal)
    {
        var grain = delivery.Call.TargetId;
        if (progress is not { Idle: { } idle, Rewinds: { } rewinds })
        {
            status.Skipped(subscription.Stream, delivery.Batch.SequenceToken, grain, refusal, delivery.Batches.Count);
            return;
        }

        idle.Add(subscription, grain, delivery.Rewind?.Position + 1, [.. delivery.Events]);

        // The checkpoint waits for that save too. But it has passed the position of a rewind, which must stay stored until then.
        while (rewinds.PositionOf(subscription.Id) is not null && idle.IsUnsaved(subscription.Id))
            await Task.Delay(Pauses.First, time, Stopping).ConfigureAwait(true);
    }

    /// <summary>Calls the subscriber until it succeeds, is skipped, or has failed by its own fault for long enough.</summary>
    /// <returns>False if an operator has released its class.</returns>
    private async Task<bool> SendAsync(Delivery delivery, Recipient recipient)
    {
        var type = delivery.Call.TargetId.Type;
        var wasLong = false;
        for (var pause = Pauses.First; ; pause = Pauses.After(pause))
        {
            if (IsAway(type))
            {
                if (!await WaitForClassAsync(type, recipient).ConfigureAwait(true))
                {
                    delivery.Call.Result = null;
                    return false;
                }

                delivery.ExcusedAt = time.GetTimestamp();
            }

            var (silos, calledAt, wasBusy) = (classes.Current.Version, time.GetTimestamp(), false);
            try
            {
                await delivery.SendAsync().ConfigureAwait(true);
                return true;
            }
            catch (Exception error) when (error is not ClientNotAvailableException && MissingObservers.RefusalIn(error) is null)
            {
                if (await TryGiveUpAsync(delivery, error).ConfigureAwait(true))
                    continue;
                var isOutage = await outages.ExplainAsync(error).ConfigureAwait(true) || silos != classes.Current.Version;
                var took = time.GetElapsedTime(calledAt);
                if (!isOutage && (wasBusy = Outages.WasBusy(error)))
                {
                    // The next attempt follows as soon as the group has room. Orleans' own pause might miss that moment.
                    await Task.Delay(pause, time, Stopping).ConfigureAwait(true);
                    isOutage = await outages.StaysBusyAsync().WaitAsync(Stopping).ConfigureAwait(true);
                    delivery.ExcusedAt ??= calledAt;
                }

                if (NoteFailure(delivery, recipient, error, isOutage))
                {
                    if (delivery.FindUnknown(error) is not var (refused, unknown))
                        return await SkipAsync(delivery, error).ConfigureAwait(true);
                    await LeaveOutAsync(delivery, refused, unknown, error).ConfigureAwait(true);
                    continue;
                }

                if (IsPatient)
                    delivery.ExcusedAt ??= calledAt;
                if (isOutage)
                {
                    (delivery.ExcusedAt, wasLong) = (time.GetTimestamp(), false);
                }
                else if (delivery.FindUnknown(error) is not null)
                {
                    delivery.ExcusedAt ??= calledAt;
                }
                else if (!wasLong && took > maxTime / 2)
                {
                    // An outage, or a pause of this silo, may have begun and ended within the call. So it is never the
                    // last one.
                    wasLong = true;
                }
                else if (delivery.ExcusedAt is not { } since || time.GetElapsedTime(since) - pause > maxTime)
                {
                    var failure =
                        new Failure(delivery.Call.TargetId, delivery.Batch.SequenceToken, TokensOf(delivery.Batch), error);
                    _failures.AddOrUpdate(delivery.Subscription, failure);
                    throw;
                }
            }

            if (!wasBusy)
                await PauseAsync(delivery, pause).ConfigureAwait(true);
        }
    }

    /// <summary>Shows a failed attempt to the operators.</summary>
    /// <returns>True if an operator has given its batch up.</returns>
    private bool NoteFailure(Delivery delivery, Recipient recipient, Exception error, bool isOutage)
    {
        var failing = delivery.Failing ??= status.Failing.Add(delivery.Call.TargetId, delivery.Batches[0]);
        failing.IsOwnFault = !isOutage;
        if (TakeOrder(delivery)
            || (!isOutage && _skippable.TryGetValue(delivery.Subscription, out var range) && range.Contains(failing.Position)))
            return true;
        if (isOutage || !IsPatient)
            return false;

        // This may hold the checkpoint back for days. The next agent should not repeat all that time for the other classes.
        recipient.Awaited = ClassView.ClassOf(delivery.Call.TargetId.Type);
        delivery.OwnFailures++;
        if (delivery.LoggedAt is not { } logged || time.GetElapsedTime(logged) >= FailingDeliveries.AlarmTime)
        {
            delivery.LoggedAt = time.GetTimestamp();
            status.Repeats(failing, error);
        }

        return false;
    }

    /// <summary>Remembers the positions that an operator's order covers.</summary>
    /// <returns>False if there is no order.</returns>
    private bool TakeOrder(Delivery delivery)
    {
        if (delivery.Failing is not { Order: not SkipOrder.None and var order } failing)
            return false;
        var last = delivery.Batches[^1];
        var end = Math.Max(last.Position + 1, order == SkipOrder.All ? FindEnd(last) : 0);
        var first = _skippable.TryGetValue(delivery.Subscription, out var earlier) ? earlier.First : failing.Position;
        _skippable.AddOrUpdate(delivery.Subscription, new(Math.Min(first, failing.Position), end));
        return true;
    }

    /// <summary>An operator's order ends the pause.</summary>
    private async Task PauseAsync(Delivery delivery, TimeSpan pause)
    {
        var failing = delivery.Failing!;
        if (failing.IsOwnFault && IsPatient)
            pause = OwnPauses?.Next(delivery.OwnFailures - 1) ?? (failing.Age > FailingDeliveries.AlarmTime ? LongPause : pause);
        await ((Task)failing.Ordered).WaitAsync(pause, time, Stopping).ConfigureAwait(Quietly);
        Stopping.ThrowIfCancellationRequested();
    }

    /// <summary>Reports the batches of a call as lost, and moves the subscriber past them.</summary>
    /// <returns>False if the subscriber has not answered that either.</returns>
    private async Task<bool> SkipAsync(Delivery delivery, Exception error)
    {
        foreach (var batch in delivery.Batches)
        {
            status.Skipped(batch.StreamId, new EventSequenceTokenV2(batch.Position), delivery.Call.TargetId, error);
            batch.SkipEvents();
        }

        await ReportAsync(delivery, new($"An operator has skipped events of stream {delivery.Batch.StreamId}.")).ConfigureAwait(true);
        var sending = delivery.SendAsync();
        await sending.ConfigureAwait(Quietly);
        if (!sending.IsCompletedSuccessfully)
            delivery.Call.Response = Response.FromResult<object?>(null);
        return sending.IsCompletedSuccessfully;
    }

    /// <summary>
    /// Lets a subscriber leave out the events whose classes it lacks, and reports that. A rollout may bring a class, so
    /// each subscription first waits once for it, for the application's time limit.
    /// </summary>
    /// <returns>False while it waits, and for any other error.</returns>
    private async Task<bool> TryGiveUpAsync(Delivery delivery, Exception error)
    {
        if (delivery.FindUnknown(error) is not var (refused, unknown))
            return false;
        var givenUp = _givenUp.GetOrCreateValue(delivery.Subscription);
        if (!givenUp.IsSupersetOf(unknown) && !(delivery.ExcusedAt is { } since && time.GetElapsedTime(since) > maxTime))
            return false;
        givenUp.UnionWith(unknown);
        await LeaveOutAsync(delivery, refused, unknown, error).ConfigureAwait(true);
        return true;
    }

    private async Task LeaveOutAsync(Delivery delivery, EventBatch refused, string[] unknown, Exception error)
    {
        foreach (var batch in delivery.Events)
            batch.GiveUp(unknown);
        status.Skipped(refused.StreamId, new EventSequenceTokenV2(refused.Position), delivery.Call.TargetId, error);
        await ReportAsync(delivery, new(error.Message, error)).ConfigureAwait(true);
        delivery.ExcusedAt = time.GetTimestamp();
    }

    /// <summary>Calls <c>OnErrorAsync</c> of the subscriber. Never fails.</summary>
    private async Task ReportAsync(Delivery delivery, StreamEventDeliveryFailureException report) => await internals
        .ReportErrorAsync((IAddressable)delivery.Call.Grain, delivery.Subscription, report).WaitAsync(Stopping).ConfigureAwait(Quietly);

    private static List<StreamSequenceToken> TokensOf(IBatchContainer batch) => batch is IBatchContainerBatch several
        ? [.. several.BatchContainers.SelectMany(TokensOf)]
        : [new EventSequenceTokenV2(batch.SequenceToken.SequenceNumber)];

    /// <remarks>
    /// A missed class gets nothing from this agent. It would tell the next one that it has the earlier events too.
    /// </remarks>
    private bool IsAway(GrainType type) => classes.Current.IsAbsent(type) || missed.Contains(type);

    /// <returns>False if an operator has released the class.</returns>
    private async Task<bool> WaitForClassAsync(GrainType type, Recipient recipient)
    {
        recipient.Awaited = ClassView.ClassOf(type);
        using var waiting = status.Await(ClassView.ClassOf(type));
        while (IsAway(type) && !classes.Current.Released.Contains(ClassView.ClassOf(type)))
            await Task.Delay(Pauses.Longest / 2, time, Stopping).ConfigureAwait(true);
        recipient.Awaited = null;
        return !IsAway(type);
    }

    /// <param name="Token">The token by which Orleans knows the call.</param>
    private sealed record Failure(
        GrainId Subscriber, StreamSequenceToken Token, List<StreamSequenceToken> Tokens, Exception Error);

    private sealed record Positions(long First, long End)
    {
        public bool Contains(long position) => position >= First && position < End;
    }

    /// <summary>One call of the agent, which can be sent several times.</summary>
    private sealed class Delivery(IOutgoingGrainCallContext call, StreamCall request)
    {
        private const int MaxRewindAttempts = 5;

        private readonly RepeatableCall _repeatable = new(call);

        public IOutgoingGrainCallContext Call => call;

        public GuidId Subscription { get; } = request.Subscription;

        public IBatchContainer Batch { get; } = request.Batch;

        public bool LosesContext { get; init; }

        /// <summary>
        /// An empty batch before the position at which an earlier agent has left the subscription; mostly null.
        /// </summary>
        public EventBatch? Rewind { get; set; }

        /// <summary>When the subscriber's own time began; null if Orleans' clock is right.</summary>
        public long? ExcusedAt { get; set; }

        /// <summary>Null until an attempt has failed.</summary>
        public FailingDelivery? Failing { get; set; }

        /// <summary>The number of failed attempts that no outage explains.</summary>
        public int OwnFailures { get; set; }

        public long? LoggedAt { get; set; }

        public List<IAddressedBatch> Batches =>
            [.. (Batch is IBatchContainerBatch several ? several.BatchContainers : [Batch]).Cast<IAddressedBatch>()];

        public IEnumerable<EventBatch> Events => Batches.OfType<EventBatch>();

        /// <summary>Returns the batch that an error refuses, with its unknown classes, unless these are given up.</summary>
        public (EventBatch Batch, string[] Classes)? FindUnknown(Exception error) =>
            UnknownEvents.RefusalIn(error) is var (position, unknown)
            && Events.FirstOrDefault(batch => batch.Position == position && unknown.Except(batch.GivenUp).Any()) is { } refused
                ? (refused, unknown)
                : null;

        /// <remarks>
        /// For a rewind, it sends the empty batch without a handshake, until the subscriber refuses it. One without a
        /// token accepts it once. So its refusal names this batch or its own token, and the agent continues there. One
        /// without an observer throws, or never refuses.
        /// </remarks>
        public async Task SendAsync()
        {
            if (LosesContext)
                Batch.ImportRequestContext();
            for (var attempt = 0; Rewind is { } empty && attempt < MaxRewindAttempts; attempt++)
            {
                await _repeatable.InvokeAsync(() => request.ReplaceBatch(empty)).ConfigureAwait(true);
                if (call.Result is not null)
                    return;
            }

            await _repeatable.InvokeAsync().ConfigureAwait(true);
        }
    }
}
