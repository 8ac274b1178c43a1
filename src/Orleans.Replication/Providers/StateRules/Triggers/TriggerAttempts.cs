using Orleans.Replication.Jobs;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.StateRules.Triggers;

/// <summary>A call of a trigger that has ended.</summary>
/// <param name="Entry">The entry of the state after the call; null if it has none.</param>
/// <param name="Error">Null if the call has returned.</param>
internal readonly record struct TriggerAttempt(NextCall Next, TriggerEntry? Entry, Exception? Error = null);

/// <summary>Makes single calls for a <see cref="TriggerRun"/>, and finds out what each has achieved. Thread-safe.</summary>
internal sealed class TriggerAttempts(JobRun run, TriggerCaller caller, TriggerEntries entries, TriggerFailures failures, TimeProvider time)
{
    /// <summary>A call that takes longer counts as failed, whatever its response timeout is. It keeps its slot.</summary>
    public static readonly TimeSpan MaxCallTime = TimeSpan.FromSeconds(30);

    /// <summary>Calls a grain if its state is due. A cancellation takes effect only after the call has ended.</summary>
    /// <param name="dueSince">The <see cref="NextCall.DueSince"/> of the previous call.</param>
    public async Task<TriggerAttempt> MakeAsync(GrainId grain, long? dueSince, CancellationToken stop)
    {
        stop.ThrowIfCancellationRequested();
        var entry = entries.Find(grain);
        if (!IsDue(entry))
            return new(new(TriggerOutcome.Done), entry);
        var before = new ObservedState(entry, entries.HashOfState(grain));
        var error = await CallAsync(grain, stop).ConfigureAwait(false);
        stop.ThrowIfCancellationRequested();

        // A deposed leader does not see the write of the grain.
        if (entries.Find(grain) == entry)
            await run.Group.ReadBarrierAsync(stop).ConfigureAwait(false);
        entry = entries.Find(grain);
        var after = new ObservedState(entry, IsDue(entry) ? entries.HashOfState(grain) : 0);
        var next = NextCall.After(before, after, hasFailed: error is not null, time.GetUtcNow(), dueSince ?? time.GetTimestamp());
        caller.Count(next.Outcome);
        if (next.Outcome is TriggerOutcome.Done or TriggerOutcome.Again)
            failures.NoteChange(grain, next.DueSince);
        else
            failures.CountInRow();
        return new(next, entry, error);
    }

    private bool IsDue(TriggerEntry? entry) => entry?.Due <= time.GetUtcNow();

    private async Task<Exception?> CallAsync(GrainId grain, CancellationToken stop)
    {
        var call = caller.TryCallAsync(grain, run.Group.Name);
        try
        {
            return await call.WaitAsync(MaxCallTime, time, CancellationToken.None).ConfigureAwait(false);
        }
        catch (TimeoutException overdue) when (!stop.IsCancellationRequested)
        {
            failures.BeginOverdue(grain, overdue);
            await ((Task)call).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            failures.EndOverdue();
        }
        catch (TimeoutException)
        {
            // The leadership has ended, but the call still counts against the limit of this silo.
        }

        return await call.ConfigureAwait(false);
    }
}
