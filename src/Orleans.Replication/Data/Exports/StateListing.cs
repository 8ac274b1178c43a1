using System.Runtime.CompilerServices;
using Orleans.Replication.Groups;

namespace Orleans.Replication.Data;

/// <summary>Reads the entries of the running cluster, from a silo or a client.</summary>
internal sealed class StateListing(DataRoutes routes, IServiceProvider services) : IStateListing
{
    public async IAsyncEnumerable<ListedState> ListAsync(
        StateFilter filter, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        ArgumentNullException.ThrowIfNull(filter);
        var reader = await OpenAsync(cancellationToken).ConfigureAwait(false);
        new RunningMigrations(reader.Map, services).RequireListable(filter);
        await foreach (var state in new ShownEntries(reader, services)
            .ListAsync(filter, cancellationToken).ConfigureAwait(false))
            yield return state;
    }

    /// <summary>Returns a reader for the current catalog. If data moves meanwhile, its former group refuses the reader.</summary>
    /// <exception cref="ReplicationUnavailableException">
    /// The group <c>default</c> has not answered, or has no catalog yet.
    /// </exception>
    public async Task<EntryReader> OpenAsync(CancellationToken cancellationToken)
    {
        var catalog = await routes.ReadCatalogAsync(cancellationToken).ConfigureAwait(false);
        return catalog.Version > 0
            ? new(DataMap.Of(catalog), (group, scan, stop) => routes.ClientOf(group).ScanAsync(scan, stop))
            : throw new ReplicationUnavailableException(
                "The cluster has no catalog of its data before its version is 3. 'status' shows what the version upgrade waits for.");
    }
}
