using Orleans.Replication.Cluster.Messages;

namespace Orleans.Replication.Cli;

/// <summary>Indexes, triggers, feeds and rules of expiry, as <c>status</c> and their own commands show them.</summary>
internal static class RulesText
{
    /// <summary>An older size of an index is shown with its age.</summary>
    private static readonly TimeSpan FreshSize = TimeSpan.FromSeconds(3);

    public static object ToJson(IndexStatus index) => new
    {
        index.Name,
        index.Provider,
        index.GrainType,
        State = index.StateName,
        Keys = index.KeyKind,
        index.Phase,
        index.Groups,
        index.ReadyGroups,
        RecordsRead = index.Done,
        Size = index.Size is { } size ? new { size.Entries, AgeSeconds = new TimeSpan(size.AgeTicks).TotalSeconds } : null,
        Problem = index.Problem.Length > 0 ? index.Problem : null,
        Unique = index.IsUnique,
    };

    public static bool IsTrigger(IndexStatus index) => StateTrigger.NameIn(index.Name) is not null;

    /// <remarks>The number of due states is null while it is unknown.</remarks>
    public static object TriggerToJson(IndexStatus index) => new
    {
        Name = StateTrigger.NameIn(index.Name),
        index.Provider,
        index.GrainType,
        State = index.StateName,
        Due = index.Due?.Count,
        IsCapped = index.Due?.IsCapped ?? false,
        DueSince = SinceOf(index.Due),
        index.Due?.HasLater,
        Problem = index.Problem.Length > 0 ? index.Problem : null,
    };

    public static object ToJson(FeedStatus feed) => new
    {
        feed.Name,
        feed.Provider,
        feed.GrainType,
        State = feed.StateName,
        feed.Phase,
        KeepDeletionsSeconds = new TimeSpan(feed.KeepTicks).TotalSeconds,
        Problem = feed.Problem.Length > 0 ? feed.Problem : null,
    };

    public static string Describe(FeedStatus feed) => DataFiles.Printable($"Feed '{feed.Name}': {feed.Phase}. {feed.Problem}".TrimEnd());

    public static object ToJson(ExpiryStatus rule) => new
    {
        rule.Provider,
        rule.GrainType,
        State = rule.StateName,
        PeriodSeconds = new TimeSpan(rule.PeriodTicks).TotalSeconds,
        Shorter = rule.ShorterTicks == 0
            ? null
            : new
            {
                PeriodSeconds = new TimeSpan(rule.ShorterTicks).TotalSeconds,
                AppliesInSeconds = new TimeSpan(rule.ShorterInTicks).TotalSeconds
            },
        rule.Deleted,
        rule.Kept,
        Problem = rule.Problem.Length > 0 ? rule.Problem : null,
    };

    public static string Describe(IndexStatus index) => DataFiles.Printable(
        (StateTrigger.NameIn(index.Name) is { } trigger
            ? $"Trigger '{trigger}': {Describe(index.Due)}. {index.Problem}"
            : $"Index '{index.Name}': {index.Phase}{(index.IsUnique ? ", unique" : "")}. {index.Problem}").TrimEnd());

    public static string Describe(IndexSize? size) => size is null
        ? "not counted yet"
        : FormattableString.Invariant($"{size.Entries:N0}") + (size.AgeTicks < FreshSize.Ticks ? "" : $" ({Of(size.AgeTicks)} ago)");

    public static string Describe(ExpiryStatus rule) => DataFiles.Printable(
        $"State '{rule.StateName}' of '{rule.GrainType}' expires {Of(rule.PeriodTicks)} after its last write; "
        + FormattableString.Invariant($"{rule.Deleted:N0} deleted")
        + (rule.Kept == 0 ? ". " : FormattableString.Invariant($"; {rule.Kept:N0} kept for a trigger. "))
        + (rule.ShorterTicks == 0
            ? ""
            : $"The period of {Of(rule.ShorterTicks)} applies in {Of(rule.ShorterInTicks)}, or after 'expiry confirm'. ")
        + rule.Problem).TrimEnd();

    public static string Of(long ticks) => new TimeSpan(ticks) switch
    {
        { TotalMinutes: < 2 } time => FormattableString.Invariant($"{time.TotalSeconds:0.#} s"),
        { TotalHours: < 2 } time => FormattableString.Invariant($"{time.TotalMinutes:0.#} min"),
        { TotalDays: < 2 } time => FormattableString.Invariant($"{time.TotalHours:0.#} h"),
        var time => FormattableString.Invariant($"{time.TotalDays:0.#} days"),
    };

    private static DateTimeOffset? SinceOf(DueStates? due) => due?.SinceTicks > 0 ? new(due.SinceTicks, TimeSpan.Zero) : null;

    private static string Describe(DueStates? due) => due is null
        ? "unknown"
        : FormattableString.Invariant($"{(due.IsCapped ? "at least " : "")}{due.Count:N0} due")
            + (SinceOf(due) is { } since ? FormattableString.Invariant($", since {since:u}") : "")
            + (due.HasLater ? "; others wait for their time" : "");
}
