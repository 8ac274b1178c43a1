using System.Collections.Concurrent;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.GrainDirectories;

/// <summary>
/// Binds the activations of the directories on this silo to its lease (SAFETY 16). Without a valid lease, they start no
/// call and return no result. When the lease is lost, they are deactivated. Orleans passes the ticks of timers and
/// reminders through call filters too.
/// </summary>
internal sealed class LeasedActivations : IIncomingGrainCallFilter, IFencingTokens
{
    private const string TimerInterface = "IGrainTimerInvoker";

    private readonly ConcurrentDictionary<ActivationId, Activation> _activations = [];
    private readonly Lock _lock = new();
    private readonly SiloLease _lease;
    private readonly IServiceProvider _services;
    private readonly SiloAddress _self;
    private readonly TimeSpan _responseTimeout;
    private readonly TimeProvider _time;

    /// <summary>The number of activations that have lost their lease, and still exist.</summary>
    private volatile int _lost;

    public LeasedActivations(
        SiloLease lease, ILocalSiloDetails self, IOptions<SiloMessagingOptions> messaging, TimeProvider time, IServiceProvider services)
    {
        (_lease, _self, _responseTimeout, _time, _services) = (lease, self.SiloAddress, messaging.Value.ResponseTimeout, time, services);
        lease.Lost += OnLost;
    }

    /// <summary>True if all activations may work. The order matters: they count as lost before the next lease is valid.</summary>
    private bool AllMayWork => _lease.IsValid && _lost == 0;

    /// <inheritdoc/>
    /// <remarks>Runs for each call on this silo. With a valid lease, a call that completes at once allocates nothing here.</remarks>
    public Task Invoke(IIncomingGrainCallContext context)
    {
        if (!AllMayWork && Find(context) is { } waiting)
            return StartLaterAsync(context, waiting);
        var running = context.Invoke();
        return (running.IsCompleted && AllMayWork) || Find(context) is not { } activation ? running : FinishAsync(context, activation, running);
    }

    /// <inheritdoc/>
    public long? Find(ActivationId activation) => _activations.GetValueOrDefault(activation)?.Token;

    /// <summary>True if the activation has lost its lease. Then all silos ignore its entry.</summary>
    public bool IsLost(ActivationId activation) => _activations.GetValueOrDefault(activation) is { IsLost: true };

    /// <summary>Returns the activation that registers an address. Orleans registers it on its own scheduler.</summary>
    public IGrainContext? CallerOf(GrainAddress address) =>
        _services.GetRequiredService<IGrainContextAccessor>().GrainContext is { } caller && caller.ActivationId == address.ActivationId ? caller : null;

    /// <summary>Waits until an activation can be registered.</summary>
    /// <returns>The number of the lease that covers it.</returns>
    /// <exception cref="ReplicationUnavailableException">This silo got no lease in time.</exception>
    public async ValueTask<long> BeginAsync(GrainAddress address, CancellationToken cancellationToken)
    {
        var number = 0L;
        if (_self.Equals(address.SiloAddress) && !await TryAsync(WaitAsync, _responseTimeout, cancellationToken).ConfigureAwait(false))
            throw NotActivated(address);
        return number;

        async Task WaitAsync(CancellationToken limit) => number = await _lease.WaitForAnyAsync(limit).ConfigureAwait(false);
    }

    /// <summary>Adds a registered activation until it ends, and waits until it may start.</summary>
    /// <param name="address">Its address.</param>
    /// <param name="context">The activation; null if it is not known before its first call.</param>
    /// <param name="lease">The result of <see cref="BeginAsync"/>.</param>
    /// <param name="token">Its fencing token.</param>
    /// <param name="cancellationToken">Cancels the waiting.</param>
    /// <exception cref="ReplicationUnavailableException">The lease is lost, or was not renewed in time.</exception>
    public async ValueTask AddAsync(GrainAddress address, IGrainContext? context, long lease, long token, CancellationToken cancellationToken)
    {
        if (!_self.Equals(address.SiloAddress))
            return;
        var activation = new Activation(lease, token) { Context = context };
        lock (_lock)
        {
            if (_lease.Number != lease)
                throw NotActivated(address);
            _activations.TryAdd(address.ActivationId, activation);
        }

        context?.Deactivated.ConfigureAwait(false).GetAwaiter().UnsafeOnCompleted(() => Remove(address.ActivationId));
        if (!_lease.Covers(lease) && !await MayWorkAsync(activation, _responseTimeout, cancellationToken).ConfigureAwait(false))
            throw NotActivated(address);
    }

    /// <summary>Called when an activation is unregistered. One without a context has no other sign of its end.</summary>
    public void OnUnregistered(ActivationId activation)
    {
        if (_activations.GetValueOrDefault(activation) is { Context: null })
            Remove(activation);
    }

    /// <summary>Waits until an entry of a silo may be removed. Orleans removes the entries of silos that it takes for dead.</summary>
    /// <exception cref="ReplicationUnavailableException">The silo's lease did not end in time.</exception>
    public async ValueTask WaitIfGoneAsync(SiloAddress silo, CancellationToken cancellationToken)
    {
        if (_self.Equals(silo))
            return;
        var membership = _services.GetRequiredService<IClusterMembershipService>();
        if (membership.CurrentSnapshot.GetSiloStatus(silo) == SiloStatus.None)
            await membership.Refresh(default, cancellationToken).ConfigureAwait(false);

        // A silo that is alive hands the grain over itself, after the activation has ended.
        var status = membership.CurrentSnapshot.GetSiloStatus(silo);
        if (status is not (SiloStatus.Dead or SiloStatus.None))
            return;
        if (!await TryAsync(limit => _lease.WaitForEndAsync(silo, status == SiloStatus.Dead, limit), _responseTimeout, cancellationToken).ConfigureAwait(false))
            throw new ReplicationUnavailableException($"The grain may still be active on silo {silo}, whose activation lease has not ended yet. Retry later.");
    }

    private static ReplicationUnavailableException NotActivated(GrainAddress address) => new(
        $"Grain {address.GrainId} was not activated: silo {address.SiloAddress} has no valid activation lease. Retry the call.");

    private static void Deactivate(Activation activation) => activation.Context?.Deactivate(
        new(DeactivationReasonCode.DuplicateActivation, "The silo has lost its activation lease. The grain may be active on another silo."));

    private Activation? Find(IIncomingGrainCallContext call) => _activations.GetValueOrDefault(call.TargetContext.ActivationId);

    private async Task StartLaterAsync(IIncomingGrainCallContext call, Activation activation)
    {
        // Each wait returns to the grain's scheduler, which takes time. So the lease is checked again there.
        while (!_lease.Covers(activation.Lease))
        {
            if (!await WaitAsync(call, activation).ConfigureAwait(true))
                throw new ReplicationUnavailableException($"The call did not start: {Explain(call, activation)} Retry the call.");
        }

        await FinishAsync(call, activation, call.Invoke()).ConfigureAwait(true);
    }

    private async Task FinishAsync(IIncomingGrainCallContext call, Activation activation, Task running)
    {
        // An exception of the grain is a result too.
        await running.ConfigureAwait(ConfigureAwaitOptions.ContinueOnCapturedContext | ConfigureAwaitOptions.SuppressThrowing);
        if (!(AllMayWork && !activation.IsLost) && !_lease.Covers(activation.Lease) && !await WaitAsync(call, activation).ConfigureAwait(true))
            throw new ReplicationOutcomeUnknownException($"The call has run, but its result is withheld: {Explain(call, activation)}", running.Exception?.InnerException);
        await running.ConfigureAwait(true);
    }

    /// <summary>Waits as long as the caller does. A timer waits without a limit, because it never fires again after a refused tick.</summary>
    private async Task<bool> WaitAsync(IIncomingGrainCallContext call, Activation activation)
    {
        var limit = call.InterfaceName.EndsWith(TimerInterface, StringComparison.Ordinal)
            ? Timeout.InfiniteTimeSpan
            : call.Request.GetDefaultResponseTimeout() ?? _responseTimeout;
        if (await MayWorkAsync(activation, limit, CancellationToken.None).ConfigureAwait(false))
            return true;

        // The activation must not start the next call, even if this thread is ahead of OnLost.
        if (_lease.Number != activation.Lease)
        {
            activation.Context ??= call.TargetContext;
            Deactivate(activation);
        }

        return false;
    }

    private async Task<bool> MayWorkAsync(Activation activation, TimeSpan limit, CancellationToken cancellationToken) =>
        await TryAsync(token => _lease.WaitForVerdictAsync(activation.Lease, token), limit, cancellationToken).ConfigureAwait(false)
        && _lease.Number == activation.Lease;

    /// <returns>False if the time has passed, or if the silo stops.</returns>
    private async Task<bool> TryAsync(Func<CancellationToken, Task> wait, TimeSpan limit, CancellationToken cancellationToken)
    {
        using var timeout = new CancellationTokenSource(limit.TotalMilliseconds < int.MaxValue ? limit : Timeout.InfiniteTimeSpan, _time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(timeout.Token, cancellationToken);
        try
        {
            await wait(either.Token).ConfigureAwait(false);
            return true;
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            return false;
        }
    }

    private string Explain(IIncomingGrainCallContext call, Activation activation) => _lease.Number == activation.Lease
        ? $"silo {_self} of grain {call.TargetId} cannot renew its activation lease in group '{ReplicationGroups.Default}'."
        : $"silo {_self} has lost its activation lease, and grain {call.TargetId} may be active on another silo.";

    private void OnLost(long next)
    {
        List<Activation> lost;
        lock (_lock)
        {
            lost = [.. _activations.Values.Where(activation => activation.Lease != next && !activation.IsLost)];
            lost.ForEach(activation => activation.IsLost = true);
            _lost += lost.Count;
        }

        lost.ForEach(Deactivate);
    }

    private void Remove(ActivationId id)
    {
        lock (_lock)
        {
            if (_activations.TryRemove(id, out var activation) && activation.IsLost)
                _lost--;
        }
    }

    private sealed class Activation(long lease, long token)
    {
        public long Lease => lease;

        public long Token => token;

        public IGrainContext? Context { get; set; }

        public bool IsLost { get; set; }
    }
}
