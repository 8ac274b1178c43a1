using System.Buffers;
using System.Runtime.CompilerServices;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Tests.Groups.States;

/// <summary>The history stays within its limits inside one log entry, and together with the histories of other groups.</summary>
public sealed class HistoryMemoryTests
{
    private const int StateBytes = 100_000;

    [Fact]
    public void Changes_above_the_limit_are_released_before_their_entry_ends()
    {
        var history = Start(new StateHistory(maxBytes: 5 * StateBytes));
        var states = Enumerable.Range(1, 50).Select(version => Add(history, version)).ToList();
        GC.Collect();
        Assert.Equal(5, states.Count(state => state.IsAlive));

        // A watcher has missed nothing until the entry ends. A read of the past must not rely on the dropped changes.
        Assert.Equal((0, 0), (history.ReadAll(0).Floor, history.ReadAll(0).Changes.Count));
        Assert.Equal(45, history.ReadAround("key"u8, 0).Floor);
        history.Publish(50);
        Assert.Equal(45, history.ReadAll(0).Floor);
        Assert.Equal([46, 47, 48, 49, 50], history.ReadAll(45).Changes.Select(change => change.Version));
    }

    [Fact]
    public void Many_groups_share_one_limit_and_each_keeps_its_part()
    {
        var budget = new HeapBudget(() => 41 * StateBytes);
        var groups = Enumerable.Range(0, 20).Select(_ => Start(new StateHistory(budget: budget))).ToList();
        foreach (var history in groups)
        {
            for (var version = 1; version <= 50; version++)
            {
                Add(history, version);
                history.Publish(version);
            }
        }

        Assert.Equal([40, .. Enumerable.Repeat(2L, 19)], groups.Select(history => 50 - history.ReadAll(0).Floor));
    }

    [Fact]
    public void Views_of_large_states_are_short_and_leave_no_gap()
    {
        var history = Start(new StateHistory());
        for (var version = 1; version <= 100; version++)
            Add(history, version);
        history.Publish(100);
        var seen = new List<long>();
        while (history.ReadAll(seen.Count).Changes is { Count: > 0 } changes)
        {
            Assert.InRange(changes.Sum(change => change.State.Length), 1, StateHistory.MaxBytesInView + StateBytes);
            seen.AddRange(changes.Select(change => change.Version));
        }

        Assert.Equal(Enumerable.Range(1, 100).Select(version => (long)version), seen);
    }

    private static StateHistory Start(StateHistory history)
    {
        history.Publish(0);
        return history;
    }

    [MethodImpl(MethodImplOptions.NoInlining)]
    private static WeakReference Add(StateHistory history, long version)
    {
        var state = new byte[StateBytes];
        history.Add(new RecordChange
        {
            Key = "key"u8,
            Value = new ReadOnlySequence<byte>(state),
            Version = version,
            PreviousVersion = version - 1,
            Timestamp = default,
            Note = default,
        });
        return new(state);
    }
}
