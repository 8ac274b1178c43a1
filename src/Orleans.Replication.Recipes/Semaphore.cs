using System.Collections.Immutable;
using Orleans.Concurrency;
using Orleans.Replication.Providers.States;

namespace Orleans.Replication.Recipes;

/// <summary>
/// A semaphore: a limited number of permits, each with a lease. The notes on leases, clocks and tokens in <see cref="ILockGrain"/> also apply here. The initial number of
/// permits is 0.
/// </summary>
[Alias("Orleans.Replication.Recipes.ISemaphoreGrain")]
public interface ISemaphoreGrain : IGrainWithStringKey
{
    /// <summary>Sets the number of permits, 0 to 10,000. Current holders keep their permits, even when there are now more holders than permits.</summary>
    /// <remarks>A semaphore without permits and holders takes no space. So set 0 when it is no longer needed.</remarks>
    [Alias("SetPermits")]
    ValueTask SetPermits(int permits);

    /// <summary>Takes a permit if one is free, or if the lease of one has expired. Does not wait for a permit.</summary>
    /// <param name="owner">The name of the caller. It must be unique. When the same owner already has a permit, its lease restarts and its token stays the same.</param>
    /// <param name="lease">The duration of the lease: 10 ms to 1 day. Renew it before it expires.</param>
    /// <returns>The permit; null when all permits are held.</returns>
    [Alias("TryAcquire")]
    ValueTask<LockGrant?> TryAcquire(string owner, TimeSpan lease);

    /// <summary>Restarts the lease of a permit.</summary>
    /// <returns>The permit; null when its lease had already expired. The holder must then stop its work.</returns>
    [Alias("Renew")]
    ValueTask<LockGrant?> Renew(string owner, long token, TimeSpan lease);

    /// <summary>Releases a permit.</summary>
    /// <returns>False when the permit was no longer held with this token.</returns>
    [Alias("Release")]
    ValueTask<bool> Release(string owner, long token);

    /// <summary>Reads the number of permits and their holders. Holders whose lease has expired may be included.</summary>
    [ReadOnly]
    [Alias("Get")]
    ValueTask<SemaphoreStatus> Get(ReadConsistency consistency = ReadConsistency.Linearizable);
}

/// <summary>The permits of a semaphore and their holders.</summary>
/// <param name="Permits">The number of permits.</param>
/// <param name="Holders">The holders, in the order of their tokens.</param>
[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.SemaphoreStatus")]
public sealed record SemaphoreStatus([property: Id(0)] int Permits, [property: Id(1)] ImmutableArray<LockGrant> Holders);

/// <inheritdoc cref="ISemaphoreGrain"/>
[Replicated]
internal sealed class SemaphoreGrain([ReplicatedState("semaphore")] IReplicatedState<SemaphoreState> semaphore) : Grain, ISemaphoreGrain
{
    public async ValueTask SetPermits(int permits)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(permits);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(permits, 10_000);
        await semaphore.ApplyAsync(new SetPermits(permits));
    }

    public ValueTask<LockGrant?> TryAcquire(string owner, TimeSpan lease) => semaphore.ApplyAsync(new AcquirePermit(owner, Lease.Check(lease)));

    public ValueTask<LockGrant?> Renew(string owner, long token, TimeSpan lease) => semaphore.ApplyAsync(new RenewPermit(owner, token, Lease.Check(lease)));

    public ValueTask<bool> Release(string owner, long token) => semaphore.ApplyAsync(new ReleasePermit(owner, token));

    public ValueTask<SemaphoreStatus> Get(ReadConsistency consistency) =>
        semaphore.ReadAsync(state => new SemaphoreStatus(state.Permits, state.Holders), consistency);
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.SemaphoreState")]
internal sealed record SemaphoreState : IHasTokens<SemaphoreState>, IDeletedWhenEmpty
{
    [Id(0)] public int Permits { get; init; }

    [Id(1)] public ImmutableArray<LockGrant> Holders { get; init; } = [];

    bool IDeletedWhenEmpty.IsEmpty => Permits == 0 && Holders.IsDefaultOrEmpty;

    /// <summary>Returns the state without the holders whose lease has expired, in the group's time.</summary>
    public SemaphoreState At(DateTimeOffset now) => Holders.All(holder => now < holder.ExpiresAt && holder.At(now) == holder)
        ? this
        : this with { Holders = [.. Holders.Where(holder => now < holder.ExpiresAt).Select(holder => holder.At(now))] };

    public LockGrant? Find(string owner) => Holders.FirstOrDefault(holder => holder.Owner == owner);

    /// <remarks>As for a <see cref="LockState"/>.</remarks>
    public SemaphoreState After(SemaphoreState former, long version) =>
        Holders.Any(holder => holder.Token <= version) ? this with { Holders = former.Holders } : this;
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.SetPermits")]
internal sealed record SetPermits([property: Id(0)] int Permits) : IReplicatedOperation<SemaphoreState, int>
{
    public OperationResult<SemaphoreState, int> Apply(SemaphoreState state, in OperationContext context) =>
        (state.At(context.Timestamp) with { Permits = Permits }, Permits);
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.AcquirePermit")]
internal sealed record AcquirePermit([property: Id(0)] string Owner, [property: Id(1)] TimeSpan Lease) : IReplicatedOperation<SemaphoreState, LockGrant?>
{
    public OperationResult<SemaphoreState, LockGrant?> Apply(SemaphoreState state, in OperationContext context)
    {
        var now = state.At(context.Timestamp);
        if (now.Find(Owner) is { } held)
        {
            var renewed = held with { ExpiresAt = context.Timestamp + Lease, Lease = Lease };
            return (now with { Holders = now.Holders.Replace(held, renewed) }, renewed);
        }

        if (now.Holders.Length >= now.Permits)
            return (now, null);
        var grant = new LockGrant(Owner, context.Index, context.Timestamp + Lease, Lease);
        return (now with { Holders = now.Holders.Add(grant) }, grant);
    }
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.RenewPermit")]
internal sealed record RenewPermit([property: Id(0)] string Owner, [property: Id(1)] long Token, [property: Id(2)] TimeSpan Lease)
    : IReplicatedOperation<SemaphoreState, LockGrant?>
{
    public OperationResult<SemaphoreState, LockGrant?> Apply(SemaphoreState state, in OperationContext context)
    {
        var now = state.At(context.Timestamp);
        if (now.Find(Owner) is not { } held || held.Token != Token)
            return (now, null);
        var renewed = held with { ExpiresAt = context.Timestamp + Lease, Lease = Lease };
        return (now with { Holders = now.Holders.Replace(held, renewed) }, renewed);
    }
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.ReleasePermit")]
[FreesSpace]
internal sealed record ReleasePermit([property: Id(0)] string Owner, [property: Id(1)] long Token) : IReplicatedOperation<SemaphoreState, bool>
{
    public OperationResult<SemaphoreState, bool> Apply(SemaphoreState state, in OperationContext context)
    {
        var now = state.At(context.Timestamp);
        return now.Find(Owner) is { } held && held.Token == Token ? (now with { Holders = now.Holders.Remove(held) }, true) : (now, false);
    }
}
