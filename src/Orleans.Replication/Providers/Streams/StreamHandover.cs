using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.Collections;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Model;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Providers.Streams;

/// <summary>Prepares the change of the catalog that gives a stream provider another place, so that no undelivered event stays behind.</summary>
/// <remarks>
/// A gate stops the publishers before the last check. Its step is above the version of the catalog, and it opens only after that
/// version has changed. Then either the fence is written first, or the planned change can no longer succeed. So a crash needs no repair.
/// </remarks>
/// <param name="catalog">The catalog from which the change is planned.</param>
/// <param name="name">The provider's name in the catalog.</param>
internal sealed class StreamHandover(CatalogContent catalog, string name, IServiceProvider services)
{
    private const int SubscribersAtOnce = 32;

    private readonly DataRoutes _routes = services.GetRequiredService<DataRoutes>();
    private readonly TimeProvider _time = SiloTime.Of(services);
    private readonly string _from = catalog.PlaceOf(name)!;

    /// <exception cref="ArgumentException">The provider must keep its place.</exception>
    /// <exception cref="ReplicationException">A group has not answered.</exception>
    public async Task PrepareAsync(string to, CancellationToken cancellationToken)
    {
        var cluster = services.GetService<IReplicationHost>()?.GetGroup(ReplicationGroups.Default)
            ?? throw Refuse("Only a silo with a replica can change its place.");
        if (catalog.FindMoveWithQueues() is { } moved)
            throw Refuse($"The move of '{moved.Name}' may take events along. Wait for its end.");

        // With a forgotten group, the operator has given its events up.
        if (to == _from || !Exists(_from))
            return;

        // Most refusals need not stop the publishers.
        await RequireDeliveredAsync(to, cancellationToken).ConfigureAwait(false);
        if (Exists(to))
            await CopySubscribersAsync(to, cancellationToken).ConfigureAwait(false);
        if (catalog.Find(name)!.Aliases.Contains(to))
            await CopyCountAsync(to, cancellationToken).ConfigureAwait(false);
        try
        {
            var hold = MoveGates.Set(new() { Provider = name, State = GateState.Held, Step = catalog.Version + 1 });
            var held = await Task.WhenAll(GroupsOf(_from).Select(group => group.ProposeAsync(hold, cancellationToken).AsTask()))
                .ConfigureAwait(false);
            if (held.Any(result => result.Status != CommandStatus.Ok))
            {
                await GiveUpAsync(cancellationToken).ConfigureAwait(false);
                return;
            }

            await RequireDeliveredAsync(to, cancellationToken).ConfigureAwait(false);
            var counter = (await Task.WhenAll(GroupsOf(_from).Select(CounterAsync)).ConfigureAwait(false)).Max();
            await Task.WhenAll((Exists(to) ? GroupsOf(to) : []).Select(group => RaiseAsync(group, counter))).ConfigureAwait(false);
        }
        catch (Exception error) when (error is ArgumentException or ReplicationException)
        {
            await GiveUpAsync(cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            throw;
        }

        async Task<long> CounterAsync(IGroupClient group) => (await group
            .ScanAsync(new(ICollectionsTable.TableName, []), cancellationToken).FirstAsync(cancellationToken).ConfigureAwait(false)).Counter;

        // Sequence tokens follow the counter of their group.
        async Task RaiseAsync(IGroupClient group, long counter)
        {
            if (await CounterAsync(group).ConfigureAwait(false) >= counter)
                return;
            await new BulkLoad(group, cluster.Settings.MaxCommandBytes, _time) { Patience = TimeSpan.Zero }
                .RaiseAsync(counter, groupTime: default, cancellationToken).ConfigureAwait(false);
        }
    }

    private async Task<LogPage[]> ReadLogsAsync(CancellationToken cancellationToken)
    {
        var count = await EventLogs.ReadCountAsync(Open(_from, EventLogs.LayoutName), ReadConsistency.Linearizable, cancellationToken)
            .ConfigureAwait(false);
        return await Task.WhenAll(Enumerable.Range(0, count).Select(number => Open(_from, EventLogs.NameOf(number))
            .ReadAsync(0, 0, 1, ReadConsistency.Linearizable, cancellationToken).AsTask())).ConfigureAwait(false);
    }

    /// <summary>Changes the version of the catalog, so that the planned change fails, and the gates open.</summary>
    private async Task GiveUpAsync(CancellationToken cancellationToken) => await _routes.ClientOf(ReplicationGroups.Default)
        .ProposeAsync(CatalogTable.Change(catalog, new()), cancellationToken).ConfigureAwait(false);

    private async Task RequireDeliveredAsync(string to, CancellationToken cancellationToken)
    {
        var logs = await ReadLogsAsync(cancellationToken).ConfigureAwait(false);
        var count = logs.Length;
        if (!Exists(to) && (count > 0 || catalog.Find(name)!.Left.Count > 0))
            throw Refuse($"The cluster has no group or shard set '{to}'. Add it to the settings of all silos first.");
        if (logs.Count(log => Math.Max(log.Consumed, log.Extent.FirstOffset) < log.Extent.NextOffset) is > 0 and var waiting)
        {
            throw Refuse($"It has undelivered events in {waiting} of its {count} queues in '{_from}'. Stop the publishers, and retry when "
                + "the subscribers have all events and two CheckpointIntervals have passed.");
        }
    }

    private async Task CopySubscribersAsync(string to, CancellationToken cancellationToken)
    {
        var (source, target) = (Open(_from, EventLogs.SubscribersName), Open(to, EventLogs.SubscribersName));

        // This read also fails for a place that cannot serve streams.
        await target.ReadAsync(0, 0, 1, ReadConsistency.Linearizable, cancellationToken).ConfigureAwait(false);
        var items = new List<ReadOnlyMemory<byte>>();
        for (var next = 0L; await source.ReadAsync(next, int.MaxValue, OffsetLog.PageBytes, null, cancellationToken).ConfigureAwait(false)
            is { Items: [.., var last] } page; next = last.Offset + 1)
        {
            items.AddRange(page.Items.Select(item => item.Value));
        }

        // Only the last of equal records counts. With all of them, the log would double on each way back.
        var latest = Enumerable.Reverse(items).DistinctBy(item => Convert.ToHexString(item.Span)).Reverse();
        foreach (var some in latest.Chunk(SubscribersAtOnce))
            await target.AppendAsync(some, rules: null, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Silos whose settings name the new place already follow without a restart. They keep their number of logs.</summary>
    private async Task CopyCountAsync(string to, CancellationToken cancellationToken)
    {
        var options = services.GetRequiredService<IOptionsMonitor<RaftStreamOptions>>().Get(DataNames.Split(name).Name);
        var source = Open(_from, EventLogs.LayoutName);
        await EventLogs.FixCountAsync(source, options.Queues, cancellationToken).ConfigureAwait(false);
        var count = await EventLogs.ReadCountAsync(source, ReadConsistency.Linearizable, cancellationToken).ConfigureAwait(false);
        await EventLogs.FixCountAsync(Open(to, EventLogs.LayoutName), count, cancellationToken).ConfigureAwait(false);
    }

    private bool Exists(string place) => catalog.Find(DataNames.Of(DataNames.Group, place)) is not null;

    private IGroupClient[] GroupsOf(string place) => [.. ShardSets.GroupsOf(place, catalog.CountOf(place)).Select(_routes.ClientOf)];

    private OffsetLog Open(string place, string log)
    {
        var groups = GroupsOf(place);
        return EventLogs.Open(DataNames.Split(name).Name, log, owner => groups[ShardKey.GetShard(owner, groups.Length)], _time);
    }

    private ArgumentException Refuse(string reason) => new($"'{name}' cannot get another place. {reason} Nothing was changed.");
}
