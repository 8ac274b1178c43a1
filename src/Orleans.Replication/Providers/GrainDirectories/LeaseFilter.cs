using Orleans.Replication.Internals;

namespace Orleans.Replication.Providers.GrainDirectories;

/// <summary>
/// Without a valid lease, the <see cref="LeasedActivations"/> start no call and return no result (SAFETY 16). Orleans
/// passes the ticks of timers and reminders through call filters too.
/// </summary>
/// <param name="forwarded">Is notified of each call. A filter of its own would make all calls slower.</param>
internal sealed class LeaseFilter(LeasedActivations activations, SiloLease lease, ForwardedCalls forwarded) : IIncomingGrainCallFilter
{
    /// <inheritdoc/>
    /// <remarks>Runs for each call on this silo. With a valid lease, a call that completes at once allocates nothing.</remarks>
    public Task Invoke(IIncomingGrainCallContext context)
    {
        forwarded.OnCall(context);
        if (!activations.AllMayWork && Find(context) is { } waiting)
            return StartLaterAsync(context, waiting);
        var running = context.Invoke();
        return (running.IsCompleted && activations.AllMayWork) || Find(context) is not { } activation
            ? running
            : FinishAsync(context, activation, running);
    }

    /// <remarks>Calls to observers in the silo's process pass the filters too. Their context throws for an activation id.</remarks>
    private LeasedActivation? Find(IIncomingGrainCallContext call) =>
        call.TargetId.IsClient() ? null : activations.Find(call.TargetContext.ActivationId);

    private async Task StartLaterAsync(IIncomingGrainCallContext call, LeasedActivation activation)
    {
        // Each wait returns to the grain's scheduler, which takes time. So the lease is checked again there.
        while (!activations.MayWork(activation))
        {
            if (!await WaitAsync(call, activation).ConfigureAwait(true))
                throw new ReplicationUnavailableException($"The call did not start: {Explain(activation)} Retry the call.");
        }

        await FinishAsync(call, activation, call.Invoke()).ConfigureAwait(true);
    }

    private async Task FinishAsync(IIncomingGrainCallContext call, LeasedActivation activation, Task running)
    {
        // An exception of the grain is a result too.
        await running.ConfigureAwait(ConfigureAwaitOptions.ContinueOnCapturedContext | ConfigureAwaitOptions.SuppressThrowing);
        while (!activations.MayWork(activation))
        {
            if (!await WaitAsync(call, activation).ConfigureAwait(true))
                throw new ReplicationOutcomeUnknownException($"The call has run, but its result is withheld: {Explain(activation)}");
        }

        await running.ConfigureAwait(true);
    }

    /// <summary>Waits as long as the caller does. A timer has no limit, because it never fires again after a refused tick.</summary>
    /// <returns>False if the call must fail.</returns>
    private async Task<bool> WaitAsync(IIncomingGrainCallContext call, LeasedActivation activation)
    {
        var (number, isTimer) = (activation.Lease, TimerTicks.IsTick(call));
        var limit = isTimer ? Timeout.InfiniteTimeSpan : call.Request.GetDefaultResponseTimeout();
        if (!await lease.WaitForVerdictAsync(number, limit, CancellationToken.None).ConfigureAwait(false))
            return false;
        if (lease.Number == number)
            return true;

        // From now on, Orleans keeps further calls for the next activation.
        activation.Context ??= call.TargetContext;
        activation.Deactivate();
        return !isTimer && await activations.TryReclaimAsync(activation, number).ConfigureAwait(false);
    }

    private string Explain(LeasedActivation activation) => $"silo {activation.Address.SiloAddress} " + (lease.Number == activation.Lease
        ? $"of grain {activation.Address.GrainId} cannot renew its activation lease in group '{ReplicationGroups.Default}'."
        : $"has lost its activation lease, and grain {activation.Address.GrainId} may be active on another silo.");
}
