using Orleans.Replication.Cluster.Migrations;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Storage.Migrations.Upgrade;

/// <summary>
/// Repairs a move that release 0.2.0 has completed with rows that their grains do not find. It needs no old store, changes
/// no state, and can be repeated: a recovered row waits for its grain like any other.
/// </summary>
/// <param name="holds">True to only list the rows under a wrong key (<see cref="ForgottenClears"/>).</param>
internal sealed class RowRecovery(MigratedRows rows, RowPlacement placement, bool holds)
{
    private static readonly RowKind Uncertain = new(
        "An earlier release may have stored the row for another grain",
        "Check these grains. If one lacks its data and the old store exists, run the move again with the old provider's options.");

    private readonly RowReview _review = new(rows, placement);

    public async Task RunAsync(RowCensus census, CancellationToken cancellationToken)
    {
        var hasWrongKeys = !await HasRightKeyAsync(cancellationToken).ConfigureAwait(false);
        await foreach (var page in rows.ScanAsync(cancellationToken).ConfigureAwait(false))
        {
            var suspects = page.FindAll(row => row is { Hash: not 0, Expected: null } && (IsMistaken(row) || IsWithheld(row)));
            var owners = await rows.FindStatesAsync(suspects.Select(row => row.Owner).OfType<StateId>(), cancellationToken).ConfigureAwait(false);
            var twins = await _review.FindTwinsAsync(suspects.Where(IsMistaken), cancellationToken).ConfigureAwait(false);
            List<MigratedRow> recovered = [];
            foreach (var row in suspects.Where(row => !twins.ContainsKey(new(row.Key))))
            {
                if (row.PayloadWith(row.Owner is { } owner ? owners[owner] : null) is not { } payload)
                    census.List(Uncertain, OldRow.Describe(row.Key));
                else if (!IsMistaken(row))
                    recovered.AddRange(await ReleaseAsync(row, payload, cancellationToken).ConfigureAwait(false));
                else if (await FindRightKeyAsync(row, payload, census, cancellationToken).ConfigureAwait(false) is not { } key)
                    continue;
                else if (holds)
                    census.List(RowKind.Held, OldRow.Describe(key));
                else
                    recovered.Add(new(key, row.Hash) { Payload = payload });
            }

            await rows.PutAsync([.. recovered.DistinctBy(row => new IdSpan(row.Key))], cancellationToken).ConfigureAwait(false);
        }

        bool IsMistaken(MigratedRow row) => hasWrongKeys && !row.IsShared && placement.IsMistaken(row.Key);
    }

    /// <summary>True if <c>MapState</c> has given a row to one class, although it fits another one.</summary>
    private bool IsWithheld(MigratedRow row) => row is { Owner: { } owner, Payload: null } && placement.HasRival(row.Key, owner);

    /// <summary>Makes a withheld row available again, if another grain can read it.</summary>
    private async Task<MigratedRow[]> ReleaseAsync(MigratedRow row, byte[] payload, CancellationToken cancellationToken)
    {
        var readers = (await placement.JudgeAsync(row.Key, payload, cancellationToken).ConfigureAwait(false)).Readers;
        return readers.All(reader => reader.State == row.Owner) ? []
            : readers.Any(reader => reader.State == row.Owner) ? [row with { Payload = payload, IsShared = true }]
            : [row with { Payload = payload, Owner = null }];
    }

    /// <summary>A wrong format or hasher affects all keys. Beside a right key, an odd one is a leftover or another grain's.</summary>
    private async Task<bool> HasRightKeyAsync(CancellationToken cancellationToken)
    {
        await foreach (var page in rows.ScanAsync(cancellationToken).ConfigureAwait(false))
        {
            var right = page.FindAll(row => !placement.IsMistaken(row.Key) && placement.TwinsOf(row.Key).Any());
            if ((await _review.FindTwinsAsync(right, cancellationToken).ConfigureAwait(false)).Count < right.Count)
                return true;
        }

        return false;
    }

    private async Task<byte[]?> FindRightKeyAsync(MigratedRow row, byte[] payload, RowCensus census, CancellationToken cancellationToken)
    {
        List<byte[]> keys = [];
        foreach (var key in placement.TwinsOf(row.Key).DistinctBy(key => new IdSpan(key)))
        {
            if ((await placement.JudgeAsync(key, payload, cancellationToken).ConfigureAwait(false)).Readers.Count > 0)
                keys.Add(key);
        }

        // The review lists a row that has no reader under its own key.
        var own = await placement.JudgeAsync(row.Key, payload, cancellationToken).ConfigureAwait(false);
        if (!own.Readers.Any(reader => reader.IsExact))
            return keys is [var only] ? only : null;
        if (keys.Count > 0)
            census.List(Uncertain, OldRow.Describe(row.Key));
        return null;
    }
}
