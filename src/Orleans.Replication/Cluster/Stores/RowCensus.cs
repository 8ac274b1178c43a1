using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups;

namespace Orleans.Replication.Cluster.Stores;

/// <summary>A reason why no grain will read some rows. Acceptances are stored with its text: do not reword one.</summary>
internal sealed record RowKind(string Text, string Remedy, bool IsConflict = false)
{
    public static RowKind Empty { get; } = new(
        "The old store has nothing for this provider", "Check its address, and the option ServiceId of the move.");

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

    public void Place(string grainClass) => Placed[grainClass] = Placed.GetValueOrDefault(grainClass) + 1;

    public void List(RowKind kind, string? example, long rows = 1)
    {
        if (_listed.Count >= MaxKinds && !_listed.ContainsKey(kind.Text))
            kind = RowKind.Further;
        if (!_listed.TryGetValue(kind.Text, out var listed))
        {
            listed = new() { Kind = MovePass.Printable(kind.Text), Remedy = kind.Remedy, IsConflict = kind.IsConflict };
            _listed[kind.Text] = listed;
        }

        listed.Rows += rows;
        if (example is not null && listed.Examples.Count < MaxExamples)
            listed.Examples.Add(string.Concat(MovePass.Printable(example).Take(MaxExampleCharacters)));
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
        var saved = await StoreMoveTable.ChangeAsync(routes, move, Replace, cancellationToken).ConfigureAwait(false);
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
        var text = MovePass.Printable(kind.Text);
        var isListed = progress.Listed.Any(rows => rows.Kind == text);
        return progress.Accepted.Any(
            seen => seen.Store == store && (seen.Kind == text || (!isListed && seen.Kind == RowKind.Further.Text)));
    }

    public static void AcceptListed(this StoreProgress progress)
    {
        var all = progress.Listed.Select(rows => new ListedRows { Kind = rows.Kind, Store = rows.Store, Rows = rows.Rows })
            .UnionBy(progress.Accepted, rows => (rows.Kind, rows.Store)).Take(MaxKept).ToList();
        progress.Accepted.Clear();
        progress.Accepted.Add(all);
    }
}
