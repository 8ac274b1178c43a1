using Orleans.Replication.Raft.Diagnostics;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.StateRules.Indexes;

/// <summary>The selectors that run on this silo. One that hangs cannot be interrupted, so it raises an alarm. Thread-safe.</summary>
internal sealed class RunningSelectors(TimeProvider time)
{
    private static readonly TimeSpan MaxTime = TimeSpan.FromSeconds(10);

    private readonly Lock _lock = new();

    /// <summary>The oldest first.</summary>
    private readonly LinkedList<(string Index, GrainId Grain, long Began)> _all = [];

    /// <summary>The text of the alarm, with one state for each index; null if no selector hangs.</summary>
    public string? Problem
    {
        get
        {
            lock (_lock)
            {
                return Loops.Join(_all.TakeWhile(one => time.GetElapsedTime(one.Began) > MaxTime).DistinctBy(one => one.Index).Select(one =>
                    $"Index '{one.Index}': Its selector has run for more than {MaxTime.TotalSeconds} s on the state of "
                    + $"{Model.UserText.Printable($"{one.Grain}")}."));
            }
        }
    }

    /// <summary>Runs <see cref="Selection.Of"/>.</summary>
    public Selection Run(StateIndex index, object state, GrainId grain)
    {
        LinkedListNode<(string, GrainId, long)> running;
        lock (_lock)
            running = _all.AddLast((index.Name, grain, time.GetTimestamp()));
        try
        {
            return Selection.Of(index, state, grain);
        }
        finally
        {
            lock (_lock)
                _all.Remove(running);
        }
    }
}
