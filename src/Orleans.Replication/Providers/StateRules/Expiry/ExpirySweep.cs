using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Cluster.Stores;
using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using EntryId = Orleans.Replication.Data.EntryId;

namespace Orleans.Replication.Providers.StateRules.Expiry;

/// <summary>
/// Deletes the states of a rule below a version, each only if it is unchanged. It follows the rules of <c>state
/// delete</c> for migrations, and asks the grains to deactivate.
/// </summary>
internal sealed partial class ExpirySweep(
    StatePlaces places, ExpiryMetrics metrics, [SiloClock] TimeProvider time, ILoggerFactory loggers,
    IServiceProvider services)
{
    /// <summary>The states of one load. Other writes wait for it, so a pause of the same length follows.</summary>
    private const int BatchStates = 128;

    private static readonly TimeSpan MaxPause = TimeSpan.FromSeconds(1);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.StateRules);

    /// <param name="gate">The version that the provider's gate must still have.</param>
    /// <param name="mayDelete">Asked before each batch.</param>
    public async Task<SweepResult> RunAsync(
        RaftGroup group, DeclaredState state, long below, long gate, Func<bool> mayDelete, CancellationToken cancellationToken)
    {
        var (source, deleted) = (state.Source, 0L);
        var scan = new RecordScan(source.Layout.Table, [RecordRange.Prefix(source.Prefix)])
        {
            ValuesAfter = RecordScan.NoValues,
            SmallBytes = source.Layout.Tombstone.Length,
            Subject = source.Sample,
        };
        try
        {
            await foreach (var page in scan.RunByPagesAsync(new LocalGroupClient(group), cancellationToken).ConfigureAwait(
                false))
            {
                List<EntryId> changed = [];
                try
                {
                    foreach (var batch in page.Records.Where(
                        one => one.Version < below && source.IsState(one.Key.Span)).Chunk(BatchStates))
                    {
                        if (!mayDelete())
                            return new(deleted, IsComplete: false);
                        var began = time.GetTimestamp();
                        deleted += await DeleteAsync(group, state, batch, gate, changed, cancellationToken).ConfigureAwait(
                            false);
                        await Task.Delay(
                            new TimeSpan(Math.Min(time.GetElapsedTime(began).Ticks, MaxPause.Ticks)), time, cancellationToken)
                            .ConfigureAwait(false);
                    }
                }
                finally
                {
                    if (changed.Count > 0 && !cancellationToken.IsCancellationRequested)
                        await NotifyAsync(changed).ConfigureAwait(false);
                }

                await Task.Yield();
            }

            return new(deleted, IsComplete: true, await PlaceRowsAsync(group, state, cancellationToken).ConfigureAwait(false));
        }
        catch (Exception error) when (RuleJobs.MayPass(error))
        {
            // A move or the loss of the leadership ends a sweep too, and needs no operator.
            LogInterrupted(error, source, group.Name);
            var isExpected = RefusalCodes.Of(error) != RefusalCode.None
                || error is LoadRejectedException or ReplicationOutcomeUnknownException
                    or (ReplicationUnavailableException and not ReplicationDiskFullException);
            return new(deleted, IsComplete: false, isExpected ? null : error.Message);
        }
    }

    private static EntryId EntryOf(StateSource source, in ScannedRecord record) =>
        new(source.Provider, source.GrainOf(record.Key.Span), source.StateName);

    /// <summary>Gives the waiting rows of a former store their records, so that their period starts.</summary>
    /// <returns>A problem if a row stays, because its grain is not certain.</returns>
    private static async Task<string?> PlaceRowsAsync(RaftGroup group, DeclaredState state, CancellationToken cancellationToken)
    {
        if (state.Source.RowsPrefix is not { } prefix)
            return null;
        var (client, problem) = (new LocalGroupClient(group), default(string));
        var scan = new RecordScan(state.Source.Layout.Table, [RecordRange.Prefix(prefix)]);
        await foreach (var page in scan.RunByPagesAsync(client, cancellationToken).ConfigureAwait(false))
        {
            var waiting = page.Records.Where(
                row => state.Access.DescribeWaiting(row.Key.Span, new(row.Value, row.Version)) is not null);
            foreach (var rows in waiting.Select(row => row.Key.ToArray()).Chunk(BatchStates))
                problem = (await Task.WhenAll(rows.Select(PlaceAsync)).ConfigureAwait(false)).Max() ?? problem;
            await Task.Yield();
        }

        return problem;

        async Task<string?> PlaceAsync(byte[] key)
        {
            try
            {
                await state.Access.PlaceAsync(key, cancellationToken).ConfigureAwait(false);
            }
            catch (ReplicationDiskFullException)
            {
                // The next sweep tries again.
            }

            return await client.FindAsync(scan.Table, key, cancellationToken).ConfigureAwait(false) is { } row
                && state.Access.DescribeWaiting(key, row) is { } text
                ? $"{text} It cannot expire before that."
                : null;
        }
    }

    private async Task NotifyAsync(List<EntryId> changed)
    {
        await new LoadNotice(services, time, _logger).SendAsync(changed, areNew: false).ConfigureAwait(false);
        await places.Moves.FollowAsync(changed).ConfigureAwait(false);
    }

    /// <param name="changed">Receives the states that may have been deleted.</param>
    /// <returns>The number of deleted states, without those that were cleared before.</returns>
    private async Task<int> DeleteAsync(
        RaftGroup group, DeclaredState state, ScannedRecord[] records, long gate, List<EntryId> changed,
            CancellationToken cancellationToken)
    {
        var (source, layout) = (state.Source, state.Source.Layout);
        var kept = await Task.WhenAll(records.Select(
            record => state.Access.NeedsTombstoneAsync(source.GrainOf(record.Key.Span), cancellationToken))).ConfigureAwait(
                false);

        // Memory is equal only to itself, and the load reports the memory that it was given.
        var due = records.Zip(kept, (record, keeps) => (Record: record, Keeps: keeps, Entry: EntryOf(source, record)))
            .Where(one => !(one.Keeps && layout.IsCleared(one.Record.Value))).ToDictionary(one => one.Record.Key);
        if (due.Count == 0)
            return 0;
        await places.Moves.PrepareChangeAsync(due.Values.Select(one => one.Entry), cancellationToken).ConfigureAwait(false);
        var notes = services.GetKeyedService<IRemovalNotes>(source.Provider);
        foreach (var (_, _, entry) in due.Values.Where(one => !one.Keeps && notes is not null))
            await notes!.NoteRemovalAsync(entry.Grain, entry.Name, cancellationToken).ConfigureAwait(false);
        var load = new BulkLoad(new LocalGroupClient(group), group.Settings.MaxCommandBytes, time)
        {
            Flags = LoadFlags.SkipConflicts,
            Guard = new(FenceTable.TableName, MoveGates.KeyOf(source.Provider), gate),
            Patience = TimeSpan.Zero,
            AddsNoData = true,
            Skipped = renewed => due.Remove(renewed.Key),
        };
        try
        {
            foreach (var (record, keeps, _) in due.Values.ToList())
            {
                var change = keeps ? new(record.Key, layout.Tombstone, 0, record.Version)
                    : LoadedRecord.Delete(record.Key, record.Version);
                await load.AddAsync(layout.Table, change, 0, cancellationToken).ConfigureAwait(false);
            }

            await load.FlushAsync(cancellationToken).ConfigureAwait(false);
        }
        finally
        {
            changed.AddRange(due.Values.Select(one => one.Entry));
        }

        var count = due.Values.Count(one => !layout.IsCleared(one.Record.Value));
        metrics.Count(source, count);
        await Task.WhenAll(due.Values.Where(one => one.Keeps && notes is not null)
            .Select(one => notes!.DropCopiesAsync(one.Entry.Grain, one.Entry.Name, cancellationToken))).ConfigureAwait(false);
        return count;
    }

    [LoggerMessage(Level = LogLevel.Debug, Message = "The expiry of {State} in group {Group} continues later")]
    private partial void LogInterrupted(Exception exception, StateSource state, string group);
}

/// <param name="Problem">What an operator must know: why the sweep has ended early, or what it has left.</param>
internal readonly record struct SweepResult(long Deleted, bool IsComplete, string? Problem = null);
