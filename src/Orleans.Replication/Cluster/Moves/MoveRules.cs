using Orleans.Replication.Groups.Catalog;

namespace Orleans.Replication.Cluster.Moves;

/// <summary>The decisions of a running move, as pure functions (SAFETY 23).</summary>
/// <remarks>
/// <code>
/// phase       source  target     ends when
/// Preparing   -       Receiving  the target exists, and has no such data
/// Copying     Open    Receiving  each source has few changes left
/// Holding     Held    Receiving  the last changes are copied: the catalog switches. After a time limit: Copying
/// Cleaning    Left    Open       the source's copy is deleted: Done
/// Cancelling  Open    Left       the target's copy is deleted: Cancelled
/// </code>
/// Each change of the phase is one conditional change of the catalog. So a switch, a timeout and a cancellation exclude
/// each other, whoever makes them.
/// </remarks>
internal static class MoveRules
{
    private const long LargestMargin = 1L << 30;

    /// <summary>The commands of some minutes at the highest rate, and the microseconds of 4 seconds.</summary>
    private const long SmallestMargin = 1L << 22;

    private const int FewRecords = 1000;
    private const int FewBytes = 4 << 20;

    /// <summary>After this number of rounds that were not smaller than an earlier one, waiting does not shorten the hold.</summary>
    private const int MaxStalledRounds = 5;

    private static readonly TimeSpan FirstHoldLimit = TimeSpan.FromSeconds(2);

    /// <summary>
    /// Returns the counter to which the target is raised. The source goes on counting for its other data, and callers may see
    /// these versions until they learn of the switch. So there is a margin.
    /// </summary>
    /// <remarks>
    /// The margin does not pass the microseconds since 1970, where a restore continues (SAFETY 21). The counter of a group that
    /// was restored a short time ago is close to them, so its move waits (<see cref="WaitBeforeRaise"/>).
    /// </remarks>
    /// <param name="counter">The counter of a source.</param>
    /// <param name="timeTicks">Its time.</param>
    public static long CounterAbove(long counter, long timeTicks) => Math.Clamp(
        (timeTicks - DateTime.UnixEpoch.Ticks) / TimeSpan.TicksPerMicrosecond, counter + SmallestMargin, counter + LargestMargin);

    /// <summary>
    /// Returns the time until the clock has passed a counter. A restore before that would repeat versions. A counter that
    /// is far ahead comes from a wrong clock, and a restore keeps that lead.
    /// </summary>
    /// <param name="counter">The new counter of the targets.</param>
    /// <param name="timeTicks">The time of the sources. It counts if this silo's clock is behind.</param>
    /// <param name="now">This silo's clock. It counts if the sources are idle.</param>
    public static TimeSpan WaitBeforeRaise(long counter, long timeTicks, DateTimeOffset now)
    {
        var lead = counter - ((Math.Max(timeTicks, now.UtcTicks) - DateTime.UnixEpoch.Ticks) / TimeSpan.TicksPerMicrosecond);
        return lead is > 0 and <= 2 * SmallestMargin ? TimeSpan.FromMicroseconds(lead) : TimeSpan.Zero;
    }

    /// <summary>Returns the gate of the source groups; null while the move does not control it.</summary>
    public static Gate? SourceGate(string name, DataMove move) => move.Phase switch
    {
        MovePhase.Copying or MovePhase.Cancelling => GateOf(name, move, GateState.Open, move.Step),
        MovePhase.Holding => GateOf(name, move, GateState.Held, move.Step),
        MovePhase.Cleaning => GateOf(name, move, GateState.Left, move.Step),
        _ => null,
    };

    /// <summary>Returns the gate of the target groups; null after the move. It keeps its step, and so its tickets, until the copy ends.</summary>
    public static Gate? TargetGate(string name, DataMove move) => move.Phase switch
    {
        MovePhase.Preparing or MovePhase.Copying or MovePhase.Holding => GateOf(name, move, GateState.Receiving, move.Id),
        MovePhase.Cleaning => GateOf(name, move, GateState.Open, move.Step),
        MovePhase.Cancelling => GateOf(name, move, GateState.Left, move.Step),
        _ => null,
    };

    /// <summary>Returns the entry with the next phase of its move. <see cref="MovePhase.Cleaning"/> switches the place.</summary>
    /// <param name="entry">The current entry.</param>
    /// <param name="next">Its move, with the new phase.</param>
    /// <param name="catalog">The catalog from which the change is planned.</param>
    public static CatalogEntry Advance(CatalogEntry entry, DataMove next, CatalogContent catalog)
    {
        var changed = next.Phase == MovePhase.Cleaning ? CatalogRules.Move(entry, next.To) : entry.Clone();
        changed.Move = new(next) { Step = StepAfter(catalog) };
        return changed;
    }

    /// <summary>The step of a change of this catalog. It is above all earlier steps, and not above the version of the change.</summary>
    public static long StepAfter(CatalogContent catalog) => catalog.Version + 1;

    /// <summary>Returns the move after a cancellation; null if there is nothing to do.</summary>
    /// <exception cref="ArgumentException">The catalog has switched.</exception>
    public static DataMove? Cancel(string name, DataMove? move) => move?.Phase switch
    {
        // Nothing was copied. Whatever the target has, it is not from this move.
        MovePhase.Preparing => new(move) { Phase = MovePhase.Cancelled },
        MovePhase.Copying or MovePhase.Holding => new(move) { Phase = MovePhase.Cancelling },
        MovePhase.Cancelling or MovePhase.Cancelled => null,
        null => throw new ArgumentException($"'{name}' is not being moved. Nothing was changed."),
        _ => throw new ArgumentException(
            $"'{name}' is in '{move.To}' already. To undo that, move it to '{move.From}'. Nothing was changed."),
    };

    /// <summary>True if the hold may begin.</summary>
    /// <param name="move">The move, while it is copying.</param>
    /// <param name="reports">The report of each source group; null where it has none.</param>
    public static bool MayHold(DataMove move, IEnumerable<MoveReport?> reports) =>
        reports.All(report => report is { Problem: "" } && report.CaughtUp == move.Step);

    /// <summary>True if the target has every write that the sources have accepted before this hold.</summary>
    public static bool MaySwitch(DataMove move, IEnumerable<MoveReport?> reports) => reports.All(report => report?.Sealed == move.Step);

    /// <summary>How long a hold may last. It doubles after each failed one, so that a slow cluster switches too.</summary>
    public static TimeSpan HoldLimit(DataMove move, IEnumerable<MoveReport?> reports) =>
        (FirstHoldLimit * (1 << Math.Min(move.FailedHolds, 8))) + TimeSpan.FromTicks(2 * reports.Max(report => report?.RoundTicks ?? 0));

    /// <summary>Returns the pace of a worker after a round that has copied only changes.</summary>
    public static Pace After(Pace pace, int records, long bytes)
    {
        var stalled = records < pace.FewestRecords ? 0 : pace.StalledRounds + 1;
        return new(
            Math.Min(records, pace.FewestRecords), stalled, (records <= FewRecords && bytes <= FewBytes) || stalled >= MaxStalledRounds);
    }

    private static Gate GateOf(string name, DataMove move, GateState state, long step) =>
        new() { Provider = name, State = state, Step = step, SparesQueues = move.OwnsPlace };
}

/// <summary>How well a worker keeps up with the writes.</summary>
/// <param name="FewestRecords">The size of its smallest round.</param>
/// <param name="StalledRounds">The number of rounds since then.</param>
/// <param name="IsCaughtUp">True if a hold would be about as short as it can be.</param>
internal readonly record struct Pace(int FewestRecords, int StalledRounds, bool IsCaughtUp)
{
    public static readonly Pace Start = new(int.MaxValue, 0, false);
}
