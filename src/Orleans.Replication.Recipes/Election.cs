using System.Runtime.CompilerServices;
using Orleans.Concurrency;

namespace Orleans.Replication.Recipes;

/// <summary>
/// Elects one of several candidates as leader, and informs observers. An election is a lock with observers: the term is the fencing token of the leader. The notes on
/// leases, clocks and tokens in <see cref="ILockGrain"/> also apply here. When the leader uses a shared resource, it must send its term with each request.
/// </summary>
[Alias("Orleans.Replication.Recipes.IElectionGrain")]
public interface IElectionGrain : IGrainWithStringKey
{
    /// <summary>
    /// Makes the candidate the leader when there is no leader, or when the leader's lease has expired. When the leader calls it again, its lease restarts and its term
    /// stays the same.
    /// </summary>
    /// <param name="candidate">The name of the candidate. It must be unique.</param>
    /// <param name="lease">The duration of the lease: 10 ms to 1 day. Renew it before it expires.</param>
    /// <returns>The current leader: the candidate, or another one.</returns>
    [Alias("Campaign")]
    ValueTask<Leadership> Campaign(string candidate, TimeSpan lease);

    /// <summary>Restarts the leader's lease.</summary>
    /// <returns>False when the term has ended. The caller is no longer the leader, and must stop the work of a leader.</returns>
    [Alias("Renew")]
    ValueTask<bool> Renew(string candidate, long term, TimeSpan lease);

    /// <summary>Resigns, so that another candidate can become the leader at once.</summary>
    /// <returns>False when the term had already ended.</returns>
    [Alias("Resign")]
    ValueTask<bool> Resign(string candidate, long term);

    /// <summary>Reads the current leader. When its lease has expired and no other leader was elected, returns the last leader.</summary>
    [ReadOnly]
    [Alias("Get")]
    ValueTask<Leadership> Get(ReadConsistency consistency = ReadConsistency.Linearizable);

    /// <summary>
    /// Returns the current leader, and then every change: each election and each resignation. Renewals cause no event. A lease that expires causes no event either; the
    /// next election does.
    /// </summary>
    [ReadOnly]
    [Alias("Observe")]
    IAsyncEnumerable<Leadership> Observe(CancellationToken cancellationToken = default);
}

/// <summary>A leader and its term.</summary>
/// <param name="Leader">The leader; null when there is none.</param>
/// <param name="Term">The term, which is the fencing token. It is greater than the term of every earlier leader. 0 when there is no leader.</param>
/// <param name="ExpiresAt">When the lease expires, in the group's time, unless it is renewed.</param>
[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.Leadership")]
public readonly record struct Leadership([property: Id(0)] string? Leader, [property: Id(1)] long Term, [property: Id(2)] DateTimeOffset ExpiresAt)
{
    internal static Leadership Of(LockGrant? grant) => grant is null ? default : new(grant.Owner, grant.Token, grant.ExpiresAt);
}

/// <inheritdoc cref="IElectionGrain"/>
[Replicated]
internal sealed class ElectionGrain([ReplicatedState("election")] IReplicatedState<LockState> state, IReplicationGroup group)
    : Grain, IElectionGrain
{
    public async ValueTask<Leadership> Campaign(string candidate, TimeSpan lease)
    {
        // When another candidate has won, this silo's replica has already applied that election.
        var won = await state.ApplyAsync(new AcquireLock(candidate, Lease.Check(lease)));
        return Leadership.Of(won ?? state.Value.Grant);
    }

    public async ValueTask<bool> Renew(string candidate, long term, TimeSpan lease) =>
        await state.ApplyAsync(new RenewLock(candidate, term, Lease.Check(lease))) is not null;

    public ValueTask<bool> Resign(string candidate, long term) => state.ApplyAsync(new ReleaseLock(candidate, term));

    public ValueTask<Leadership> Get(ReadConsistency consistency) => state.ReadAsync(now => Leadership.Of(now.Grant), consistency);

    public async IAsyncEnumerable<Leadership> Observe([EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var now = await ReadStartAsync(cancellationToken);
        var last = Leadership.Of(now.Value.Grant);
        yield return last;
        await foreach (var change in state.WatchAsync(now.Version, cancellationToken))
        {
            var next = Leadership.Of(change.Value.Grant);
            if (next.Term != last.Term)
                yield return next;
            last = next;
        }
    }

    /// <summary>
    /// Reads the state, and the version after which to watch it. A deleted state has version 0, and a watch from there
    /// would repeat the former leaders. The group's version takes its place then, which a page of a missing dictionary
    /// has.
    /// </summary>
    private async ValueTask<VersionedState<LockState>> ReadStartAsync(CancellationToken cancellationToken)
    {
        var now = await state.ReadVersionedAsync(cancellationToken: cancellationToken);
        if (now.Exists)
            return now;
        var page = await group.GetDictionary(
            new DictionaryReference<int, int>(state.Reference.Grain, state.Reference.StateName))
            .GetRangeAsync(cancellationToken: cancellationToken);
        now = await state.ReadVersionedAsync(cancellationToken: cancellationToken);
        return now.Exists ? now : now with { Version = page.Version };
    }
}
