using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups;

namespace Orleans.Replication.Cluster.Migrations;

/// <summary>A reason why no grain will read some rows. Acceptances are stored with its text: do not reword one.</summary>
internal sealed record RowKind(string Text, string Remedy, bool IsConflict = false)
{
    public static RowKind Empty { get; } = new(
        "The old store has nothing for this provider",
        "Check that the silos have the setting of the move, its address, and the ServiceId of the silo or of the move.");

    /// <summary>See <see cref="ForgottenClears"/>.</summary>
    public static RowKind Held { get; } = new(
        "The entry may have been cleared or removed here, which has left no record",
        "'stores accept' brings these rows in. Delete the unwanted ones before that in the old store, or afterwards with 'state delete'.");

    public static RowKind Further { get; } = new(
        "Rows of further kinds", "Correct the other kinds, then compare again.");
}

/// <summary>Counts the rows of an old store: by grain class if a grain will read them, and otherwise by kind.</summary>
internal sealed class RowCensus
{
    // The list is stored in one command.
    private const int MaxKinds = 24;
    private const int MaxExamples = 3;
    private const int MaxExampleCharacters = 300;

    private readonly Dictionary<string, ListedRows> _listed = [];

    public SortedDictionary<string, long> Placed { get; } = new(StringComparer.Ordinal);

    public IEnumerable<ListedRows> Listed => _listed.Values.OrderBy(rows => rows.Kind, StringComparer.Ordinal);

    /// <inheritdoc cref="StoreRehearsal.Notes"/>
    public List<string> Notes { get; } = [];

    public bool HasHeldRows => _listed.ContainsKey(RowKind.Held.Text);

    public void Place(string grainClass) => Placed[grainClass] = Placed.GetValueOrDefault(grainClass) + 1;

    public void List(RowKind kind, string? example, long rows = 1)
    {
        if (_listed.Count >= MaxKinds && kind != RowKind.Held && !_listed.ContainsKey(kind.Text))
            kind = RowKind.Further;
        if (!_listed.TryGetValue(kind.Text, out var listed))
        {
            listed = new() { Kind = MigrationPass.Printable(kind.Text), Remedy = kind.Remedy, IsConflict = kind.IsConflict };
            _listed[kind.Text] = listed;
        }

        listed.Rows += rows;
        if (example is not null && listed.Examples.Count < MaxExamples)
            listed.Examples.Add(string.Concat(MigrationPass.Printable(example).Take(MaxExampleCharacters)));
    }

    /// <summary>A store with nothing to move usually means a wrong setting.</summary>
    public RowCensus ListIfEmpty()
    {
        if (Placed.Count + _listed.Count == 0)
            List(RowKind.Empty, example: null, rows: 0);
        return this;
    }

    /// <summary>Replaces the list that operators see.</summary>
    /// <returns>True if nothing waits for their acceptance.</returns>
    public async Task<bool> SaveAsync(DataRoutes routes, string move, string store, CancellationToken cancellationToken)
    {
        var saved = await MigrationTable.ChangeAsync(routes, move, Replace, cancellationToken).ConfigureAwait(false);
        return !saved.Undecided().Any();

        void Replace(StoreProgress progress)
        {
            progress.Listed.Clear();
            progress.Listed.Add(Listed.Select(rows => new ListedRows(rows) { Store = store }));
        }
    }
}

/// <summary>An operator accepts what is listed at that moment. Another kind, more rows or another store need a new decision.</summary>
internal static class Acceptance
{
    private const int MaxKept = 64;

    public static IEnumerable<ListedRows> Undecided(this StoreProgress progress) =>
        progress.Listed.Where(rows => !progress.HasAccepted(rows));

    public static bool HasAccepted(this StoreProgress progress, ListedRows rows) =>
        progress.Accepted.Any(seen => seen.Kind == rows.Kind && seen.Store == rows.Store && seen.Rows >= rows.Rows);

    public static bool HasAccepted(this StoreProgress progress, RowKind kind, string store)
    {
        var text = MigrationPass.Printable(kind.Text);
        var isListed = progress.Listed.Any(rows => rows.Kind == text);
        return progress.Accepted.Any(
            seen => seen.Store == store && (seen.Kind == text || (!isListed && seen.Kind == RowKind.Further.Text)));
    }

    /// <summary>True if the operator has let in the rows of <see cref="RowKind.Held"/>.</summary>
    public static bool HasReleased(this StoreProgress progress, string store) =>
        progress.Accepted.Any(seen => IsHeld(seen) && seen.Store == store);

    public static bool IsHeld(ListedRows rows) => rows.Kind == RowKind.Held.Text;

    /// <summary>An acceptance does not cover later removals.</summary>
    public static void HoldAgain(StoreProgress progress)
    {
        progress.HasForgotten = true;
        foreach (var seen in progress.Accepted.Where(IsHeld).ToList())
            progress.Accepted.Remove(seen);
    }

    public static void AcceptListed(this StoreProgress progress)
    {
        var all = progress.Listed.Select(rows => new ListedRows { Kind = rows.Kind, Store = rows.Store, Rows = rows.Rows })
            .UnionBy(progress.Accepted, rows => (rows.Kind, rows.Store)).Take(MaxKept).ToList();
        progress.Accepted.Clear();
        progress.Accepted.Add(all);

        // The next review recovers them.
        progress.IsReviewed &= !progress.Listed.Any(IsHeld);
    }
}
