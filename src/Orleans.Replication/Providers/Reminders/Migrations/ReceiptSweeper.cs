using System.Runtime.CompilerServices;
using Orleans.Replication.Cluster.Migrations;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Jobs;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Providers.Reminders.Migrations;

/// <summary>
/// Makes the leader of <c>default</c> sweep the <see cref="ReminderReceipts"/>: once after the setting of a complete
/// move is gone, and once after the move is forgotten. Sends no request in a cluster that has never moved reminders in.
/// </summary>
internal sealed class ReceiptSweeper(DataRoutes routes, IServiceProvider services) : IJobSource
{
    public string Name => "sweep of reminder receipts";

    public TimeSpan Interval => TimeSpan.FromSeconds(30);

    public IEnumerable<LeaderJob> FindDue(LedGroup led)
    {
        if (led.Group.Name != ReplicationGroups.Default)
            yield break;
        var (mark, sweptWithMark) = (MigrationMark.In(routes, DataNames.Reminders), led.Notes<StrongBox<bool?>>());
        var hasMark = mark.Exists;
        if (!IsOver(led.Group, routes.View.Catalog, mark))
            sweptWithMark.Value = null;
        else if (sweptWithMark.Value != hasMark)
            yield return new("The sweep of reminder receipts", SweepAsync);

        async Task SweepAsync(JobRun run)
        {
            await new ReminderReceipts(services).SweepAsync(run.Ended).ConfigureAwait(false);
            sweptWithMark.Value = hasMark;
        }
    }

    /// <summary>True if reminders have moved in, and the move neither runs nor needs its old store.</summary>
    private bool IsOver(RaftGroup group, CatalogContent catalog, MigrationMark mark)
    {
        if (catalog.Version == 0)
            return false;
        var table = group.GetReader(MigrationTable.TableName);
        return (mark.Exists || MigrationTable.Read(table, mark.Name) is { Passes: > 0 } or { RowsSoFar: > 0 })
            && !OldStoreNeed.Find(catalog, move => MigrationTable.Read(table, move)).Contains(mark.Name)
            && MigrationSilos.Read(services, mark.Name) is var silos && silos.Lacking.Count == silos.All.Count;
    }
}
