using Orleans.Replication.Cluster.Migrations;

namespace Orleans.Replication.Providers.Storage.Migrations.Upgrade;

/// <summary>
/// The rows of a migration that <see cref="MigrationMark.IsUnchecked">release 0.2.0 has completed</see>. Such a row may be stored
/// under a wrong key, or for a wrong grain. For any other migration, each answer is "no", and nothing is read.
/// </summary>
internal sealed class UncheckedRows(StateMigrations moves)
{
    /// <summary>True if the row of a state is stored under a wrong key.</summary>
    public async Task<bool> HasMisplacedAsync(StateId state, CancellationToken cancellationToken) =>
        moves.InMark is { IsUnchecked: true, KeyFormat: { } format }
        && OldKeys.Mistaken(format, state) is { } key
        && await moves.Rows.FindAsync(key, cancellationToken).ConfigureAwait(false) is not null;

    /// <summary>True if a state may get a row from the <see cref="RowRecovery"/>, and so must not start empty yet.</summary>
    /// <param name="row">The row under the right key of the state, if there is one.</param>
    public async Task<bool> MayBeRecoveredAsync(StateId state, MigratedRow? row, CancellationToken cancellationToken) => row is null
        ? await HasMisplacedAsync(state, cancellationToken).ConfigureAwait(false)
        : moves.InMark is { IsUnchecked: true, KeyFormat: not null } && row.Payload is null && row.Owner != state;

    /// <summary>Returns the other keys under which the old store may have a recovered row.</summary>
    public IEnumerable<byte[]> FormerKeysOf(byte[] key) => moves.InMark.IsUnchecked ? moves.Placement.TwinsOf(key) : [];

    /// <summary>True until a review has run the <see cref="RowRecovery"/> to its end.</summary>
    public async Task<bool> NeedRecoveryAsync(CancellationToken cancellationToken) =>
        moves.InMark.IsUnchecked
        && !(await MigrationTable.ReadAsync(moves.Routes, moves.InMark.Name, cancellationToken).ConfigureAwait(false)).IsReviewed;

    public async Task RecoverAsync(RowCensus census, CancellationToken cancellationToken)
    {
        if (!moves.InMark.IsUnchecked)
            return;
        var holds = await moves.Clears.HoldsAsync(moves.InMark.Store, cancellationToken).ConfigureAwait(false);
        await new RowRecovery(moves.Rows, moves.Placement, holds).RunAsync(census, cancellationToken).ConfigureAwait(false);
    }
}
