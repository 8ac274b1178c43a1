using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups.Catalog;

namespace Orleans.Replication.Cluster.Migrations;

/// <summary>
/// Decides whether a state of the cluster can do without the old store of a move in. <c>stores</c>, the schedule of
/// backups and <c>verify</c> all ask this class, so that a backup that is called good restores to a complete move. Has
/// no I/O.
/// </summary>
internal static class OldStoreNeed
{
    /// <summary>Returns the moves in that would not be complete without their setting.</summary>
    public static List<string> Find(CatalogContent catalog, Func<string, StoreProgress> progressOf) =>
    [
        .. from entry in catalog.Entries
           where DataNames.KindOf(entry.Name) == DataNames.MoveIn
           where MigrationMark.IsCopying(entry) || (entry.IsChecked && progressOf(entry.Name) is var progress
               && (!IsSettled(entry.Name, progress) || progress.Undecided().Any()))
           select entry.Name,
    ];

    /// <summary>False while a move that counts as copied still has to judge its rows, or holds some back.</summary>
    /// <remarks>
    /// Reminders count as copied just before their first pass ends, and only the second one judges them. States without a
    /// pass are imported rows.
    /// </remarks>
    public static bool IsSettled(string move, StoreProgress progress) => !progress.Listed.Any(Acceptance.IsHeld)
        && (progress.Passes > 1 || (progress.Passes == 0 && DataNames.Split(move).Name != DataNames.Reminders));
}
