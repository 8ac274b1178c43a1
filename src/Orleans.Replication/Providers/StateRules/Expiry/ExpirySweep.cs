using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Jobs;
using Orleans.Replication.Model;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Providers.StateRules.Expiry;

/// <summary>Finds the states of a rule below a version, and deletes those that are still unchanged and wait for no trigger.</summary>
internal sealed class ExpirySweep(
    StatePlaces places, DataRoutes routes, ExpiryMetrics metrics, [SiloClock] TimeProvider time, IServiceProvider services)
{
    /// <summary>The states of one load. Other writes wait for it, so a pause of the same length follows.</summary>
    private const int BatchStates = 256;

    /// <param name="gate">The version that the provider's gate must still have.</param>
    /// <param name="waiting">The states that must stay.</param>
    /// <param name="mayDelete">Asked before each batch, and again before it is written.</param>
    public async Task<SweepResult> RunAsync(
        JobRun run, DeclaredState state, long below, long gate, WaitingStates waiting, Func<bool> mayDelete)
    {
        var (source, deleted, wasStopped) = (state.Source, 0L, false);
        var kept = 0L;
        var swept = below;
        var scan = new RecordScan(source.Layout.Table, [RecordRange.Prefix(source.Prefix)])
        {
            ValuesAfter = RecordScan.NoValues,
            SmallBytes = source.Layout.Tombstone.Length,
            Subject = source.Sample,
        };
        try
        {
            await foreach (var page in scan.RunByPagesAsync(run.Client, run.Ended).ConfigureAwait(false))
            {
                var expired = page.Records.Where(one => one.Version < below && source.IsState(one.Key.Span))
                    .ToLookup(one => waiting.Contains(one.Key.Span));
                kept += expired[true].Count();
                swept = expired[true].Select(one => one.Version).Append(swept).Min();
                foreach (var batch in expired[false].Chunk(BatchStates))
                {
                    deleted += await DeleteAsync(run, source, batch, gate, MayDelete).ConfigureAwait(false);
                    if (wasStopped)
                        return new(deleted, IsComplete: false);
                }

                await Task.Yield();
            }

            var problem = await PlaceRowsAsync(run, state).ConfigureAwait(false);
            return new(deleted, IsComplete: true, problem) { Kept = kept, Swept = swept };
        }
        catch (Exception error) when (JobRun.MayPass(error))
        {
            // The clock goes on. A refusal raises the alarm at once, and a lack of answers only if it lasts.
            run.Note(error);
            var mayBeBrief = JobRun.IsPlanned(error) || error is ReplicationOutcomeUnknownException
                or (ReplicationUnavailableException and not ReplicationDiskFullException);
            return new(deleted, IsComplete: false, mayBeBrief ? null : error.Message);
        }

        bool MayDelete() => !(wasStopped |= !mayDelete());
    }

    /// <summary>Gives the waiting rows of a former store their records, so that their period starts.</summary>
    /// <returns>A problem if a row stays, because its grain is not certain.</returns>
    private static async Task<string?> PlaceRowsAsync(JobRun run, DeclaredState state)
    {
        if (state.Source.RowsPrefix is not { } prefix)
            return null;
        var (client, cancellationToken, problem) = (run.Client, run.Ended, default(string));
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

    /// <returns>The number of deleted states, without those that were cleared before.</returns>
    private async Task<int> DeleteAsync(JobRun run, StateSource source, ScannedRecord[] records, long gate, Func<bool> mayDelete)
    {
        var (changes, stored) = (new EntryChanges(places.Moves, routes, services), run.Group.GetReader(source.Layout.Table));
        var planned = await changes.PlanAsync(records.Select(Describe), run.Ended).ConfigureAwait(false);
        if (planned.Count == 0 || !mayDelete())
            return 0;
        var deleted = await changes.DeleteAsync(
            ChangeCause.Expiry, planned, stays => run.PaceAsync(() => TryWriteAsync(stays)), run.Ended).ConfigureAwait(false);
        var count = deleted.Count(one => !one.IsCleared);
        metrics.Count(source, count);
        return count;

        // A record that has changed since the scan gets a wrong hash, but is not deleted either.
        Deletion Describe(ScannedRecord record)
        {
            var deletion = Deletion.Of(
                new(source.Provider, source.GrainOf(record.Key.Span), source.StateName), source.Layout, run.Group.Name, record);
            return source.Layout.IsKeptByGrain(deletion.Entry) && stored.TryGet(record.Key.Span, out var value)
                ? deletion with { Hash = NoticedEntry.HashOf(value.Value) }
                : deletion;
        }

        async Task<bool> TryWriteAsync(Action<Data.EntryId> stays)
        {
            var may = mayDelete();
            if (may)
                await Deletion.LoadAsync(planned, CreateLoad, stays, run.Ended).ConfigureAwait(false);
            else
                planned.ForEach(one => stays(one.Entry));
            return may;
        }

        BulkLoad CreateLoad(Action<LoadedRecord> skipped) => new(run.Client, run.Group.Settings.MaxCommandBytes, time)
        {
            Flags = LoadFlags.SkipConflicts,
            Guard = new(FenceTable.TableName, MoveGates.KeyOf(source.Provider), gate),
            Patience = TimeSpan.Zero,
            AddsNoData = true,
            Skipped = skipped,
        };
    }
}

/// <param name="Problem">What an operator must know: why the sweep has ended early, or what it has left.</param>
internal readonly record struct SweepResult(long Deleted, bool IsComplete, string? Problem = null)
{
    /// <summary>For a complete sweep: the number of expired states that wait for a trigger.</summary>
    public long Kept { get; init; }

    /// <summary>For a complete sweep: all states below this version are deleted.</summary>
    public long Swept { get; init; }
}
