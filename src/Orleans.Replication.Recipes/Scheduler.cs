using System.Collections.Immutable;
using Orleans.Concurrency;

namespace Orleans.Replication.Recipes;

/// <summary>
/// Schedules work items. A worker claims an item with a lease, does the work, and reports the result. When several workers ask for an item, only one gets it. When
/// several workers report a result, only one is recorded.
/// </summary>
/// <remarks>
/// When a worker fails, it is unknown whether its work was done. With <c>maxAttempts: 1</c>, the item then counts as failed: its work is done <b>at most once</b>. With
/// more attempts, another worker claims the item: its work is done <b>at least once</b>. Changes in other systems must then be idempotent, or those systems must check
/// the claim's token as <see cref="IFencedRegisterGrain{TValue}"/> does. Leases and due times use the group's time, as for <see cref="ILockGrain"/>.
/// <para>All items of one scheduler are read and written together, so keep at most a few hundred items in it. Remove finished items.</para>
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
[method: System.Text.Json.Serialization.JsonConstructor, Newtonsoft.Json.JsonConstructor]
public sealed partial record WorkItem(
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
[Replicated]
internal sealed class SchedulerGrain([ReplicatedState("scheduler")] IReplicatedState<SchedulerState> scheduler) : Grain, ISchedulerGrain
{
    public ValueTask<bool> Schedule(string id, string payload, DateTimeOffset? dueAt, int maxAttempts)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(maxAttempts, 1);
        return scheduler.ApplyAsync(new ScheduleWork(id, payload, dueAt, maxAttempts));
    }

    public ValueTask<WorkClaim?> Claim(string worker, TimeSpan lease) => scheduler.ApplyAsync(new ClaimWork(worker, Lease.Check(lease)));

    public ValueTask<bool> Complete(string id, long token, string result) => scheduler.ApplyAsync(new CompleteWork(id, token, result));

    public ValueTask<bool> Fail(string id, long token, string error, TimeSpan? retryAfter) => scheduler.ApplyAsync(new FailWork(id, token, error, retryAfter));

    public ValueTask<bool> Remove(string id) => scheduler.ApplyAsync(new RemoveWork(id));

    public ValueTask<WorkItem?> Get(string id, ReadConsistency consistency) => scheduler.ReadAsync(state => state.Find(id), consistency);
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.SchedulerState")]
internal sealed record SchedulerState
{
    [Id(0)] public ImmutableSortedDictionary<string, WorkItem> Items { get; init; } = ImmutableSortedDictionary.Create<string, WorkItem>(StringComparer.Ordinal);

    public WorkItem? Find(string id) => Items.GetValueOrDefault(id);

    public SchedulerState With(WorkItem item) => this with { Items = Items.SetItem(item.Id, item) };

    /// <summary>
    /// Finds the item when its last claim has this token and no result. An expired lease does not matter, as long as no other worker has claimed the item.
    /// </summary>
    public WorkItem? FindClaimed(string id, long token) => Find(id) is { Status: WorkStatus.Claimed } item && item.Token == token ? item : null;

    /// <summary>
    /// Ends the claims whose lease has expired. Their items wait for another attempt, or have failed. When the group's time was set back since a claim, its lease
    /// restarts. Otherwise the item would be claimed until the old time is reached again. A claim that the first release stored has no
    /// <see cref="WorkItem.Lease"/>, and keeps its end.
    /// </summary>
    public SchedulerState At(DateTimeOffset now)
    {
        var state = this;
        foreach (var item in Items.Values)
        {
            if (item.Status == WorkStatus.Claimed && now >= item.LeaseUntil)
                state = state.With(Released(item, item.DueAt, $"The lease of {item.Worker} expired without a report."));
            else if (item.Status == WorkStatus.Claimed && item.Lease > TimeSpan.Zero && item.LeaseUntil - now > item.Lease)
                state = state.With(item with { LeaseUntil = now + item.Lease });
        }

        return state;
    }

    public static WorkItem Released(WorkItem item, DateTimeOffset dueAt, string error) => item with
    {
        Status = item.Attempts < item.MaxAttempts ? WorkStatus.Waiting : WorkStatus.Failed,
        DueAt = dueAt,
        Outcome = error,
    };
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.ScheduleWork")]
internal sealed record ScheduleWork(
    [property: Id(0)] string Id, [property: Id(1)] string Payload, [property: Id(2)] DateTimeOffset? DueAt, [property: Id(3)] int MaxAttempts)
    : IReplicatedOperation<SchedulerState, bool>
{
    public OperationResult<SchedulerState, bool> Apply(SchedulerState state, in OperationContext context) => state.Find(Id) is not null
        ? (state, false)
        : (state.With(new WorkItem(Id, Payload, WorkStatus.Waiting, DueAt ?? context.Timestamp, MaxAttempts, 0, null, 0, default, null)), true);
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.ClaimWork")]
internal sealed record ClaimWork([property: Id(0)] string Worker, [property: Id(1)] TimeSpan Lease) : IReplicatedOperation<SchedulerState, WorkClaim?>
{
    public OperationResult<SchedulerState, WorkClaim?> Apply(SchedulerState state, in OperationContext context)
    {
        var (now, time) = (state.At(context.Timestamp), context.Timestamp);

        // The items are sorted by id, and MinBy returns the first of several minimums, so the choice is deterministic.
        if (now.Items.Values.Where(item => item.Status == WorkStatus.Waiting && item.DueAt <= time).MinBy(item => item.DueAt) is not { } due)
            return (now, null);
        var claimed = due with
        {
            Status = WorkStatus.Claimed,
            Attempts = due.Attempts + 1,
            Worker = Worker,
            Token = context.Index,
            LeaseUntil = time + Lease,
            Lease = Lease,
        };
        return (now.With(claimed), new WorkClaim(claimed.Id, claimed.Payload, claimed.Token, claimed.Attempts, claimed.LeaseUntil));
    }
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.CompleteWork")]
internal sealed record CompleteWork([property: Id(0)] string Id, [property: Id(1)] long Token, [property: Id(2)] string Result)
    : IReplicatedOperation<SchedulerState, bool>
{
    public OperationResult<SchedulerState, bool> Apply(SchedulerState state, in OperationContext context) => state.FindClaimed(Id, Token) is { } item
        ? (state.With(item with { Status = WorkStatus.Done, Outcome = Result }), true)
        : (state, false);
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.FailWork")]
internal sealed record FailWork(
    [property: Id(0)] string Id, [property: Id(1)] long Token, [property: Id(2)] string Error, [property: Id(3)] TimeSpan? RetryAfter)
    : IReplicatedOperation<SchedulerState, bool>
{
    public OperationResult<SchedulerState, bool> Apply(SchedulerState state, in OperationContext context) => state.FindClaimed(Id, Token) is { } item
        ? (state.With(SchedulerState.Released(item, context.Timestamp + (RetryAfter ?? TimeSpan.Zero), Error)), true)
        : (state, false);
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.RemoveWork")]
[FreesSpace]
internal sealed record RemoveWork([property: Id(0)] string Id) : IReplicatedOperation<SchedulerState, bool>
{
    public OperationResult<SchedulerState, bool> Apply(SchedulerState state, in OperationContext context) =>
        state.Find(Id) is null ? (state, false) : (state with { Items = state.Items.Remove(Id) }, true);
}
