using Orleans.Replication.Data;

namespace Orleans.Replication.Cli;

/// <summary>Plans a revert, and then writes it. Each write expects the etag that was compared (SAFETY 32).</summary>
/// <param name="left">Receives each entry that was to be written, and stays because of a write since the plan.</param>
internal sealed class RevertRun(RevertPlan plan, RevertRequests silo, RevertImport import, Action<EntryId, RevertStep> left)
{
    private const int BatchEntries = 1024;

    private bool _mayBeActive;

    /// <summary>True if all entries of a grain stay when one does.</summary>
    public bool WholeGrains { get; init; }

    /// <summary>True if a grain could not be deactivated.</summary>
    public bool MayBeActive => _mayBeActive || silo.MayBeActive;

    /// <summary>The number of locks that have returned without their holders.</summary>
    public long WithoutHolders { get; private set; }

    /// <summary>Asks the silo about each difference. Writes nothing.</summary>
    public async Task PlanAsync(RevertSelection selection, CancellationToken cancellationToken)
    {
        await foreach (var page in selection.FindAsync(cancellationToken).ConfigureAwait(false))
        {
            var steps = await silo.CompareAsync(page, cancellationToken).ConfigureAwait(false);
            foreach (var planned in steps)
                plan.Add(planned);
        }

        foreach (var planned in WholeGrains ? plan.ReadAll().Where(plan.Splits) : [])
            plan.Change(planned.Position, RevertStep.Kept);
    }

    /// <summary>Lets the silo check that the grains can read the values that return. Writes nothing.</summary>
    /// <param name="keys">Receives what the revert would do to unique indexes.</param>
    public async Task CheckAsync(PlannedKeys? keys, CancellationToken cancellationToken)
    {
        await import.FillAsync(plan.ReadAll(), cancellationToken).ConfigureAwait(false);
        await DataFiles.WithProgressAsync("Checking", import.Bytes, bar => import.CheckAsync(keys, bar, cancellationToken))
            .ConfigureAwait(false);
        if (keys is not { IsAnyTaken: true })
            return;
        foreach (var batch in plan.ReadAll().Where(one => one.Step == RevertStep.Delete).Chunk(BatchEntries))
            await silo.PlanDeletionAsync([.. batch.Select(one => one.Entry)], keys, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Follows <see cref="CheckAsync"/>. Afterwards, the plan has the steps that were taken.</summary>
    public async Task WriteAsync(CancellationToken cancellationToken)
    {
        if (WholeGrains)
        {
            var entries = plan[RevertStep.PutBack] + plan[RevertStep.Delete];
            await DataFiles.WithProgressAsync("Reverting", entries, bar => WriteGrainsAsync(bar, cancellationToken))
                .ConfigureAwait(false);
            return;
        }

        await DataFiles.WithProgressAsync("Putting back", import.Bytes, bar => PutBackAsync(bar, cancellationToken))
            .ConfigureAwait(false);
        await DataFiles.WithProgressAsync(
            "Deleting", plan[RevertStep.Delete], bar => DeleteAsync(plan.ReadAll(), bar, cancellationToken))
            .ConfigureAwait(false);
    }

    /// <summary>
    /// The plan may be minutes old. So each batch of grains is compared again, and only a write during its own batch can
    /// split a grain.
    /// </summary>
    private async Task WriteGrainsAsync(Action<long> progressed, CancellationToken cancellationToken)
    {
        var done = 0L;
        foreach (var positions in plan.BatchByGrains(BatchEntries))
        {
            var batch = positions.ConvertAll(plan.Read);
            var compared = await silo.CompareAsync(batch.ConvertAll(one => one.Entry), cancellationToken).ConfigureAwait(false);
            foreach (var (planned, present) in batch.Zip(compared))
                Record(planned, present.Step);
            var due = KeepWhole(compared.Zip(positions, (one, position) => one with { Position = position }));
            await import.FillAsync(due, cancellationToken).ConfigureAwait(false);
            await PutBackAsync(_ => { }, cancellationToken).ConfigureAwait(false);
            var deletions = KeepWhole(due.Where(one => one.Step == RevertStep.Delete));
            await DeleteAsync(deletions, _ => { }, cancellationToken).ConfigureAwait(false);
            done += batch.Count;
            progressed(done);
        }
    }

    /// <summary>Keeps the entries whose write would split their grain, and returns the others.</summary>
    private List<PlannedEntry> KeepWhole(IEnumerable<PlannedEntry> entries)
    {
        var bySplit = entries.ToLookup(plan.Splits);
        foreach (var planned in bySplit[true])
            Record(planned, RevertStep.Kept);
        return [.. bySplit[false]];
    }

    private async Task PutBackAsync(Action<long> progressed, CancellationToken cancellationToken)
    {
        var run = await import.WriteAsync(planned => Record(planned, RevertStep.Changed), progressed, cancellationToken)
            .ConfigureAwait(false);
        plan.CountAsDone(run.Same);
        WithoutHolders += run.WithoutHolders.Count;
        _mayBeActive |= run.MayBeActive;
    }

    private async Task DeleteAsync(
        IEnumerable<PlannedEntry> entries, Action<long> progressed, CancellationToken cancellationToken)
    {
        var done = 0L;
        foreach (var batch in entries.Where(one => one.Step == RevertStep.Delete).Chunk(BatchEntries))
        {
            var steps = await silo.DeleteAsync([.. batch.Select(one => one.Entry)], cancellationToken).ConfigureAwait(false);
            foreach (var (planned, step) in batch.Zip(steps))
                Record(planned, step);
            done += batch.Length;
            progressed(done);
        }
    }

    private void Record(PlannedEntry planned, RevertStep step)
    {
        if (step == planned.Step)
            return;
        plan.Change(planned.Position, step);
        if (step != RevertStep.Done)
            left(planned.Entry.Id, step);
    }
}
