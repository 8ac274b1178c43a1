using Orleans.Replication.Cluster.Contracts;
using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Model;
using Orleans.Replication.Providers.StateRules.Indexes;
using Orleans.Replication.Raft;
using Orleans.Replication.Serialization.Contracts;

namespace Orleans.Replication.Providers.StateRules.Triggers;

/// <summary>Finds out whether states wait for a trigger. It needs no declaration, and works while the silo starts.</summary>
/// <param name="host">Null on a silo without a replica.</param>
internal sealed class TriggerIndexes(DataRoutes routes, [SiloClock] TimeProvider time, IReplicationHost? host = null) : ITriggerIndexes
{
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(5);

    public IEnumerable<TriggerRecord> ListLocal()
    {
        try
        {
            var main = host?.Groups.FirstOrDefault(group => group.Name == ReplicationGroups.Default);
            return main is null ? [] : [.. IndexHeader.AllIn(main.GetReader(IndexTable.TableName)).Select(NoteOf).OfType<TriggerRecord>()];
        }
        catch (GroupUnavailableException)
        {
            return [];
        }
    }

    public async Task<bool?> HasWaitingAsync(TriggerRecord trigger, CancellationToken cancellationToken)
    {
        using var deadline = new CancellationTokenSource(Limit, time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(deadline.Token, cancellationToken);
        try
        {
            return await ReadAsync(trigger, either.Token).ConfigureAwait(false);
        }
        catch (Exception error) when (error is ReplicationException or ArgumentException or OperationCanceledException)
        {
            // A shard has not answered, or its data is moving.
            cancellationToken.ThrowIfCancellationRequested();
            return null;
        }
    }

    private static TriggerRecord? NoteOf(IndexHeader header) => StateTrigger.NameIn(header.Name) is { } name
        ? new(header.Source.GrainType.ToString()!, header.Source.StateName, name)
        : null;

    private async Task<bool?> ReadAsync(TriggerRecord trigger, CancellationToken cancellationToken)
    {
        var key = new IndexKeys(StateTrigger.IndexPrefix + trigger.Name).Header;
        var main = routes.ClientOf(ReplicationGroups.Default);
        if (await main.FindAsync(IndexTable.TableName, key, cancellationToken).ConfigureAwait(false) is not { } record)
            return null;
        var header = IndexHeader.Decode(key, record.Value, record.Version);

        // A starting silo has no view of the catalog yet.
        var catalog = await routes.ReadCatalogAsync(cancellationToken).ConfigureAwait(false);
        var provider = header.Source.Provider;
        if (NoteOf(header) != trigger || catalog.PlaceOf(provider) is not { } place)
            return null;
        var isComplete = !new RunningMigrations(DataMap.Of(catalog), services: null).IsCopying(provider);
        var first = header.Keys.Entries([], end: null) with { MaxRecords = 1 };
        foreach (var group in DataMap.GroupsOf(catalog, place))
        {
            var part = await IndexPart.ReadAsync(routes.ClientOf(group), header, first, cancellationToken).ConfigureAwait(false);
            if (part.Positions.Count > 0)
                return true;
            isComplete &= part.Gap is null;
        }

        return isComplete ? false : null;
    }
}
