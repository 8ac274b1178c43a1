using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Cluster.Stores;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Reminders.Moves;

/// <summary>
/// Makes the leader of <c>default</c> sweep the <see cref="ReminderReceipts"/>: once after the setting of a complete
/// move is gone, and once after the move is forgotten. Sends no request in a cluster that has never moved reminders in.
/// </summary>
internal sealed class ReceiptSweeper(IServiceProvider services) : ILifecycleParticipant<ISiloLifecycle>
{
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(30);

    public void Participate(ISiloLifecycle lifecycle)
    {
        if (services.GetService<IReplicationHost>() is { } host)
        {
            services.GetRequiredService<LifecycleLoops>()
                .Subscribe(lifecycle, "sweep of reminder receipts", ServiceLifecycleStage.Active, stopping =>
                    RunAsync(host, stopping));
        }
    }

    private async Task RunAsync(IReplicationHost host, CancellationToken stopping)
    {
        var routes = services.GetRequiredService<DataRoutes>();
        var mark = MoveMark.In(routes, DataNames.Reminders);
        bool? sweptWithMark = null;
        using var timer = new PeriodicTimer(Interval, SiloTime.Of(services));
        while (await timer.WaitForNextTickAsync(stopping).ConfigureAwait(false))
        {
            try
            {
                var hasMark = mark.Exists;
                if (!IsOver(host.GetGroup(ReplicationGroups.Default), routes.View.Catalog, mark))
                    sweptWithMark = null;
                else if (sweptWithMark != hasMark && await new ReminderReceipts(services)
                    .SweepAsync(stopping).ConfigureAwait(false))
                    sweptWithMark = hasMark;
            }
            catch (Exception error) when (error is ReplicationException or RaftException or ObjectDisposedException)
            {
                // The next round tries again.
            }
        }
    }

    /// <summary>
    /// True on the leader, if reminders have moved in, and the move neither runs nor needs its old store.
    /// </summary>
    private bool IsOver(RaftGroup group, CatalogContent catalog, MoveMark mark)
    {
        if (group.Role != RaftRole.Leader || catalog.Version == 0)
            return false;
        var table = group.GetReader(StoreMoveTable.TableName);
        return (mark.Exists || StoreMoveTable.Read(table, mark.Name) is { Passes: > 0 } or { RowsSoFar: > 0 })
            && !OldStoreNeed.Find(catalog, move => StoreMoveTable.Read(table, move)).Contains(mark.Name)
            && MoveSilos.Read(services, mark.Name) is var silos && silos.Lacking.Count == silos.All.Count;
    }
}
