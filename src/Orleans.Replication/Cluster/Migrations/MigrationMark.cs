using System.Security.Cryptography;
using System.Text;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Cluster.Migrations;

/// <summary>
/// The entry of a move in the catalog. Every silo has the catalog in memory. So silos without the move's setting know of it too,
/// and a provider that has never moved pays nothing.
/// </summary>
/// <param name="name">The name of the move.</param>
internal sealed class MigrationMark(DataRoutes routes, string name)
{
    private const string Copying = "copying";
    private const string Copied = "copied";

    public string Name => name;

    /// <summary>The provider's name in the catalog.</summary>
    public string Provider => DataNames.Split(name).Name;

    public bool IsMoveIn => DataNames.KindOf(name) == DataNames.MoveIn;

    /// <summary>True once the move has begun.</summary>
    public bool Exists => Entry is not null;

    /// <summary>True once the cluster has all rows of the old store. It then never reads them through again.</summary>
    public bool IsCopied => Entry?.Places[0] == Copied;

    /// <summary>True if release 0.2.0 has completed the move. It did not check that grains find the rows.</summary>
    public bool IsUnchecked => Entry is { IsChecked: false } entry && entry.Places[0] == Copied;

    /// <summary>The old store that <see cref="IsCopied"/> is about (<see cref="StoreOf"/>); empty if there is none.</summary>
    public string Store => Entry?.Store ?? "";

    /// <summary>The format of the old store's keys; null for other moves.</summary>
    public string? KeyFormat => Entry?.Serializers.FirstOrDefault();

    /// <summary>Why a silo without the setting cannot serve all data of an unfinished move in.</summary>
    public string MissingSetting =>
        $"'{name}' has not copied all data yet, and this silo has no setting for the old store. Add the setting again. To give "
        + $"the rest of the data up instead: orleans-replication catalog forget {DataNames.ForShell(name)} --at ADDRESS";

    /// <summary>The providers with data of grains that have no move out.</summary>
    public IEnumerable<string> Staying => routes.View.Catalog.Entries.Select(entry => entry.Name).Where(provider =>
        DataNames.KindOf(provider) is DataNames.Storage or DataNames.Reminders or DataNames.Journals or DataNames.DurableJournals
            or DataNames.Transactions && !Out(routes, provider).Exists);

    private CatalogEntry? Entry => routes.View.Catalog.Find(name);

    /// <param name="provider">The provider's name in the catalog.</param>
    public static MigrationMark In(DataRoutes routes, string provider) => new(routes, DataNames.Of(DataNames.MoveIn, provider));

    /// <inheritdoc cref="In"/>
    public static MigrationMark Out(DataRoutes routes, string provider) => new(routes, DataNames.Of(DataNames.MoveOut, provider));

    /// <summary>Identifies an old store, without showing its address.</summary>
    public static string StoreOf(string? serviceId, string address) => Hash($"{serviceId}\n{address}");

    public static bool IsCopying(CatalogEntry? entry) => entry?.Places[0] == Copying;

    /// <summary>Returns the names of the moves in that have not copied all data.</summary>
    public static IEnumerable<string> UnfinishedIn(CatalogContent catalog) => catalog.Entries
        .Where(entry => DataNames.KindOf(entry.Name) == DataNames.MoveIn && IsCopying(entry)).Select(entry => entry.Name);

    /// <summary>
    /// Returns a text that changes when a move in begins, no longer needs its old store, or gets another one.
    /// </summary>
    /// <param name="needing">The result of <see cref="OldStoreNeed.Find"/>.</param>
    /// <returns>Empty without a move in.</returns>
    public static string StampOf(CatalogContent catalog, IReadOnlyList<string> needing)
    {
        var moves = catalog.Entries.Where(entry => DataNames.KindOf(entry.Name) == DataNames.MoveIn)
            .Select(entry => $"{entry.Name} {(needing.Contains(entry.Name) ? Copying : Copied)} {entry.Store} "
                + entry.Serializers.FirstOrDefault());
        return string.Join('\n', moves.Order(StringComparer.Ordinal)) is [_, ..] all ? Hash(all) : "";
    }

    /// <summary>True if the cluster has all rows of this store.</summary>
    public bool HasCopied(string store, string? keyFormat) => Entry is { } entry && entry.Places[0] == Copied && Has(entry, store, keyFormat);

    /// <summary>Waits until this silo's catalog can be trusted. Call it before the properties decide anything.</summary>
    public Task ConfirmAsync(bool isWrite, CancellationToken cancellationToken) =>
        routes.View.IsConfirmed ? Task.CompletedTask : routes.ConfirmAsync(isWrite, cancellationToken);

    /// <summary>Adds the entry, unless another silo has done so.</summary>
    /// <param name="prepare">Runs before the entry is added. Throws to prevent that. Null if there is nothing to copy.</param>
    public async Task AddAsync(string? keyFormat, string store, Func<Task>? prepare, CancellationToken cancellationToken)
    {
        while (!Exists)
        {
            var catalog = await routes.ReadCatalogAsync(cancellationToken).ConfigureAwait(false);
            if (catalog.Version == 0)
            {
                throw new ReplicationUnavailableException(
                    $"'{name}' cannot begin before the cluster version is 3. 'status' shows what the version upgrade waits for.");
            }

            if (catalog.Find(name) is null)
            {
                await (prepare?.Invoke() ?? Task.CompletedTask).ConfigureAwait(false);
                var entry = new CatalogEntry
                {
                    Name = name,
                    Generation = 1,
                    Places = { prepare is null ? Copied : Copying },
                    Added = catalog.Version,
                    IsChecked = prepare is null,
                };
                entry.Store = store;
                if (keyFormat is not null)
                    entry.Serializers.Add(keyFormat);
                await PutAsync(catalog, entry, cancellationToken).ConfigureAwait(false);
            }

            await routes.RefreshAsync(cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Sets <see cref="IsCopied"/>, unless the move has begun again with another store.</summary>
    public Task SetCopiedAsync(string store, string? keyFormat, CancellationToken cancellationToken) =>
        SetAsync(entry => Has(entry, store, keyFormat) && entry.Places[0] != Copied, Copied, store, keyFormat, cancellationToken);

    /// <summary>Begins the move again, with another store or key format.</summary>
    public Task ReopenAsync(string store, string? keyFormat, CancellationToken cancellationToken) =>
        SetAsync(entry => !Has(entry, store, keyFormat), Copying, store, keyFormat, cancellationToken);

    private static string Hash(string text) => Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(text)), 0, 8);

    private static bool Has(CatalogEntry entry, string store, string? keyFormat) =>
        entry.Store == store && entry.Serializers.FirstOrDefault() == keyFormat;

    private async Task SetAsync(
        Func<CatalogEntry, bool> isDue, string phase, string store, string? keyFormat, CancellationToken cancellationToken)
    {
        while (Entry is { } known && isDue(known))
        {
            var catalog = await routes.ReadCatalogAsync(cancellationToken).ConfigureAwait(false);
            if (catalog.Find(name)?.Clone() is { } entry && isDue(entry))
            {
                (entry.Places[0], entry.Store, entry.IsChecked) = (phase, store, phase == Copied);
                if (keyFormat is not null)
                    entry.Serializers[0] = keyFormat;
                await PutAsync(catalog, entry, cancellationToken).ConfigureAwait(false);
            }

            await routes.RefreshAsync(cancellationToken).ConfigureAwait(false);
        }
    }

    private ValueTask<CommandResult> PutAsync(CatalogContent catalog, CatalogEntry entry, CancellationToken cancellationToken) =>
        routes.ClientOf(ReplicationGroups.Default).ProposeAsync(CatalogTable.Change(catalog, new() { Put = { entry } }), cancellationToken);
}
