using System.Diagnostics.Metrics;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.StateRules.Triggers;

/// <summary>Makes the calls of one trigger, and limits them for all groups that this silo leads. Thread-safe.</summary>
internal sealed class TriggerCaller(DeclaredTrigger declared, IGrainFactory grains, Counter<long> calls, TimeProvider time)
{
    /// <summary>A method that runs for this long after its timeout counts as stuck. It must not block the trigger for good.</summary>
    private static readonly TimeSpan MaxOverrun = TimeSpan.FromMinutes(10);

    private static readonly TimeSpan PauseBetweenQueries = TimeSpan.FromSeconds(1);
    private static readonly string[] OutcomeNames = Array.ConvertAll(Enum.GetNames<TriggerOutcome>(), name => name.ToLowerInvariant());

    private long _begun;
    private long _ended;

    public StateTrigger Trigger => declared.Trigger;

    public DeclaredIndex Index => declared.Index;

    public TriggerSlots Slots { get; } = new(declared.Trigger.MaxCalls);

    public long BegunCalls => Interlocked.Read(ref _begun);

    public long EndedCalls => Interlocked.Read(ref _ended);

    /// <summary>Calls a grain, and waits until its method has ended, also if Orleans times the call out.</summary>
    /// <param name="group">The group with the grain's state.</param>
    /// <returns>The error of the call; null if it has returned.</returns>
    public async Task<Exception?> TryCallAsync(GrainId grain, string group)
    {
        Interlocked.Increment(ref _begun);
        try
        {
            await CallMarkedAsync(grain, group).ConfigureAwait(false);
            return null;
        }
        catch (TimeoutException timeout)
        {
            await WaitForMethodAsync(grain).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            return timeout;
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            return error;
        }
        finally
        {
            Interlocked.Increment(ref _ended);
        }
    }

    public void Count(TriggerOutcome outcome) => calls.Add(1, new("trigger", Trigger.Name), new("outcome", OutcomeNames[(int)outcome]));

    private async Task CallMarkedAsync(GrainId grain, string group)
    {
        DeletedStateFilter.MarkCalls(Trigger.Name, Index.State.Source, grain, group);
        await Trigger.CallAsync(grains, grain).ConfigureAwait(false);
    }

    /// <remarks>Fails if the grain's silo does not answer. The method then counts as ended.</remarks>
    private async Task WaitForMethodAsync(GrainId grain)
    {
        var query = grains.GetGrain<IRunningCallQuery>(grain);
        var began = time.GetTimestamp();
        while (time.GetElapsedTime(began) < MaxOverrun && await query.IsRunning(Trigger.Name).ConfigureAwait(false))
            await Task.Delay(PauseBetweenQueries, time).ConfigureAwait(false);
    }
}
