using System.Collections.Immutable;
using Orleans.Replication.Providers.States;
using WorkKey = (Orleans.Replication.Recipes.WorkPart Part, System.DateTimeOffset At, string Id);

namespace Orleans.Replication.Recipes;

// The scheduler as one state, as earlier releases store it. The first write converts it (ConvertedState).

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.SchedulerState")]
internal sealed record SchedulerState : IWholeState<SchedulerState, WorkKey, WorkEntry>
{
    [Id(0)]
    public ImmutableSortedDictionary<string, WorkItem> Items { get; init; } =
        ImmutableSortedDictionary.Create<string, WorkItem>(StringComparer.Ordinal);

    [Id(1)] public ConversionPhase Phase { get; init; }

    bool IDeletedWhenEmpty.IsEmpty => Items.IsEmpty;

    public SchedulerState In(ConversionPhase phase) => this with { Phase = phase };

    public IEnumerable<KeyValuePair<WorkKey, WorkEntry>> ToItems() => Items.Values.SelectMany(WorkList.EntriesOf);

    public WorkItem? Find(string id) => Items.GetValueOrDefault(id);

    public SchedulerState With(WorkItem item) => this with { Items = Items.SetItem(item.Id, item) };

    /// <summary>
    /// Finds the item when its last claim has this token and no result. An expired lease does not matter, as long as no
    /// other worker has claimed the item.
    /// </summary>
    public WorkItem? FindClaimed(string id, long token) => Find(id) is { Status: WorkStatus.Claimed } item && item.Token == token ? item : null;

    /// <summary>Brings all claims up to date.</summary>
    public SchedulerState At(DateTimeOffset now) =>
        Items.Values.Aggregate(this, (state, item) => item.At(now) is var later && ReferenceEquals(later, item) ? state : state.With(later));
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.ScheduleWork")]
internal sealed record ScheduleWork(
    [property: Id(0)] string Id, [property: Id(1)] string Payload, [property: Id(2)] DateTimeOffset? DueAt, [property: Id(3)] int MaxAttempts)
    : IReplicatedOperation<SchedulerState, bool>
{
    public OperationResult<SchedulerState, bool> Apply(SchedulerState state, in OperationContext context) => state.RequireWhole().Find(Id) is not null
        ? (state, false)
        : (state.With(new WorkItem(Id, Payload, WorkStatus.Waiting, DueAt ?? context.Timestamp, MaxAttempts, 0, null, 0, default, null)), true);
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.ClaimWork")]
internal sealed record ClaimWork([property: Id(0)] string Worker, [property: Id(1)] TimeSpan Lease) : IReplicatedOperation<SchedulerState, WorkClaim?>
{
    public OperationResult<SchedulerState, WorkClaim?> Apply(SchedulerState state, in OperationContext context)
    {
        var (now, time) = (state.RequireWhole().At(context.Timestamp), context.Timestamp);

        // The items are sorted by id, and MinBy returns the first of several minimums, so the choice is deterministic.
        if (now.Items.Values.Where(item => item.Status == WorkStatus.Waiting && item.DueAt <= time).MinBy(item => item.DueAt) is not { } due)
            return (now, null);
        var claimed = due.ClaimedBy(Worker, Lease, context);
        return (now.With(claimed), claimed.ToClaim());
    }
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.CompleteWork")]
internal sealed record CompleteWork([property: Id(0)] string Id, [property: Id(1)] long Token, [property: Id(2)] string Result)
    : IReplicatedOperation<SchedulerState, bool>
{
    public OperationResult<SchedulerState, bool> Apply(SchedulerState state, in OperationContext context) =>
        state.RequireWhole().FindClaimed(Id, Token) is { } item
            ? (state.With(item with { Status = WorkStatus.Done, Outcome = Result }), true)
            : (state, false);
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.FailWork")]
internal sealed record FailWork(
    [property: Id(0)] string Id, [property: Id(1)] long Token, [property: Id(2)] string Error, [property: Id(3)] TimeSpan? RetryAfter)
    : IReplicatedOperation<SchedulerState, bool>
{
    public OperationResult<SchedulerState, bool> Apply(SchedulerState state, in OperationContext context) =>
        state.RequireWhole().FindClaimed(Id, Token) is { } item
            ? (state.With(item.Released(context.Timestamp + (RetryAfter ?? TimeSpan.Zero), Error)), true)
            : (state, false);
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.RemoveWork")]
[FreesSpace]
internal sealed record RemoveWork([property: Id(0)] string Id) : IReplicatedOperation<SchedulerState, bool>
{
    public OperationResult<SchedulerState, bool> Apply(SchedulerState state, in OperationContext context) =>
        state.RequireWhole().Find(Id) is null ? (state, false) : (state with { Items = state.Items.Remove(Id) }, true);
}
