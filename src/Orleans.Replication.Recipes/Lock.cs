using Orleans.Concurrency;
using Orleans.Replication.Providers.States;

namespace Orleans.Replication.Recipes;

/// <summary>
/// A lock with a lease and a fencing token. When the holder fails, its lease expires and another caller can take the lock. A holder that was only paused may continue
/// after its lease has expired. The protected resource must therefore check the fencing token (see <see cref="IFencedRegisterGrain{TValue}"/>).
/// </summary>
/// <remarks>
/// Leases use the group's time. A lease starts with the timestamp of the operation that took the lock. It has expired for the first operation with a timestamp at or
/// after its end. The group's time can be up to a tenth faster or slower than a silo's clock, and an operator may correct it, so a holder must not rely on time alone.
/// When the group's time is set back, running leases restart. Tokens do not depend on clocks and always increase.
/// </remarks>
[Alias("Orleans.Replication.Recipes.ILockGrain")]
public interface ILockGrain : IGrainWithStringKey
{
    /// <summary>Takes the lock if it is free, or if its lease has expired. Does not wait for the lock.</summary>
    /// <param name="owner">
    /// The name of the caller. It must be unique; a new Guid for each holder is best. When the same owner already has the lock, the lease restarts and the token stays
    /// the same. A call with an unknown outcome can therefore be repeated.
    /// </param>
    /// <param name="lease">
    /// The duration of the lease: 10 ms to 1 day. Renew it before it expires. Choose it longer than the pauses of a holder, and short enough for the callers that wait
    /// after a holder has failed.
    /// </param>
    /// <returns>The grant; null when another owner has the lock.</returns>
    [Alias("TryAcquire")]
    ValueTask<LockGrant?> TryAcquire(string owner, TimeSpan lease);

    /// <summary>Takes the lock, and waits until it is free. There is no queue: any waiting caller may get the lock next.</summary>
    /// <param name="patience">Maximum time to wait. Orleans' response timeout (default: 30 s) also applies to the call.</param>
    /// <returns>The grant; null when the time has passed.</returns>
    /// <inheritdoc cref="TryAcquire" path="/param"/>
    [Alias("Acquire")]
    ValueTask<LockGrant?> Acquire(string owner, TimeSpan lease, TimeSpan patience, CancellationToken cancellationToken = default);

    /// <summary>Restarts the lease.</summary>
    /// <returns>The grant; null when the lease had already expired. The holder must then stop its work, and take the lock again.</returns>
    [Alias("Renew")]
    ValueTask<LockGrant?> Renew(string owner, long token, TimeSpan lease);

    /// <summary>Releases the lock. A released lock takes no space.</summary>
    /// <returns>False when the lock was no longer held with this token.</returns>
    [Alias("Release")]
    ValueTask<bool> Release(string owner, long token);

    /// <summary>Reads the current holder. When its lease has expired and no other owner has taken the lock, returns the last grant.</summary>
    [ReadOnly]
    [Alias("Get")]
    ValueTask<LockGrant?> Get(ReadConsistency consistency = ReadConsistency.Linearizable);
}

/// <summary>A lock that is held by an owner.</summary>
/// <param name="Owner">The name of the owner.</param>
/// <param name="Token">
/// The fencing token, which is greater than every earlier one. Send it with each write to the protected resource. The resource must refuse a token that is smaller than
/// one it has already received.
/// </param>
/// <param name="ExpiresAt">When the lease expires, in the group's time.</param>
/// <param name="Lease">The duration of the lease; zero if it is unknown, as in data of format 1. Then only the end counts.</param>
[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.LockGrant")]
public sealed record LockGrant([property: Id(0)] string Owner, [property: Id(1)] long Token,
    [property: Id(2)] DateTimeOffset ExpiresAt, [property: Id(3)] TimeSpan Lease)
{
    /// <summary>
    /// Returns the grant at a time. When the group's time was set back since the lease started, the lease restarts. Otherwise the lock would be held until the old time
    /// is reached again. A grant that the first release stored has no <see cref="Lease"/>, and keeps its end.
    /// </summary>
    internal LockGrant At(DateTimeOffset now) => Lease > TimeSpan.Zero && ExpiresAt - now > Lease ? this with { ExpiresAt = now + Lease } : this;
}

/// <inheritdoc cref="ILockGrain"/>
[Replicated]
internal sealed class LockGrain([ReplicatedState("lock")] IReplicatedState<LockState> state, TimeProvider time) : Grain, ILockGrain
{
    public ValueTask<LockGrant?> TryAcquire(string owner, TimeSpan lease) => state.ApplyAsync(new AcquireLock(owner, Lease.Check(lease)));

    public ValueTask<LockGrant?> Acquire(string owner, TimeSpan lease, TimeSpan patience, CancellationToken cancellationToken) =>
        LockQueue.AcquireAsync(state, new AcquireLock(owner, Lease.Check(lease)), patience, time, cancellationToken);

    public ValueTask<LockGrant?> Renew(string owner, long token, TimeSpan lease) => state.ApplyAsync(new RenewLock(owner, token, Lease.Check(lease)));

    public ValueTask<bool> Release(string owner, long token) => state.ApplyAsync(new ReleaseLock(owner, token));

    public ValueTask<LockGrant?> Get(ReadConsistency consistency) => state.ReadAsync(now => now.Grant, consistency);
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.LockState")]
internal sealed record LockState : IHasTokens<LockState>, IDeletedWhenEmpty
{
    /// <summary>The current grant; null when the lock was released.</summary>
    [Id(0)] public LockGrant? Grant { get; init; }

    bool IDeletedWhenEmpty.IsEmpty => Grant is null;

    /// <inheritdoc cref="LockGrant.At"/>
    public LockState At(DateTimeOffset now) => Grant?.At(now) is { } grant && grant != Grant ? this with { Grant = grant } : this;

    /// <summary>Whether the lease is still valid, in the group's time. At its end, it has expired.</summary>
    public bool IsHeld(DateTimeOffset now) => Grant is not null && now < Grant.ExpiresAt;

    public bool IsHeldBy(string owner, long token, DateTimeOffset now) => IsHeld(now) && Grant!.Owner == owner && Grant.Token == token;

    /// <remarks>A load can free the lock, but brings back no grant that has ended, and shortens no lease.</remarks>
    public LockState After(LockState former, long version) => Grant?.Token <= version ? former : this;
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.AcquireLock")]
internal sealed record AcquireLock([property: Id(0)] string Owner, [property: Id(1)] TimeSpan Lease) : IReplicatedOperation<LockState, LockGrant?>
{
    public OperationResult<LockState, LockGrant?> Apply(LockState state, in OperationContext context)
    {
        state = state.At(context.Timestamp);
        var held = state.IsHeld(context.Timestamp);
        if (held && state.Grant!.Owner != Owner)
            return (state, null);

        // The token is the index in the log. It always increases, even when the state of the lock was deleted in between.
        var grant = new LockGrant(Owner, held ? state.Grant!.Token : context.Index, context.Timestamp + Lease, Lease);
        return (new LockState { Grant = grant }, grant);
    }
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.RenewLock")]
internal sealed record RenewLock([property: Id(0)] string Owner, [property: Id(1)] long Token, [property: Id(2)] TimeSpan Lease)
    : IReplicatedOperation<LockState, LockGrant?>
{
    public OperationResult<LockState, LockGrant?> Apply(LockState state, in OperationContext context)
    {
        state = state.At(context.Timestamp);
        if (!state.IsHeldBy(Owner, Token, context.Timestamp))
            return (state, null);
        var grant = state.Grant! with { ExpiresAt = context.Timestamp + Lease, Lease = Lease };
        return (new LockState { Grant = grant }, grant);
    }
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.ReleaseLock")]
[FreesSpace]
internal sealed record ReleaseLock([property: Id(0)] string Owner, [property: Id(1)] long Token) : IReplicatedOperation<LockState, bool>
{
    public OperationResult<LockState, bool> Apply(LockState state, in OperationContext context) =>
        state.IsHeldBy(Owner, Token, context.Timestamp) ? (new LockState(), true) : (state, false);
}

/// <summary>The valid durations of leases.</summary>
internal static class Lease
{
    public static readonly TimeSpan Min = TimeSpan.FromMilliseconds(10);
    public static readonly TimeSpan Max = TimeSpan.FromDays(1);

    public static TimeSpan Check(TimeSpan lease) => lease >= Min && lease <= Max
        ? lease
        : throw new ArgumentOutOfRangeException(nameof(lease), lease, $"A lease must be {Min} to {Max} long.");
}

/// <summary>Waits for a lock: tries to take it, waits until its state changes or its lease should have expired, and tries again.</summary>
internal static class LockQueue
{
    private static readonly TimeSpan MinSleep = TimeSpan.FromMilliseconds(10);

    public static async ValueTask<LockGrant?> AcquireAsync(
        IReplicatedState<LockState> state, AcquireLock operation, TimeSpan patience, TimeProvider time, CancellationToken cancellationToken)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(patience, TimeSpan.Zero);
        var started = time.GetTimestamp();
        while (true)
        {
            // Read the version before the attempt, so that a change after the attempt ends the wait.
            var version = state.Version;
            if (await state.ApplyAsync(operation, cancellationToken) is { } grant)
                return grant;
            var left = patience - time.GetElapsedTime(started);
            if (left <= TimeSpan.Zero)
                return null;
            await SleepAsync(state, version, left, time, cancellationToken);
        }
    }

    // This silo's clock only decides when to try again. It may be wrong: At() limits the remaining time to the duration of the lease.
    private static async Task SleepAsync(IReplicatedState<LockState> state, long version, TimeSpan left, TimeProvider time, CancellationToken cancellationToken)
    {
        var rest = state.Value.Grant is { } held ? held.At(time.GetUtcNow()).ExpiresAt - time.GetUtcNow() : MinSleep;
        var sleep = rest < MinSleep ? MinSleep : rest < left ? rest : left;
        using var awake = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        using var alarm = time.CreateTimer(source => ((CancellationTokenSource)source!).Cancel(), awake, sleep, Timeout.InfiniteTimeSpan);
        try
        {
            await foreach (var change in state.WatchAsync(version, awake.Token))
            {
                if (change.Value.Grant is null)
                    return;
            }
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
        }
    }
}
