using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups.Catalog;

namespace Orleans.Replication.Cluster.Stores;

/// <summary>Turns the progress of a move into its status. Has no I/O.</summary>
internal static class MoveReport
{
    /// <param name="obstacle">Why the move cannot begin or continue, as far as this silo knows.</param>
    public static StoreMoveStatus Describe(MoveMark mark, StoreProgress progress, MoveSilos silos, string? obstacle)
    {
        var (phase, summary) = Judge(mark, progress, silos, obstacle);
        return new()
        {
            Name = mark.Name,
            Phase = phase,
            Summary = summary,
            Rows = progress.RowsSoFar > 0 && phase != StoreMovePhase.Complete ? progress.RowsSoFar : progress.Rows,
            LateRows = progress.LateRows,
            Conflicts = progress.Conflicts,
            Problems = progress.Problems,
            WaitingRows = progress.Waiting,
            Examples = [.. progress.Examples],
        };
    }

    private static (StoreMovePhase Phase, string Summary) Judge(MoveMark mark, StoreProgress progress, MoveSilos silos, string? obstacle)
    {
        var name = CatalogConflict.ForShell(mark.Name);
        if (!mark.Exists)
            return (StoreMovePhase.Waiting, obstacle ?? "The move begins in a moment.");
        if (mark.IsCopied && silos.Runner is null && silos.Lacking.Count == silos.All.Count)
            return (StoreMovePhase.Complete, "The old store is no longer used.");
        if (silos.Runner is null)
        {
            return (StoreMovePhase.Waiting, "No silo with a replica has the setting of the move. Add it. To give the move up instead"
                + $"{(mark.IsMoveIn ? ", with all data that is not copied" : "")}: orleans-replication catalog forget {name} --at ADDRESS");
        }

        if (obstacle is not null)
            return (StoreMovePhase.Waiting, obstacle);

        // A move in may have begun again since the progress was read. During a move out, a silo that has joined since the pass
        // began may have written without the setting.
        var isCurrent = mark.IsMoveIn ? mark.IsCopied : !silos.All.Except(progress.Silos).Any();
        if (progress.IsEqual && progress.Requested == progress.Answered && isCurrent)
            return (StoreMovePhase.Complete, Completion(mark, progress));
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

        return (StoreMovePhase.Comparing, (mark.IsMoveIn, progress.Changed) switch
        {
            (true, > 0) => $"{progress.Changed} rows of the old store were new or changed, and are copied now. Stop whatever still writes to it.",
            (false, > 0) => $"{progress.Changed} rows differed in the target, and are copied now. Another comparison follows.",
            _ => "Another comparison is needed, and follows.",
        });
    }

    private static string Completion(MoveMark mark, StoreProgress progress) => mark.IsMoveIn
        ? $"All {progress.Rows} rows are here, and the old store can go. Remove the setting of the move first."
            + (progress.Waiting > 0 ? $" {progress.Waiting} rows are kept under their old key until a grain reads them." : "")
            + (progress.Error.Length > 0 ? $" The last comparison has failed: {progress.Error}" : "")
        : $"All {progress.Rows} rows are equal in the target, and each write goes to both stores. Stop all silos, then start them "
            + "with the target as their provider." + (progress.Waiting > 0 ? $" {progress.Waiting} rows without a grain stay behind." : "");
}
