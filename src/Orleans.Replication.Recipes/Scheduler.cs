using Orleans.Concurrency;
using WorkKey = (Orleans.Replication.Recipes.WorkPart Part, System.DateTimeOffset At, string Id);

namespace Orleans.Replication.Recipes;

/// <summary>
/// Schedules work items. A worker claims an item with a lease, does the work, and reports the result. When several workers ask for an item, only one gets it. When
/// several workers report a result, only one is recorded.
/// </summary>
/// <remarks>
/// When a worker fails, it is unknown whether its work was done. With <c>maxAttempts: 1</c>, the item then counts as failed: its work is done <b>at most once</b>. With
/// more attempts, another worker claims the item: its work is done <b>at least once</b>. Changes in other systems must then be idempotent, or those systems must check
/// the claim's token as <see cref="IFencedRegisterGrain{TValue}"/> does. Leases and due times use the group's time, as for <see cref="ILockGrain"/>.
/// <para>No call depends on the number of items. Finished items stay
/// until they are removed.</para>
/// </remarks>
[Alias("Orleans.Replication.Recipes.ISchedulerGrain")]
public interface ISchedulerGrain : IGrainWithStringKey
{
    /// <summary>Adds an item. Adding the same id again changes nothing, so a call with an unknown outcome can be repeated.</summary>
    /// <param name="id">The unique id of the item.</param>
    /// <param name="payload">The description of the work. Only the workers interpret it.</param>
    /// <param name="dueAt">The earliest time at which the item can be claimed; null for now.</param>
    /// <param name="maxAttempts">Maximum number of claims: 1 (at most once) or more (at least once).</param>
    /// <returns>False when an item with this id already exists, finished or not.</returns>
    [Alias("Schedule")]
    ValueTask<bool> Schedule(string id, string payload, DateTimeOffset? dueAt = null, int maxAttempts = 1);

    /// <summary>Claims the item with the earliest due time.</summary>
    /// <param name="worker">The name of the worker.</param>
    /// <param name="lease">Maximum time for the work: 10 ms to 1 day. After this time, the attempt counts as failed.</param>
    /// <returns>The claim; null when no item is due.</returns>
    [Alias("Claim")]
    ValueTask<WorkClaim?> Claim(string worker, TimeSpan lease);

    /// <summary>Reports that the work is done.</summary>
    /// <returns>False when the item is finished, or another worker has claimed it since. The result was not recorded then.</returns>
    [Alias("Complete")]
    ValueTask<bool> Complete(string id, long token, string result);

    /// <summary>Reports that the work has failed. The item can be claimed again, if it has attempts left.</summary>
    /// <param name="id">The item.</param>
    /// <param name="token">The claim's token.</param>
    /// <param name="error">The reason.</param>
    /// <param name="retryAfter">Delay before the item can be claimed again; null for none.</param>
    /// <returns>False when the item is finished, or another worker has claimed it since.</returns>
    [Alias("Fail")]
    ValueTask<bool> Fail(string id, long token, string error, TimeSpan? retryAfter = null);

    /// <summary>Removes an item, whatever its status. A worker that has claimed the item can no longer report a result.</summary>
    /// <returns>False when no item with this id exists.</returns>
    [Alias("Remove")]
    ValueTask<bool> Remove(string id);

    /// <summary>Reads one item; null when no item with this id exists.</summary>
    [ReadOnly]
    [Alias("Get")]
    ValueTask<WorkItem?> Get(string id, ReadConsistency consistency = ReadConsistency.Linearizable);
}

/// <summary>The status of an item.</summary>
[GenerateSerializer, Alias("Orleans.Replication.Recipes.WorkStatus")]
public enum WorkStatus
{
    /// <summary>The item waits for its due time, or for a worker.</summary>
    Waiting = 0,

    /// <summary>A worker has claimed the item.</summary>
    Claimed = 1,

    /// <summary>The work is done, and the item has a result.</summary>
    Done = 2,

    /// <summary>
    /// The work has failed, and the item has no attempts left. When the lease of the last worker expired without a report, it is unknown whether the work was done.
    /// </summary>
    Failed = 3,
}

/// <summary>An item of work.</summary>
/// <param name="Id">The unique id.</param>
/// <param name="Payload">The description of the work.</param>
/// <param name="Status">The status. After its lease has expired, an item stays <see cref="WorkStatus.Claimed"/> until the next claim of any item.</param>
/// <param name="DueAt">The earliest time at which the item can be claimed.</param>
/// <param name="MaxAttempts">Maximum number of claims.</param>
/// <param name="Attempts">The number of claims so far.</param>
/// <param name="Worker">The worker that claimed the item last.</param>
/// <param name="Token">The token of the last claim; 0 before the first.</param>
/// <param name="LeaseUntil">When the lease of the last claim expires.</param>
/// <param name="Outcome">The result when the work is done, otherwise the last error; null when there is neither.</param>
/// <param name="Lease">The duration of the lease of the last claim; zero if it is unknown, as in data of format 1.</param>
[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.WorkItem")]
public sealed record WorkItem(
    [property: Id(0)] string Id,
    [property: Id(1)] string Payload,
    [property: Id(2)] WorkStatus Status,
    [property: Id(3)] DateTimeOffset DueAt,
    [property: Id(4)] int MaxAttempts,
    [property: Id(5)] int Attempts,
    [property: Id(6)] string? Worker,
    [property: Id(7)] long Token,
    [property: Id(8)] DateTimeOffset LeaseUntil,
    [property: Id(9)] string? Outcome,
    [property: Id(10)] TimeSpan Lease = default);

/// <summary>Allows a worker to do the work of an item.</summary>
/// <param name="Id">The id of the item.</param>
/// <param name="Payload">The description of the work.</param>
/// <param name="Token">The fencing token, which is greater than that of every earlier claim. The worker needs it to report the result.</param>
/// <param name="Attempt">The number of the attempt, from 1.</param>
/// <param name="LeaseUntil">When the lease expires, in the group's time.</param>
[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.WorkClaim")]
public sealed record WorkClaim(
    [property: Id(0)] string Id, [property: Id(1)] string Payload, [property: Id(2)] long Token, [property: Id(3)] int Attempt, [property: Id(4)] DateTimeOffset LeaseUntil);

/// <inheritdoc cref="ISchedulerGrain"/>
[Replicated, AllowUndeclaredStates]
internal sealed class SchedulerGrain([ReplicatedState("scheduler")] IReplicatedState<SchedulerState> whole, IServiceProvider services)
    : Grain, ISchedulerGrain
{
    private readonly ConvertedState<SchedulerState, WorkKey, WorkEntry> _work = new(whole, services);

    public ValueTask<bool> Schedule(string id, string payload, DateTimeOffset? dueAt, int maxAttempts)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(maxAttempts, 1);
        return _work.ApplyAsync(
            new ScheduleWork(id, payload, dueAt, maxAttempts), items => items.ApplyAsync(new ScheduleItem(id, payload, dueAt, maxAttempts)));
    }

    public ValueTask<WorkClaim?> Claim(string worker, TimeSpan lease) => _work.ApplyAsync(new ClaimWork(worker, Lease.Check(lease)), async items =>
    {
        while (true)
        {
            if (await items.ApplyAsync(new ClaimItem(worker, lease)) is (IsDone: true, var claim))
                return claim;
        }
    });

    public ValueTask<bool> Complete(string id, long token, string result) =>
        _work.ApplyAsync(new CompleteWork(id, token, result), items => items.ApplyAsync(new CompleteItem(id, token, result)));

    public ValueTask<bool> Fail(string id, long token, string error, TimeSpan? retryAfter) =>
        _work.ApplyAsync(new FailWork(id, token, error, retryAfter), items => items.ApplyAsync(new FailItem(id, token, error, retryAfter)));

    public ValueTask<bool> Remove(string id) => _work.ApplyAsync(new RemoveWork(id), items => items.ApplyAsync(new RemoveItem(id)));

    public ValueTask<WorkItem?> Get(string id, ReadConsistency consistency) => _work.ReadAsync(
        consistency, state => state.Find(id), async items => (await items.TryGetValueAsync(WorkList.KeyOf(id), consistency))?.Value.Item);
}
