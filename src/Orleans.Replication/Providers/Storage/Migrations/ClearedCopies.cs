using Orleans.Replication.Raft;

namespace Orleans.Replication.Providers.Storage.Migrations;

/// <summary>
/// Removes the value of a cleared state from the rows of a move in, as a clear in the old store would have. Providers
/// that shared that store each have a copy of the row. Another provider's copy goes only if it has the same key and
/// hash, and no class of that provider fits it. The rows keep their hashes, so no comparison copies them again.
/// </summary>
/// <param name="providers">All storage providers of this silo.</param>
internal sealed class ClearedCopies(StateMigrations own, IReadOnlyList<StateMigrations> providers)
{
    private IEnumerable<StateMigrations> Neighbors => providers.Where(other =>
        other != own && other.InMark.KeyFormat == own.InMark.KeyFormat && other.InMark.Store == own.InMark.Store);

    /// <summary>Runs after a state was cleared, or may have been. Does not fail, because the clear has taken effect.</summary>
    public async Task DropAsync(StateId state, CancellationToken cancellationToken)
    {
        try
        {
            if (await own.Rows.FindAsync(state, cancellationToken).ConfigureAwait(false) is not { } row
                || !await IsClearedCopyAsync(state, row, cancellationToken).ConfigureAwait(false))
                return;
            if (row.Payload is not null)
            {
                await own.Rows.PutAsync(
                    [row with { Owner = state, Payload = null, IsShared = false, Expected = null }], cancellationToken)
                    .ConfigureAwait(false);
            }

            foreach (var other in Neighbors.Where(other => row.Hash != 0 && !other.Known.Fits(other.Provider, row.Key)))
                await DropFromAsync(other, state, row, cancellationToken).ConfigureAwait(false);
        }
        catch (ReplicationException)
        {
            // The owner never reads the payload again. Its next clear tries again.
        }
    }

    /// <summary>
    /// Drops this provider's copies of states that were cleared in another one: before the copy arrived, or under an
    /// earlier release.
    /// </summary>
    public async Task CatchUpAsync(IReadOnlyList<MigratedRow> page, CancellationToken cancellationToken)
    {
        foreach (var other in Neighbors)
        {
            var spare = page.Where(row => row.IsWaiting && !own.Known.Fits(own.Provider, row.Key)).ToList();
            var theirs = await other.Rows.FindAsync([.. spare.Select(row => row.Key)], cancellationToken).ConfigureAwait(false);
            var taken = spare.Zip(theirs)
                .Where(pair => pair.Second is { Owner: not null, Payload: null } row && row.Hash == pair.First.Hash)
                .Select(pair => (Row: pair.First, Owner: pair.Second!.Owner!.Value)).ToList();
            var states =
                await other.Rows.FindStatesAsync(taken.Select(one => one.Owner), cancellationToken).ConfigureAwait(false);
            var cleared = taken.Where(
                one => MigratedRow.HashOf(states[one.Owner]) == 0 && !other.Rows.IsBlank(one.Owner, states[one.Owner]));
            await own.Rows.PutAsync([.. cleared.Select(one => one.Row with { Payload = null })], cancellationToken)
                .ConfigureAwait(false);
        }
    }

    /// <summary>True if the row has the value of this state, and the state is cleared.</summary>
    private async Task<bool> IsClearedCopyAsync(StateId state, MigratedRow row, CancellationToken cancellationToken)
    {
        // An import can bring a row whose owner was chosen by its key alone.
        var owns = row.IsWaiting
            ? (await own.Owners.FindAsync(row, typeOf: null, cancellationToken).ConfigureAwait(false))?.State == state
            : row.Owner == state
                && !(row.IsShared && await own.Owners.CanReadAsync(state, row, cancellationToken).ConfigureAwait(false) == false);
        return owns
            && await own.Rows.Records.FindAsync(own.Rows.KeyOf(state), cancellationToken).ConfigureAwait(false) is { } record
            && MigratedRow.HashOf(record) == 0;
    }

    private async Task DropFromAsync(StateMigrations other, StateId state, MigratedRow row, CancellationToken cancellationToken)
    {
        if (await other.Rows.FindAsync(row.Key, cancellationToken).ConfigureAwait(false) is not { } copy
            || copy.Hash != row.Hash)
            return;
        if (copy.IsWaiting)
        {
            await other.Rows.PutAsync([copy with { Payload = null }], cancellationToken).ConfigureAwait(false);
            return;
        }

        // While no silo had the class, each provider has made a state of the row. A move out would pass a tombstone on.
        var key = other.Rows.KeyOf(state);
        if (copy is { IsShared: false, Expected: null } && copy.Owner == state && !other.HasMoveOut
            && own.Known.Fits(own.Provider, row.Key)
            && await other.Rows.Records.FindAsync(key, cancellationToken).ConfigureAwait(false) is StateRecord record
            && MigratedRow.HashOf(record) == row.Hash)
            await other.Rows.Records.PutAsync([(key, GrainRecord.Tombstone, record.Version)], cancellationToken)
                .ConfigureAwait(false);
    }
}
