using Orleans.Replication.Internals;
using Orleans.Replication.Raft.Time;
using Orleans.Runtime;
using Orleans.Timers;

namespace Orleans.Replication.Data;

/// <summary>
/// Ends activations of this silo without a grain call, which a call filter could refuse. It waits until a grain is idle:
/// a deactivation during a call would block the interleaved calls that this call may be waiting for. Thread-safe.
/// </summary>
internal sealed class Deactivations(LocalActivations activations, ITimerRegistry timers, TimeProvider time) : IDisposable
{
    private static readonly Backoff Pauses = new(TimeSpan.FromMilliseconds(20), TimeSpan.FromMilliseconds(500));
    private static readonly TimeSpan RequestInterval = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan AlarmAfter = TimeSpan.FromMinutes(1);

    public static readonly DeactivationReason Reason = new(
        DeactivationReasonCode.ApplicationRequested, "Its state has expired, or an operator has changed it.");

    private readonly CancellationTokenSource _stopping = new();
    private readonly Lock _lock = new();
    private readonly Dictionary<IGrainContext, Ending> _running = new(ReferenceEqualityComparer.Instance);

    /// <summary>Is cancelled when the silo is disposed.</summary>
    public CancellationToken Stopping => _stopping.Token;

    /// <summary>The text of the alarm for grains that could not be deactivated for a minute; null if there are none.</summary>
    public string? Problem
    {
        get
        {
            lock (_lock)
            {
                var late = _running
                    .Where(one => !one.Value.Begun.IsCompleted && time.GetElapsedTime(one.Value.Since) >= AlarmAfter)
                    .CountBy(one => one.Key.GrainId.Type).Select(type => $"{type.Value} of type '{type.Key}'").ToList();
                return late.Count == 0
                    ? null
                    : "Grains still hold a state that was deleted or replaced, because they are never idle: "
                        + $"{string.Join(", ", late)}.";
            }
        }
    }

    /// <summary>Starts the deactivation, unless that was done before.</summary>
    public Ending End(IGrainContext activation)
    {
        // A stateless worker can get new activations while its former ones end.
        if (activations.PhaseOf(activation) == ActivationPhase.Workers)
            activation.Deactivate(Reason, CancellationToken.None);
        Ending? ending;
        lock (_lock)
        {
            if (_running.TryGetValue(activation, out ending))
                return ending;
            _running[activation] = ending = new(time.GetTimestamp());
        }

        _ = EndAsync(activation, ending);
        return ending;
    }

    /// <remarks>The source has no timer, and late callers still read its token.</remarks>
    public void Dispose() => _stopping.Cancel();

    private async Task EndAsync(IGrainContext activation, Ending ending)
    {
        IGrainTimer? request = null;
        try
        {
            for (var pause = Pauses.First; !await TryBeginAsync(activation).ConfigureAwait(false); pause = Pauses.After(pause))
            {
                request ??= Request(activation);
                await Task.Delay(pause, time, Stopping).ConfigureAwait(false);
            }

            ending.Begin();
            await activation.Deactivated.WaitAsync(Stopping).ConfigureAwait(false);
        }
        catch (Exception error) when (error is OperationCanceledException or ObjectDisposedException)
        {
            // The silo has stopped, and its activations with it.
        }
        finally
        {
            request?.Dispose();
            lock (_lock)
                _running.Remove(activation);
            ending.End();
        }
    }

    /// <summary>
    /// Puts a request into the queue of a grain that may never be idle. It is the tick of a timer, because a call would be
    /// forwarded if the activation ended first. That would activate the grain again, and make it save an empty state.
    /// </summary>
    private IGrainTimer Request(IGrainContext activation) => timers.RegisterGrainTimer(
        activation,
        static (own, _) =>
        {
            own.Deactivate(Reason, CancellationToken.None);
            return Task.CompletedTask;
        },
        activation,
        new(dueTime: TimeSpan.Zero, period: RequestInterval));

    /// <returns>True if the activation accepts no more calls.</returns>
    private async ValueTask<bool> TryBeginAsync(IGrainContext activation)
    {
        var phase = activations.PhaseOf(activation);
        if (phase != ActivationPhase.Idle)
            return phase != ActivationPhase.Busy;

        // Calls start on the grain's scheduler, so none can start between the check and the deactivation.
        var attempt = new Task<bool>(DeactivateUnlessBusy, TaskCreationOptions.RunContinuationsAsynchronously);
        activation.Scheduler.QueueTask(attempt);
        return await attempt.WaitAsync(Stopping).ConfigureAwait(false);

        bool DeactivateUnlessBusy()
        {
            if (activations.PhaseOf(activation) == ActivationPhase.Busy)
                return false;
            activation.Deactivate(Reason, CancellationToken.None);
            return true;
        }
    }

    internal sealed class Ending(long since)
    {
        private readonly TaskCompletionSource _begun = new(TaskCreationOptions.RunContinuationsAsynchronously);
        private readonly TaskCompletionSource _ended = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public long Since => since;

        /// <summary>Completes when the activation accepts no more calls.</summary>
        public Task Begun => _begun.Task;

        public Task Ended => _ended.Task;

        public void Begin() => _begun.TrySetResult();

        public void End()
        {
            Begin();
            _ended.TrySetResult();
        }
    }
}
