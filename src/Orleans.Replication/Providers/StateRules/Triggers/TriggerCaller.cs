using System.Diagnostics.Metrics;
using Orleans.Replication.Providers.StateRules.Indexes;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.StateRules.Triggers;

/// <summary>What a call has achieved. The metric has these names in lower case.</summary>
internal enum TriggerOutcome
{
    /// <summary>The condition has ended, or the due time has changed.</summary>
    Done,

    /// <summary>The state has changed, and is still due.</summary>
    Again,

    /// <summary>The call has returned, and the stored state is the same.</summary>
    Unchanged,
    Failed,
}

/// <summary>Makes the calls of one trigger, and limits them for all groups that this silo leads. Thread-safe.</summary>
internal sealed class TriggerCaller(DeclaredTrigger declared, IGrainFactory grains, Counter<long> calls, TimeProvider time) : IDisposable
{
    /// <summary>A call that takes longer counts as failed, whatever its response timeout is.</summary>
    private static readonly TimeSpan MaxCallTime = TimeSpan.FromSeconds(30);

    /// <summary>A call keeps its slot at most for this time, so grains that hang do not stop the others.</summary>
    private static readonly TimeSpan SlotTime = TimeSpan.FromSeconds(1);

    private static readonly string[] OutcomeNames = Array.ConvertAll(Enum.GetNames<TriggerOutcome>(), name => name.ToLowerInvariant());

    private readonly SemaphoreSlim _slots = new(declared.Trigger.MaxCalls);

    /// <summary>Sweeps take at most half of the slots, so failing grains leave room for new work.</summary>
    private readonly SemaphoreSlim _sweepSlots = new((declared.Trigger.MaxCalls + 1) / 2);
    private long _begun;
    private long _ended;

    public StateTrigger Trigger => declared.Trigger;

    public DeclaredIndex Index => declared.Index;

    public long BegunCalls => Interlocked.Read(ref _begun);

    public long EndedCalls => Interlocked.Read(ref _ended);

    /// <summary>Waits for a slot, and starts some work in it.</summary>
    /// <param name="work">Never fails, and ends soon after the cancellation.</param>
    /// <returns>The running work.</returns>
    public async Task<Task> StartAsync(Func<Task> work, bool isOfSweep, CancellationToken cancellationToken)
    {
        cancellationToken.ThrowIfCancellationRequested();
        if (isOfSweep)
            await _sweepSlots.WaitAsync(cancellationToken).ConfigureAwait(false);

        // No cancellation is needed, because each slot is free again within the slot time.
        await _slots.WaitAsync(CancellationToken.None).ConfigureAwait(false);
        var running = work();
        return Task.WhenAll(running, ReleaseAsync(running, isOfSweep));
    }

    /// <returns>The error of the call; null if it has returned.</returns>
    public async Task<Exception?> TryCallAsync(GrainId grain, CancellationToken cancellationToken)
    {
        Interlocked.Increment(ref _begun);
        try
        {
            var call = Trigger.CallAsync(grains, grain);
            call.Ignore();
            await call.WaitAsync(MaxCallTime, time, cancellationToken).ConfigureAwait(false);
            return null;
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            cancellationToken.ThrowIfCancellationRequested();
            return error;
        }
        finally
        {
            Interlocked.Increment(ref _ended);
        }
    }

    public void Count(TriggerOutcome outcome) => calls.Add(1, new("trigger", Trigger.Name), new("outcome", OutcomeNames[(int)outcome]));

    public void Dispose()
    {
        _slots.Dispose();
        _sweepSlots.Dispose();
    }

    private async Task ReleaseAsync(Task work, bool isOfSweep)
    {
        await work.WaitAsync(SlotTime, time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _slots.Release();
        if (isOfSweep)
            _sweepSlots.Release();
    }
}
