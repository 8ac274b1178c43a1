using Orleans.Replication.Cluster.Migrations;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Storage.Migrations;

/// <summary>Judges stored rows: adds to <see cref="RowPlacement"/> what grains have done here since.</summary>
internal sealed class RowReview(MigratedRows rows, RowPlacement placement)
{
    private static readonly RowKind Hidden = new(
        "Conflict: the state was written or cleared here before its row arrived",
        "The grain uses this cluster's value. The row stays, as the grain sys.moved-row/ROW. Correct the states that matter.",
        IsConflict: true);

    /// <returns>A verdict for each row, in their order.</returns>
    public async Task<RowVerdict[]> JudgeAsync(IReadOnlyList<MigratedRow> page, CancellationToken cancellationToken)
    {
        var owners = await rows.FindStatesAsync(page.Select(row => row.Owner).OfType<StateId>(), cancellationToken).ConfigureAwait(false);
        var twins = await FindTwinsAsync(
            page.Where(row => placement.Format == OldKeys.AdoNet || placement.IsMistaken(row.Key)), cancellationToken).ConfigureAwait(false);
        var verdicts = new RowVerdict[page.Count];
        foreach (var (i, row) in page.Index())
        {
            var record = row.Owner is { } id ? owners[id] : null;
            var payload = row.PayloadWith(record);
            var verdict = row is { Owner: null, Payload: null } ? RowVerdict.Spare
                : await placement.JudgeAsync(row.Key, payload, twins.GetValueOrDefault(new(row.Key)), cancellationToken).ConfigureAwait(false);

            // A grain that has taken or changed the state has found it, with or without a declaration.
            var isFound = verdict.IsStranded ? record is not null && MigratedRow.HashOf(record) == 0 : row.IsShared || payload is null;
            verdicts[i] = verdict.Fault is not null && isFound && row.Owner is { } owner ? TakenBy(owner) : verdict;
        }

        await FindHiddenAsync(page, verdicts, cancellationToken).ConfigureAwait(false);
        return verdicts;
    }

    /// <summary>Returns, for each row that is stored under two keys, the other one.</summary>
    public async Task<Dictionary<IdSpan, byte[]>> FindTwinsAsync(IEnumerable<MigratedRow> page, CancellationToken cancellationToken)
    {
        var pairs = page.SelectMany(row => placement.TwinsOf(row.Key), (row, twin) => (Row: row, Twin: twin)).ToList();
        var found = await rows.FindAsync([.. pairs.Select(pair => pair.Twin)], cancellationToken).ConfigureAwait(false);
        return pairs.Where((pair, i) => found[i]?.Hash == pair.Row.Hash).DistinctBy(pair => new IdSpan(pair.Row.Key))
            .ToDictionary(pair => new IdSpan(pair.Row.Key), pair => pair.Twin);
    }

    private static RowVerdict TakenBy(StateId owner) =>
        new([new(new($"{owner.Grain.Type}", Class: "", KeyKinds.None, owner.Name), owner, IsExact: true)]);

    /// <summary>A grain looks for a waiting row only while its state has no record.</summary>
    private async Task FindHiddenAsync(IReadOnlyList<MigratedRow> page, RowVerdict[] verdicts, CancellationToken cancellationToken)
    {
        var waiting = page.Index().Where(row => row.Item.IsWaiting)
            .SelectMany(row => verdicts[row.Index].Readers.SelectMany(OldKeys.SpellingsOf), (row, state) => (row.Index, State: state)).ToList();
        var records = await rows.FindStatesAsync(waiting.Select(row => row.State), cancellationToken).ConfigureAwait(false);
        var suspects = waiting.FindAll(row => !rows.IsBlank(row.State, records[row.State])
            && MigratedRow.HashOf(records[row.State]) != MigratedRow.HashOf(page[row.Index].Payload));

        // The grain may have taken the row after the page was read.
        var now = await rows.FindAsync([.. suspects.Select(row => page[row.Index].Key)], cancellationToken).ConfigureAwait(false);
        foreach (var (index, state) in suspects.Where((_, i) => now[i] is { IsWaiting: true }))
            verdicts[index] = new([], Hidden, state.ToString());
    }
}
