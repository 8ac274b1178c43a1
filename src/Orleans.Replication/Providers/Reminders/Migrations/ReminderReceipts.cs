using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Migrations;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Providers.Reminders.Migrations;

/// <summary>
/// Deletes receipts of <see cref="ReminderMigrationIn"/>. That never lets a removed reminder return by itself: the move
/// first notes that it has forgotten removals (<see cref="ForgottenClears"/>), and then holds new rows back for the
/// operator.
/// </summary>
internal sealed class ReminderReceipts(IServiceProvider services)
{
    /// <summary>
    /// The period in the receipt of a reminder that was removed here, but never copied. No reminder has it.
    /// </summary>
    public static readonly TimeSpan NeverCopied = TimeSpan.MinValue;

    private readonly GrainRecords _records = new(services, ReminderMigrations.RouteOf(services), ReminderStateTable.TableName);

    /// <summary>Returns the service id under which the receipts are stored.</summary>
    public static string ServiceOf(IServiceProvider services) =>
        $"{services.GetRequiredService<IOptions<ClusterOptions>>().Value.ServiceId}\0moved";

    /// <summary>
    /// Deletes the receipts of reminders that were never copied. If an operator has forgotten the move, deletes all.
    /// Only for a silo with a replica.
    /// </summary>
    /// <exception cref="ReplicationException">A group has not answered. Some receipts may be left.</exception>
    public async Task SweepAsync(CancellationToken cancellationToken)
    {
        var (routes, move) = (_records.Route.Routes, DataNames.Of(DataNames.MoveIn, DataNames.Reminders));
        var scan = new RecordScan(
            ReminderStateTable.TableName, [RecordRange.Prefix(ReminderStateTable.Service(ServiceOf(services)))]);
        foreach (var group in _records.Route.All())
        {
            await foreach (var page in group.ScanAsync(scan, cancellationToken).ConfigureAwait(false))
            {
                // The page is older than this catalog, so it has no receipt of a move that begins later.
                var isForgotten = (await routes.ReadCatalogAsync(cancellationToken).ConfigureAwait(false)).Find(move) is null;
                var spare = page.Records.Where(
                    record => isForgotten || ReminderRecord.Decode(record.Value).Period == NeverCopied).ToList();
                if (spare.Count == 0)
                    continue;
                await MigrationTable.ChangeAsync(routes, move, Acceptance.HoldAgain, cancellationToken).ConfigureAwait(false);
                var deletions = spare.Select(record =>
                    (ReminderStateTable.ReadKey(record.Key.Span).Grain,
                        new[] { LoadedRecord.Delete(record.Key, record.Version) }));
                await _records.LoadAsync(deletions, LoadFlags.SkipConflicts, cancellationToken).ConfigureAwait(false);
            }
        }
    }
}
