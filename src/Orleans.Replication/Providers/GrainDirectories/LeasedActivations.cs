using System.Collections.Concurrent;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.GrainDirectories;

/// <summary>An activation that a directory has registered on this silo.</summary>
/// <param name="directory">The directory.</param>
/// <param name="address">The activation's address.</param>
/// <param name="token">The first version of its entry.</param>
internal sealed class LeasedActivation(RaftGrainDirectory directory, GrainAddress address, long token)
{
    public RaftGrainDirectory Directory => directory;

    public GrainAddress Address => address;

    /// <summary>The fencing token. The versions of one key only grow, even if its record is deleted in between.</summary>
    public long Token { get; } = token;

    /// <summary>The current version of its entry.</summary>
    public long Version { get; set; } = token;

    /// <summary>The number of the lease in its entry.</summary>
    public required long Lease { get; set; }

    /// <summary>Null if it is not known before its first call.</summary>
    public required IGrainContext? Context { get; set; }

    /// <summary>True if that lease is lost. Then all silos ignore the entry.</summary>
    public bool IsLost { get; set; }

    /// <summary>The attempt to bring the entry under the next lease; null before it begins.</summary>
    public Task<bool>? Reclaiming { get; set; }

    public void Deactivate() => Context?.Deactivate(new(
        DeactivationReasonCode.DuplicateActivation, "The silo has lost its activation lease. The grain may be active on another silo."));
}

/// <summary>
/// Binds the activations of the directories on this silo to its lease (SAFETY 16). When the lease is lost, all of them are
/// deactivated. An activation may finish its calls first if its entry is unchanged, because then it is still the only one.
/// </summary>
internal sealed class LeasedActivations : IFencingTokens
{
    private readonly ConcurrentDictionary<ActivationId, LeasedActivation> _activations = [];
    private readonly SiloLease _lease;

    /// <summary>Guards all changes of the activations.</summary>
    private readonly Lock _lock = new();

    /// <summary>The number of activations with <see cref="LeasedActivation.IsLost"/>.</summary>
    private volatile int _lost;

    public LeasedActivations(SiloLease lease)
    {
        _lease = lease;
        lease.Lost += OnLost;
    }

    /// <summary>True if all activations may work. The order matters: they count as lost before the next lease is valid.</summary>
    public bool AllMayWork => _lease.IsValid && _lost == 0;

    /// <summary>True if the activation may work now.</summary>
    public bool MayWork(LeasedActivation activation) => (_lease.IsValid && !activation.IsLost) || _lease.Covers(activation.Lease);

    /// <summary>Returns null if no directory has registered the activation.</summary>
    public LeasedActivation? Find(ActivationId activation) => _activations.GetValueOrDefault(activation);

    /// <inheritdoc/>
    public long? TokenOf(ActivationId activation) => Find(activation)?.Token;

    /// <summary>Adds a registered activation until it ends, and waits until it may start.</summary>
    /// <returns>False if its lease is lost, or was not renewed in time.</returns>
    public async ValueTask<bool> TryAddAsync(LeasedActivation activation, CancellationToken cancellationToken)
    {
        var (id, number) = (activation.Address.ActivationId, activation.Lease);
        lock (_lock)
        {
            if (_lease.Number != number)
                return false;
            _activations.TryAdd(id, activation);
        }

        activation.Context?.Deactivated.ConfigureAwait(false).GetAwaiter().UnsafeOnCompleted(() => Remove(id));
        return await _lease.WaitForVerdictAsync(number, limit: null, cancellationToken).ConfigureAwait(false) && _lease.Number == number;
    }

    /// <summary>Removes an activation that has ended.</summary>
    public void Remove(ActivationId id)
    {
        lock (_lock)
        {
            if (_activations.TryRemove(id, out var activation) && activation.IsLost)
                _lost--;
        }
    }

    /// <summary>Brings an activation from a lost lease under the next one. All its calls share one attempt.</summary>
    /// <returns>False if another activation has been registered since, or if that is not known.</returns>
    public Task<bool> TryReclaimAsync(LeasedActivation activation, long lost)
    {
        lock (_lock)
            return activation.Lease != lost ? Task.FromResult(true) : activation.Reclaiming ??= Task.Run(() => ReclaimAsync(activation));
    }

    private async Task<bool> ReclaimAsync(LeasedActivation activation)
    {
        if (await _lease.WaitForAnyAsync(CancellationToken.None).ConfigureAwait(false) is not { } number
            || await activation.Directory.TryReclaimAsync(activation, number).ConfigureAwait(false) is not { } version)
        {
            return false;
        }

        lock (_lock)
        {
            if (!_activations.ContainsKey(activation.Address.ActivationId))
                return false;
            (activation.Lease, activation.Version, activation.Reclaiming) = (number, version, null);
            if (_lease.Number == number && activation.IsLost)
                (activation.IsLost, _lost) = (false, _lost - 1);
            return true;
        }
    }

    private void OnLost()
    {
        List<LeasedActivation> lost;
        lock (_lock)
        {
            var next = _lease.Number;
            lost = [.. _activations.Values.Where(activation => activation.Lease != next && !activation.IsLost)];
            lost.ForEach(activation => activation.IsLost = true);
            _lost += lost.Count;
        }

        lost.ForEach(activation => activation.Deactivate());
    }
}
