using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Model;
using Orleans.Replication.Serialization.Contracts;

namespace Orleans.Replication.Cluster.Contracts;

/// <summary>Asks the groups whether a state or a provider has any record.</summary>
internal sealed class RecordSearch(DataRoutes routes, [SiloClock] TimeProvider time)
{
    /// <summary>The time for all states together.</summary>
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(5);

    /// <summary>Returns for each state whether it may have a record. Leaves out a state whose groups have not answered.</summary>
    /// <param name="states">Each with the name of its provider in the catalog.</param>
    public async Task<Dictionary<StateAddress, bool>> SearchAsync(
        IReadOnlyList<(StateAddress Address, string Place)> states, CancellationToken cancellationToken)
    {
        Dictionary<StateAddress, bool> found = [];
        using var deadline = new CancellationTokenSource(Limit, time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(deadline.Token, cancellationToken);
        foreach (var (address, place) in states)
        {
            try
            {
                found[address] = !await IsEmptyAsync(address, place, either.Token).ConfigureAwait(false);
            }
            catch (Exception error) when (error is ReplicationException or ArgumentException or OperationCanceledException)
            {
                // A shard has not answered, or its data is moving.
                cancellationToken.ThrowIfCancellationRequested();
            }
        }

        return found;
    }

    /// <summary>False only if a provider certainly has no record.</summary>
    public async Task<bool> MayHaveAnyAsync(string provider, CancellationToken cancellationToken)
    {
        var all = new StateAddress(GrainType: "", StateName: "", provider);
        var found = await SearchAsync([(all, provider)], cancellationToken).ConfigureAwait(false);
        return found.GetValueOrDefault(all, true);
    }

    private async Task<bool> IsEmptyAsync(StateAddress state, string provider, CancellationToken cancellationToken)
    {
        var catalog = await routes.ReadCatalogAsync(cancellationToken).ConfigureAwait(false);
        var range = DataRange.Of(provider, state.GrainType, state.StateName);

        // During a migration, records can wait in another store, or under other keys.
        if (range?.Sample is not { } sample || catalog.PlaceOf(provider) is not { } place
            || catalog.Find(DataNames.Of(DataNames.MoveIn, provider)) is not null)
            return false;
        foreach (var group in ShardSets.GroupsOf(place, catalog.CountOf(place)))
        {
            foreach (var table in range.Tables.Where(name => name != Groups.ReadLeases.ReadLeaseTable.TableName))
            {
                var scan = new RecordScan(table, [new(sample.Prefix, RecordRange.Prefix(sample.Prefix).End, sample.Records)])
                {
                    ValuesAfter = RecordScan.NoValues,
                };
                var records = await routes.ClientOf(group).ScanAsync(scan, cancellationToken).SelectMany(page => page.Records)
                    .ToListAsync(cancellationToken).ConfigureAwait(false);
                if (records.Count >= sample.Records || records.Exists(record => range.Contains(record.Key.Span)))
                    return false;
            }
        }

        return true;
    }
}
