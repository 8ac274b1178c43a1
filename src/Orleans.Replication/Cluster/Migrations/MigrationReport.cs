using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups.Catalog;

namespace Orleans.Replication.Cluster.Migrations;

/// <summary>Turns the progress of a move into its status. Has no I/O.</summary>
internal static class MigrationReport
{
    /// <param name="obstacle">Why the move cannot begin or continue, as far as this silo knows.</param>
    /// <param name="isLast">True if all other moves in are known to be complete. They may use the same store.</param>
    public static StoreMoveStatus Describe(MigrationMark mark, StoreProgress progress, MigrationSilos silos, string? obstacle, bool isLast = false)
    {
        var (phase, summary) = Judge(mark, progress, silos, obstacle, isLast);
        var unplaced = progress.Listed.Select(rows => new ListedRows(rows) { IsAccepted = progress.HasAccepted(rows) })
            .Concat(Bypasses.List(mark, progress, silos.All)).Select(rows => new UnplacedRows(rows)).ToList();
        return new()
        {
            Name = mark.Name,
            Phase = phase,
            Summary = summary + Warning(mark, progress),
            Rows = progress.RowsSoFar > 0 && phase != StoreMovePhase.Complete ? progress.RowsSoFar : progress.Rows,
            LateRows = progress.LateRows,
            Conflicts = progress.Conflicts + progress.Undecided().Where(rows => rows.IsConflict).Sum(rows => rows.Rows),
            Problems = progress.Problems,
            WaitingRows = progress.Waiting,
            Examples = [.. progress.Examples, .. unplaced.Select(rows => rows.ToString())],
            Unplaced = unplaced,
        };
    }

    private static (StoreMovePhase Phase, string Summary) Judge(
        MigrationMark mark, StoreProgress progress, MigrationSilos silos, string? obstacle, bool isLast)
    {
        var name = DataNames.ForShell(mark.Name);
        var question = mark.IsUnchecked ? null : Question(mark, progress);
        if (Bypasses.Question(mark, progress, silos.All) is { } bypass)
            return (StoreMovePhase.NeedsAttention, bypass);
        if (obstacle is not null && progress.Undecided().Any(rows => rows.Kind == RowKind.Empty.Text && rows.Store != mark.Store))
            return (StoreMovePhase.NeedsAttention, obstacle);
        if (!mark.Exists)
            return (StoreMovePhase.Waiting, obstacle ?? "The move begins in a moment.");

        var isSettled = mark.IsUnchecked || OldStoreNeed.IsSettled(mark.Name, progress);
        if (mark.IsCopied && isSettled && silos.Runner is null && silos.Lacking.Count == silos.All.Count)
            return question is null ? (StoreMovePhase.Complete, "The old store is no longer used.") : (StoreMovePhase.NeedsAttention, question);
        if (silos.Runner is null)
        {
            return (StoreMovePhase.Waiting, "No silo with a replica has the setting of the move. Add it. To give the move up instead"
                + $"{(mark.IsMoveIn ? ", with all data that is not copied" : "")}: orleans-replication catalog forget {name} --at ADDRESS");
        }

        if (obstacle is not null)
            return (StoreMovePhase.Waiting, obstacle);

        // A move in may have begun again since the progress was read. During a move out, a silo that has joined since the pass
        // began may have written without the setting.
        var hasNewSilo = silos.All.Except(progress.Silos).Any();

        // A corrected hasher or address of reminders does not begin the move again. Only a pass finds its rows.
        var mayBeCorrected = !mark.IsUnchecked && (progress.Listed.Count > 0 || progress.HasForgotten)
            && silos.All.Except(progress.Silos).Except(silos.Lacking).Any();
        var isCurrent = mark.IsMoveIn ? mark.IsCopied && question is null && !mayBeCorrected : !hasNewSilo;
        if (progress.IsEqual && progress.Requested == progress.Answered && isCurrent)
            return (StoreMovePhase.Complete, Completion(mark, progress, isLast));
        if (progress.Error.Length > 0)
            return (StoreMovePhase.NeedsAttention, $"The move has failed, and tries again: {progress.Error}");
        if (progress.Passes == 0)
            return (StoreMovePhase.Copying, $"{progress.RowsSoFar} rows are copied so far.");
        if (progress.Passes == 1 || progress.Requested > progress.Answered)
            return (StoreMovePhase.Comparing, "All rows were copied, and are being compared.");
        if (progress.Conflicts > 0)
        {
            return (StoreMovePhase.NeedsAttention, $"{progress.Conflicts} rows differ in a way that only you can decide. Stop whatever "
                + $"else writes to the other store. To keep this cluster's data: orleans-replication stores accept {name} --at ADDRESS");
        }

        if (progress.Problems > 0)
        {
            return (StoreMovePhase.NeedsAttention,
                $"{progress.Problems} problems keep rows from being copied. Remove the cause, then run: "
                + $"orleans-replication stores compare {name} --at ADDRESS");
        }

        // A new silo may have the corrected setting, or the missing class.
        if (question is not null && !hasNewSilo)
            return (StoreMovePhase.NeedsAttention, question);
        return (StoreMovePhase.Comparing, (mark.IsMoveIn, progress.Changed) switch
        {
            (true, > 0) => $"{progress.Changed} rows of the old store were new or changed, and are copied now. Stop whatever still writes to it.",
            (false, > 0) => $"{progress.Changed} rows differed in the target, and are copied now. Another comparison follows.",
            _ => "Another comparison is needed, and follows.",
        });
    }

    /// <returns>Null if nothing waits for the operator's acceptance.</returns>
    private static string? Question(MigrationMark mark, StoreProgress progress) => progress.Undecided().ToList() is [var first, ..] all
        ? (all.Sum(rows => rows.Rows) is > 0 and var count ? $"No grain will read {count} rows. " : "")
            + $"{first.Kind}. {first.Remedy} {(all.Count > 1 ? $"'stores' lists {all.Count - 1} more kinds. " : "")}"
            + (all.TrueForAll(Acceptance.IsHeld) ? "Keep the old store until then"
                : "Keep the old store until that is corrected. To go on as it is, which deletes nothing but lets grains without "
                    + "their row start empty")
            + $": orleans-replication stores accept {DataNames.ForShell(mark.Name)} --at ADDRESS"
        : null;

    private static string Warning(MigrationMark mark, StoreProgress progress) => !mark.IsUnchecked ? ""
        : " Warning: an earlier release has completed this move, without checking that grains read the rows. "
            + (Question(mark, progress) ?? (progress.IsReviewed ? "A later check has left nothing to decide." : "No check has finished since."));

    private static string Completion(MigrationMark mark, StoreProgress progress, bool isLast) => mark.IsMoveIn
        ? $"All {progress.Rows} rows are here"
            + (mark.IsUnchecked && (!progress.IsReviewed || progress.Undecided().Any()) ? "."
                : isLast ? ", and the old store can go. First take a backup, because earlier ones need the old store, and "
                    + "remove the setting of the move. Only grain storage and reminders "
                    + "have moved: keep the store if other providers or programs use it."
                : ". Keep the old store until all moves are complete.")
            + (progress.Waiting > 0 ? $" {progress.Waiting} rows are kept under their old key until a grain reads them." : "")
            + (progress.Error.Length > 0 ? $" The last comparison has failed: {progress.Error}" : "")
        : $"All {progress.Rows} rows are equal in the target, and each write goes to both stores. Stop all silos, then start them "
            + "with the target as their provider." + (progress.Waiting > 0 ? $" {progress.Waiting} rows without a grain stay behind." : "")
            + (mark.Staying.ToList() is [_, ..] staying ? $" No move copies the data of {string.Join(", ", staying)}." : "");
}
