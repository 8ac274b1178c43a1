using System.Diagnostics.Metrics;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.StateRules.Triggers;

/// <summary>Makes the calls of one trigger, and limits them for all groups that this silo leads. Thread-safe.</summary>
internal sealed class TriggerCaller(DeclaredTrigger declared, IGrainFactory grains, Counter<long> calls)
{
    private static readonly string[] OutcomeNames = Array.ConvertAll(Enum.GetNames<TriggerOutcome>(), name => name.ToLowerInvariant());

    private long _begun;
    private long _ended;

    public StateTrigger Trigger => declared.Trigger;

    public DeclaredIndex Index => declared.Index;

    public TriggerSlots Slots { get; } = new(declared.Trigger.MaxCalls);

    public long BegunCalls => Interlocked.Read(ref _begun);

    public long EndedCalls => Interlocked.Read(ref _ended);

    /// <summary>Calls a grain, and waits until the call returns or Orleans times it out.</summary>
    /// <param name="group">The group with the grain's state.</param>
    /// <returns>The error of the call; null if it has returned.</returns>
    public async Task<Exception?> TryCallAsync(GrainId grain, string group)
    {
        Interlocked.Increment(ref _begun);
        try
        {
            DeletedStateFilter.MarkCalls(Index.State.Source, grain, group);
            await Trigger.CallAsync(grains, grain).ConfigureAwait(false);
            return null;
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
}
