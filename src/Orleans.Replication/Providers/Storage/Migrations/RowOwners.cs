namespace Orleans.Replication.Providers.Storage.Migrations;

/// <summary>
/// Decides whose a waiting row is, for changes that do not come from its grain. The key alone does not tell: in SQL, the
/// rows of all classes with Guid keys and the same state name look alike, and a class may not be deployed yet.
/// </summary>
internal sealed class RowOwners(StateMigrations moves, PayloadCheck payloads)
{
    /// <summary>
    /// Returns the only state that fits the key of a row and can read it. A class whose type this silo does not know may be
    /// able to read it, so it is a rival. It is the owner only if the key names its grain type and its state.
    /// </summary>
    /// <param name="typeOf">Knows the types of further states, whose classes this silo does not host.</param>
    /// <returns>Null if there is no such state in this provider.</returns>
    public async ValueTask<RowReader?> FindAsync(MigratedRow row, Func<StateId, Type?>? typeOf, CancellationToken cancellationToken)
    {
        List<(RowReader Reader, bool MayOwn)> able = [];
        foreach (var reader in moves.Known.ReadersOf(row.Key))
        {
            var isHere = moves.Known.IsIn(moves.Provider, reader);
            var type = isHere ? moves.Declarations.TypeOf(moves.Provider, reader.State) ?? typeOf?.Invoke(reader.State) : null;
            if (await payloads.FindErrorAsync(type, row.Payload, cancellationToken).ConfigureAwait(false) is null)
                able.Add((reader, isHere && reader.IsExact && (type is not null || moves.InMark.KeyFormat == OldKeys.Redis)));
        }

        return able.TrueForAll(one => one.Reader.State == able[0].Reader.State)
            && able.FindAll(one => one.MayOwn) is [var owner, ..]
            ? owner.Reader
            : null;
    }

    /// <returns>Null if this silo does not know the type of the state.</returns>
    public async ValueTask<bool?> CanReadAsync(StateId state, MigratedRow row, CancellationToken cancellationToken) =>
        moves.Declarations.TypeOf(moves.Provider, state) is { } type
            ? await payloads.FindErrorAsync(type, row.Payload, cancellationToken).ConfigureAwait(false) is null
            : null;

    /// <summary>Gives a state its row as a read of its grain would, but never a row that it may be unable to read.</summary>
    /// <inheritdoc cref="FindAsync" path="/param"/>
    public async Task PlaceAsync(StateId state, Func<StateId, Type?>? typeOf, CancellationToken cancellationToken)
    {
        if (state.Grain.Type == MigratedRow.Type
            || await moves.Rows.FindAsync(state, cancellationToken).ConfigureAwait(false) is not { } row
            || (row.Expected is null && (row.Payload is null || row.Owner == state)))
            return;
        var owns = row.IsWaiting && (await FindAsync(row, typeOf, cancellationToken).ConfigureAwait(false))?.State == state;
        if (!owns && row.Owner != state && await CanReadAsync(state, row, cancellationToken).ConfigureAwait(false) != true)
            return;
        await moves.FetchAsync(state, cancellationToken).ConfigureAwait(false);

        // The state had a record already, which hides the row. The row keeps its payload for an operator.
        if (owns && await moves.Rows.FindAsync(state, cancellationToken).ConfigureAwait(false) is { IsWaiting: true } hidden)
            await moves.Rows.PutAsync([hidden with { Owner = state, IsShared = true }], cancellationToken).ConfigureAwait(false);
    }
}
