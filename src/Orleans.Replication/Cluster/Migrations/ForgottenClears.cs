using Orleans.Replication.Groups;

namespace Orleans.Replication.Cluster.Migrations;

/// <summary>
/// Knows whether a provider has ever removed an entry without a trace. A later move in cannot tell such an entry from one
/// that never existed. So it holds its new rows back until an operator accepts them.
/// </summary>
/// <param name="mark">The mark of the provider's move in, which may not exist.</param>
/// <param name="deletes">True if a grain's clear leaves no record. Release 0.2.0 has not noted such clears.</param>
internal sealed class ForgottenClears(DataRoutes routes, MigrationMark mark, bool deletes)
{
    private readonly Lock _lock = new();
    private Task<bool>? _noting;

    /// <summary>Runs before a removal that leaves no trace. Sends requests only until one has succeeded.</summary>
    /// <exception cref="ReplicationUnavailableException">The provider has moved in, and the note is not stored.</exception>
    public async Task NoteAsync(CancellationToken cancellationToken)
    {
        if (routes.View.Catalog.Version == 0)
            return;
        Task<bool> noting;
        lock (_lock)
        {
            if (_noting is null or { IsCompleted: true, Result: false })
                _noting = Task.Run(TryStoreAsync, CancellationToken.None);
            noting = _noting;
        }

        // A provider that has never moved must not depend on the group 'default'.
        if (mark.Exists && !await noting.WaitAsync(cancellationToken).ConfigureAwait(false))
            throw new ReplicationUnavailableException($"Nothing was removed: the group 'default' has not recorded it for '{mark.Name}'.");
    }

    /// <summary>Runs before the move begins again. Its mark then no longer shows that release 0.2.0 has served.</summary>
    public Task KeepDoubtAsync(CancellationToken cancellationToken) =>
        deletes && mark.IsUnchecked ? StoreAsync(cancellationToken) : Task.CompletedTask;

    /// <summary>True if new rows of a store must wait for the acceptance of <see cref="RowKind.Held"/>.</summary>
    public async Task<bool> HoldsAsync(string store, CancellationToken cancellationToken)
    {
        var isUnknown = deletes && mark.IsUnchecked;
        var progress = await MigrationTable.ReadAsync(routes, mark.Name, cancellationToken).ConfigureAwait(false);
        return (isUnknown || progress.HasForgotten) && !progress.HasReleased(store);
    }

    private async Task<bool> TryStoreAsync()
    {
        try
        {
            await StoreAsync(CancellationToken.None).ConfigureAwait(false);
            return true;
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            // The next removal tries again.
            return false;
        }
    }

    private async Task StoreAsync(CancellationToken cancellationToken) =>
        await MigrationTable.ChangeAsync(routes, mark.Name, Acceptance.HoldAgain, cancellationToken).ConfigureAwait(false);
}
