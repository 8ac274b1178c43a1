using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Model;
using Orleans.Replication.Serialization.Contracts;

namespace Orleans.Replication.Cluster.Contracts;

/// <summary>Asks the groups whether a declared state has any record.</summary>
internal sealed class RecordSearch(DataRoutes routes, [SiloClock] TimeProvider time)
{
    /// <summary>The time for all states together.</summary>
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(5);

    /// <summary>Returns for each state whether it may have a record. Leaves out a state whose groups have not answered.</summary>
    public async Task<Dictionary<StateAddress, bool>> SearchAsync(
        IReadOnlyList<DeclaredContract> states, CancellationToken cancellationToken)
    {
        Dictionary<StateAddress, bool> found = [];
        using var deadline = new CancellationTokenSource(Limit, time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(deadline.Token, cancellationToken);
        foreach (var state in states)
        {
            try
            {
                found[state.Address] = !await IsEmptyAsync(state, either.Token).ConfigureAwait(false);
            }
            catch (Exception error) when (error is ReplicationException or ArgumentException or OperationCanceledException)
            {
                // A shard has not answered, or its data is moving.
                cancellationToken.ThrowIfCancellationRequested();
            }
        }

        return found;
    }

    private async Task<bool> IsEmptyAsync(DeclaredContract state, CancellationToken cancellationToken)
    {
        var catalog = await routes.ReadCatalogAsync(cancellationToken).ConfigureAwait(false);
        var range = DataRange.Of(state.Place, state.Address.GrainType, state.Address.StateName);

        // During a migration, records can wait in another store, or under other keys.
        if (range?.Sample is not { } sample || catalog.PlaceOf(state.Place) is not { } place
            || catalog.Find(DataNames.Of(DataNames.MoveIn, state.Place)) is not null)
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
