using System.Runtime.CompilerServices;
using Orleans.Replication.Data;
using Orleans.Runtime;

namespace Orleans.Replication.Cli;

/// <summary>The entries that differ between two backups, and that the operator has selected.</summary>
/// <param name="filters">One for each <c>--type</c>.</param>
/// <param name="grain">If set, only the entries of this grain.</param>
/// <param name="listed">If set, only the entries in this list.</param>
internal sealed class RevertSelection(EntryReader good, EntryReader bad, List<StateFilter> filters, GrainId? grain, GrainList? listed)
{
    private readonly List<BackupDifference> _differences = filters.ConvertAll(filter => new BackupDifference(good, bad, filter, grain));

    public EntryReader Good => good;

    public EntryReader Bad => bad;

    public GrainList? Listed => listed;

    /// <inheritdoc cref="BackupDifference.RequireComplete"/>
    public void RequireComplete(IEnumerable<string> needed) => _differences[0].RequireComplete(needed);

    /// <summary>Returns each entry once, in pages that are not empty.</summary>
    /// <exception cref="ArgumentException">At the end: a type or a listed grain is in none of the backups.</exception>
    public async IAsyncEnumerable<List<ChangedEntry>> FindAsync([EnumeratorCancellation] CancellationToken cancellationToken)
    {
        // Selections overlap if one has a generic type, and another one has that type with its arguments.
        List<Func<EntryId, bool>> earlier = [];
        foreach (var difference in _differences)
        {
            await foreach (var page in difference.FindAsync(cancellationToken).ConfigureAwait(false))
            {
                page.RemoveAll(entry => listed?.Selects(entry.Id) == false || earlier.Exists(selects => selects(entry.Id)));
                if (page.Count > 0)
                    yield return page;
            }

            earlier.Add(EntryReader.MatcherOf(difference.Filter, grain: null));
        }

        RequireSelected();
        if (listed is not null)
            await listed.RequireKnownAsync(good, bad, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>A mistyped one of several types would leave one side of each transfer.</summary>
    private void RequireSelected()
    {
        if (_differences.Find(difference => !difference.HasSelected) is not { } empty)
            return;
        var type = _differences.Count > 1 ? $" with --type {empty.Filter.GrainType}" : "";
        var advice = NameAdvice.For(bad.Map, empty.Filter, grain);
        throw new ArgumentException(
            $"Neither backup has an entry that fits the selection{type}. "
            + (advice.Length > 0 ? advice : "'state list --from BACKUP' shows the names."));
    }
}
