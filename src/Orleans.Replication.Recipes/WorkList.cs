using WorkItems = Orleans.Replication.IDictionaryItems<
    (Orleans.Replication.Recipes.WorkPart Part, System.DateTimeOffset At, string Id), Orleans.Replication.Recipes.WorkEntry>;
using WorkKey = (Orleans.Replication.Recipes.WorkPart Part, System.DateTimeOffset At, string Id);

namespace Orleans.Replication.Recipes;

/// <summary>The parts of a scheduler's dictionary, in the order of their keys. The numbers are stored.</summary>
internal enum WorkPart
{
    /// <summary>The waiting items, by due time. It is first, because a dictionary finds its first key at once.</summary>
    Due = 0,

    /// <summary>One entry with <see cref="WorkEntry.LeasesFrom"/>.</summary>
    Cursor = 1,

    /// <summary>The claimed items, by the end of their lease.</summary>
    LeaseEnd = 2,

    /// <summary>The claimed items, by the start of their lease. Finds those from before the group's time was set back.</summary>
    LeaseStart = 3,

    /// <summary>The items, by id.</summary>
    Item = 4,
}

/// <summary>A value in a scheduler's dictionary. Entries that only give an order have neither member.</summary>
/// <param name="Item">The item.</param>
/// <param name="LeasesFrom">No lease ends before this time. So a claim does not step over the removed keys of earlier ones.</param>
[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.WorkEntry")]
internal sealed record WorkEntry([property: Id(0)] WorkItem? Item = null, [property: Id(1)] DateTimeOffset? LeasesFrom = null);

/// <summary>The steps in the life of an item, and its entries in the dictionary.</summary>
internal static class WorkList
{
    public static readonly WorkKey CursorKey = (WorkPart.Cursor, default, "");

    public static WorkKey KeyOf(string id) => (WorkPart.Item, default, ShortKey.Of(id));

    public static IEnumerable<KeyValuePair<WorkKey, WorkEntry>> EntriesOf(WorkItem item)
    {
        var key = KeyOf(item.Id);
        yield return new(key, new(item));
        if (item.Status == WorkStatus.Waiting)
            yield return new((WorkPart.Due, item.DueAt, key.Id), new());
        if (item.Status == WorkStatus.Claimed)
            yield return new((WorkPart.LeaseEnd, item.LeaseUntil, key.Id), new());
        if (item.Status == WorkStatus.Claimed && item.Lease > TimeSpan.Zero)
            yield return new((WorkPart.LeaseStart, item.LeaseUntil - item.Lease, key.Id), new());
    }

    public static WorkItem? FindItem(this WorkItems items, string id) => items.Find(KeyOf(id))?.Value.Item;

    /// <summary>Returns the item that an entry of an order stands for.</summary>
    public static WorkItem ItemOf(this WorkItems items, WorkKey entry) => items.Find((WorkPart.Item, default, entry.Id))!.Value.Value.Item!;

    /// <summary>Finds the item when its last claim has this token and no result. An expired lease does not matter.</summary>
    public static WorkItem? FindClaimed(this WorkItems items, string id, long token) =>
        items.FindItem(id) is { Status: WorkStatus.Claimed } item && item.Token == token ? item : null;

    /// <summary>Adds, changes or removes an item, with its entries in the orders.</summary>
    /// <returns>True.</returns>
    public static bool Replace(this WorkItems items, WorkItem? before, WorkItem? after)
    {
        foreach (var (key, _) in before is null ? [] : EntriesOf(before).Where(entry => after is null || entry.Key.Part != WorkPart.Item))
            items.Remove(key);
        foreach (var (key, entry) in after is null ? [] : EntriesOf(after))
            items.Set(key, entry);
        return true;
    }

    /// <summary>
    /// Ends a claim whose lease has expired. When the group's time was set back since a claim, its lease restarts. Otherwise the item would
    /// be claimed until the old time is reached again. A claim that the first release stored has no <see cref="WorkItem.Lease"/>, and keeps
    /// its end.
    /// </summary>
    /// <returns>The same object if nothing changes.</returns>
    public static WorkItem At(this WorkItem item, DateTimeOffset now) => item.Status != WorkStatus.Claimed ? item
        : now >= item.LeaseUntil ? item.Released(item.DueAt, $"The lease of {item.Worker} expired without a report.")
        : item.Lease > TimeSpan.Zero && item.LeaseUntil - now > item.Lease ? item with { LeaseUntil = now + item.Lease }
        : item;

    /// <summary>The item waits for another attempt, or has failed.</summary>
    public static WorkItem Released(this WorkItem item, DateTimeOffset dueAt, string error) => item with
    {
        Status = item.Attempts < item.MaxAttempts ? WorkStatus.Waiting : WorkStatus.Failed,
        DueAt = dueAt,
        Outcome = error,
    };

    public static WorkItem ClaimedBy(this WorkItem item, string worker, TimeSpan lease, in OperationContext context) => item with
    {
        Status = WorkStatus.Claimed,
        Attempts = item.Attempts + 1,
        Worker = worker,
        Token = context.Index,
        LeaseUntil = context.Timestamp + lease,
        Lease = lease,
    };

    public static WorkClaim ToClaim(this WorkItem item) => new(item.Id, item.Payload, item.Token, item.Attempts, item.LeaseUntil);
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.ScheduleItem")]
internal sealed record ScheduleItem(
    [property: Id(0)] string Id, [property: Id(1)] string Payload, [property: Id(2)] DateTimeOffset? DueAt, [property: Id(3)] int MaxAttempts)
    : IDictionaryOperation<WorkKey, WorkEntry, bool>
{
    public bool Apply(WorkItems items, in OperationContext context) => !items.ContainsKey(WorkList.KeyOf(Id))
        && items.Replace(null, new(Id, Payload, WorkStatus.Waiting, DueAt ?? context.Timestamp, MaxAttempts, 0, null, 0, default, null));
}

/// <summary>Brings all claims up to date, then claims the first due item. If there are many, it is not done, and must be repeated.</summary>
[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.ClaimItem")]
internal sealed record ClaimItem([property: Id(0)] string Worker, [property: Id(1)] TimeSpan Lease)
    : IDictionaryOperation<WorkKey, WorkEntry, (bool IsDone, WorkClaim? Claim)>
{
    /// <summary>Limits the claims that one command brings up to date, by their number and by the text in their items.</summary>
    private const int MaxClaims = 64;
    private const int MaxChars = 16 << 10;

    public (bool IsDone, WorkClaim? Claim) Apply(WorkItems items, in OperationContext context)
    {
        if (items.Count == 0)
            return (true, null);
        var (now, later) = (context.Timestamp, context.Timestamp.AddTicks(1));
        var from = items.Find(WorkList.CursorKey)?.Value.LeasesFrom ?? default;
        var ended = items.GetRange(ItemRange.From<WorkKey>((WorkPart.LeaseEnd, from, "")).Before((WorkPart.LeaseEnd, later, "")), MaxClaims);
        var early = items.GetRange(ItemRange.From<WorkKey>((WorkPart.LeaseStart, later, "")).Before((WorkPart.Item, default, "")), MaxClaims);
        var (left, chars) = (MaxClaims, 0L);
        foreach (var entry in ended.Concat(early))
        {
            var item = items.ItemOf(entry.Key);
            items.Replace(item, item.At(now));
            chars += (long)item.Id.Length + (item.Payload?.Length ?? 0);
            if (--left > 0 && chars < MaxChars)
                continue;
            items.Set(WorkList.CursorKey, new(LeasesFrom: entry.Key.Part == WorkPart.LeaseEnd ? entry.Key.At : now));
            return (false, null);
        }

        items.Set(WorkList.CursorKey, new(LeasesFrom: now));
        if (items.GetRange(ItemRange.Before<WorkKey>((WorkPart.Due, later, "")), 1) is not [var first])
            return (true, null);
        var due = items.ItemOf(first.Key);
        var claimed = due.ClaimedBy(Worker, Lease, context);
        items.Replace(due, claimed);
        return (true, claimed.ToClaim());
    }
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.CompleteItem")]
internal sealed record CompleteItem([property: Id(0)] string Id, [property: Id(1)] long Token, [property: Id(2)] string Result)
    : IDictionaryOperation<WorkKey, WorkEntry, bool>
{
    public bool Apply(WorkItems items, in OperationContext context) =>
        items.FindClaimed(Id, Token) is { } item && items.Replace(item, item with { Status = WorkStatus.Done, Outcome = Result });
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.FailItem")]
internal sealed record FailItem(
    [property: Id(0)] string Id, [property: Id(1)] long Token, [property: Id(2)] string Error, [property: Id(3)] TimeSpan? RetryAfter)
    : IDictionaryOperation<WorkKey, WorkEntry, bool>
{
    public bool Apply(WorkItems items, in OperationContext context) =>
        items.FindClaimed(Id, Token) is { } item && items.Replace(item, item.Released(context.Timestamp + (RetryAfter ?? TimeSpan.Zero), Error));
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.RemoveItem")]
[FreesSpace]
internal sealed record RemoveItem([property: Id(0)] string Id) : IDictionaryOperation<WorkKey, WorkEntry, bool>
{
    public bool Apply(WorkItems items, in OperationContext context)
    {
        if (items.FindItem(Id) is not { } item)
            return false;
        items.Replace(item, null);
        if (items.Count == 1)
            items.Remove(WorkList.CursorKey);
        return true;
    }
}
