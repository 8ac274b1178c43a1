using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Cluster.Stores;

/// <summary>
/// The entry of a move in the catalog. Every silo has the catalog in memory. So silos without the move's setting know of it too,
/// and a provider that has never moved pays nothing.
/// </summary>
/// <param name="name">The name of the move.</param>
internal sealed class MoveMark(DataRoutes routes, string name)
{
    private const string Copying = "copying";
    private const string Copied = "copied";

    public string Name => name;

    public bool IsMoveIn => DataNames.KindOf(name) == DataNames.MoveIn;

    /// <summary>True once the move has begun.</summary>
    public bool Exists => Entry is not null;

    /// <summary>True once the cluster has all rows of the old store. It then never reads them through again.</summary>
    public bool IsCopied => Entry?.Places[0] == Copied;

    /// <summary>The format of the old store's keys; null for other moves.</summary>
    public string? KeyFormat => Entry?.Serializers.FirstOrDefault();

    /// <summary>Why a silo without the setting cannot serve all data of an unfinished move in.</summary>
    public string MissingSetting =>
        $"'{name}' has not copied all data yet, and this silo has no setting for the old store. Add the setting again. To give "
        + $"the rest of the data up instead: orleans-replication catalog forget {CatalogConflict.ForShell(name)} --at ADDRESS";

    private CatalogEntry? Entry => routes.View.Catalog.Find(name);

    /// <param name="provider">The provider's name in the catalog.</param>
    public static MoveMark In(DataRoutes routes, string provider) => new(routes, DataNames.Of(DataNames.MoveIn, provider));

    /// <inheritdoc cref="In"/>
    public static MoveMark Out(DataRoutes routes, string provider) => new(routes, DataNames.Of(DataNames.MoveOut, provider));

    /// <summary>Waits until this silo's catalog can be trusted. Call it before the properties decide anything.</summary>
    public Task ConfirmAsync(bool isWrite, CancellationToken cancellationToken) =>
        routes.View.IsConfirmed ? Task.CompletedTask : routes.ConfirmAsync(isWrite, cancellationToken);

    /// <summary>Adds the entry, unless another silo has done so.</summary>
    /// <param name="prepare">Runs before the entry is added. Throws to prevent that. Null if there is nothing to copy.</param>
    public async Task AddAsync(string? keyFormat, Func<Task>? prepare, CancellationToken cancellationToken)
    {
        while (!Exists)
        {
            var catalog = await routes.ReadCatalogAsync(cancellationToken).ConfigureAwait(false);
            if (catalog.Version == 0)
            {
                throw new ReplicationUnavailableException(
                    $"'{name}' cannot begin before the cluster version is 3. 'status' shows what the rise waits for.");
            }

            if (catalog.Find(name) is null)
            {
                await (prepare?.Invoke() ?? Task.CompletedTask).ConfigureAwait(false);
                var entry = new CatalogEntry { Name = name, Generation = 1, Places = { prepare is null ? Copied : Copying }, Added = catalog.Version };
                if (keyFormat is not null)
                    entry.Serializers.Add(keyFormat);
                await PutAsync(catalog, entry, cancellationToken).ConfigureAwait(false);
            }

            await routes.RefreshAsync(cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Sets <see cref="IsCopied"/>.</summary>
    public async Task SetCopiedAsync(CancellationToken cancellationToken)
    {
        while (Exists && !IsCopied)
        {
            var catalog = await routes.ReadCatalogAsync(cancellationToken).ConfigureAwait(false);
            if (catalog.Find(name)?.Clone() is { } entry && entry.Places[0] != Copied)
            {
                entry.Places[0] = Copied;
                await PutAsync(catalog, entry, cancellationToken).ConfigureAwait(false);
            }

            await routes.RefreshAsync(cancellationToken).ConfigureAwait(false);
        }
    }

    private ValueTask<CommandResult> PutAsync(CatalogContent catalog, CatalogEntry entry, CancellationToken cancellationToken) =>
        routes.ClientOf(ReplicationGroups.Default).ProposeAsync(CatalogTable.Change(catalog, new() { Put = { entry } }), cancellationToken);
}
