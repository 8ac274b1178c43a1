using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Network.Rpc;

namespace Orleans.Replication.Data;

/// <summary>Raises the counters and times of groups to those of an import's source.</summary>
internal sealed class ImportClock(DataMap map, DataRoutes routes, EntryWriter writer, TimeProvider time)
{
    /// <summary>
    /// How far an import may put a group's time ahead of this silo's clock. All items, locks and leases of the group can
    /// expire that much earlier.
    /// </summary>
    private static readonly TimeSpan MaxLead = TimeSpan.FromSeconds(5);

    /// <summary>The clocks of two silos that work together differ by less.</summary>
    private static readonly TimeSpan ClockMargin = TimeSpan.FromMinutes(1);

    private IEnumerable<string> AllGroups =>
        map.Providers.SelectMany(provider => provider.Groups).Concat(map.StreamGroups).Append(ReplicationGroups.Default).Distinct();

    /// <exception cref="RpcException">The time is too far ahead. No group was changed.</exception>
    public async Task RaiseAsync(RaiseRequest request, CancellationToken cancellationToken)
    {
        var source = new DateTimeOffset(Math.Max(request.TimeTicks, request.CheckedTimeTicks), TimeSpan.Zero);
        var (lead, behind) = (source - time.GetUtcNow(), new List<string>());

        // Single entries whose own groups are ahead come from this cluster, where all tokens have risen anyway.
        // An export without entries still has the counter that its deleted locks have reached.
        var mayBeForeign = request.IsExport
            && (request.Groups.Count > 0 || await IsForeignAsync(request, cancellationToken).ConfigureAwait(false));
        foreach (var group in request.Groups)
        {
            var now = await ReadAsync(group, cancellationToken).ConfigureAwait(false);
            mayBeForeign |= now.Counter < request.Counter;
            if (now.Time < source && lead > MaxLead)
            {
                throw new RpcException(
                    FailureKind.Rejected,
                    $"The export has the time {source:u}, which is {lead.TotalSeconds:N0} seconds ahead of this silo; the limit is "
                    + $"{MaxLead.TotalSeconds}. With that time, other items and locks of group '{group}' would expire early. "
                    + "Add --keep-time to import it without raising the time.");
            }

            // A raise ends the history that watches read, so a group that is ahead already is left alone.
            if (now.Counter < request.Counter || (now.Time < source && lead > -ClockMargin))
                behind.Add(group);
        }

        if (mayBeForeign)
            await RaiseOthersAsync(request, cancellationToken).ConfigureAwait(false);
        foreach (var group in request.CheckedTimeTicks == 0 ? behind : [])
            await writer.CreateLoad(group).RaiseAsync(request.Counter, source, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>An export without its source is foreign if no group here has reached its counter.</summary>
    private async Task<bool> IsForeignAsync(RaiseRequest request, CancellationToken cancellationToken)
    {
        if (request.Sources.Count > 0)
            return request.Sources.Any(source => source != routes.ClientOf(ReplicationGroups.Default).Incarnation);
        var isForeign = true;
        await ForEachAsync(AllGroups, async group =>
            isForeign = isForeign && (await ReadAsync(group, cancellationToken).ConfigureAwait(false)).Counter < request.Counter)
            .ConfigureAwait(false);
        return isForeign;
    }

    /// <summary>A loaded value may hold a token that another group issues here, for example that of a lock in another shard.</summary>
    private Task RaiseOthersAsync(RaiseRequest request, CancellationToken cancellationToken) =>
        ForEachAsync(AllGroups.Except(request.Groups), async group =>
        {
            if ((await ReadAsync(group, cancellationToken).ConfigureAwait(false)).Counter < request.Counter)
                await writer.CreateLoad(group).RaiseAsync(request.Counter, groupTime: default, cancellationToken).ConfigureAwait(false);
        });

    private static async Task ForEachAsync(IEnumerable<string> names, Func<string, Task> step)
    {
        foreach (var name in names)
        {
            try
            {
                await step(name).ConfigureAwait(false);
            }
            catch (ReplicationConfigurationException)
            {
                // The group is in the catalog, but no longer in the settings. It issues no tokens.
            }
        }
    }

    private ValueTask<RecordPage> ReadAsync(string group, CancellationToken cancellationToken) => routes.ClientOf(group)
        .ScanAsync(new(Groups.States.IStatesTable.TableName, []), cancellationToken).FirstAsync(cancellationToken);
}
