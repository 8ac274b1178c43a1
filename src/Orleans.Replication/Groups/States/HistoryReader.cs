using Orleans.Replication.Raft;

namespace Orleans.Replication.Groups.States;

/// <summary>Finds the changes of one state after a version. Detects when some of these changes are no longer kept.</summary>
internal static class HistoryReader
{
    /// <summary>The result for a state that did not exist. The time of its deletion, if any, is unknown.</summary>
    private static readonly RecordedChange NeverKnown = new(0, StateChangeKind.Cleared, 0, default, default);

    /// <summary>Returns the last published version. A watch that needs only new changes starts after it.</summary>
    public static long LastVersion(StateHistory history, ReadOnlySpan<byte> key) => history.Read(key, 0).Published;

    /// <summary>
    /// Returns the changes after <paramref name="after"/>, the oldest first; empty if there are none yet. If some changes are no longer kept, returns a single <see cref="StateChangeKind.Compacted"/> change.
    /// It contains the current state, and replaces all changes up to its version.
    /// </summary>
    public static IReadOnlyList<RecordedChange> Read(StateHistory history, IStateReader states, ReadOnlySpan<byte> key, long after)
    {
        var view = history.Read(key, after);

        // Read the state after the history, so that the state cannot be older than the history.
        var exists = states.TryGet(key, out var record);

        // The state may be older than the lost one that the watcher has seen. The versions of a watch still rise.
        if (history.Gaps.EndOfGapAt(after) is { } end)
            return [new(Math.Max(end, exists ? record.Version : view.Published), StateChangeKind.Compacted, 0, default,
                exists ? record.Pieces : default)];
        return IsComplete(view, exists ? record.Version : 0, after) ? view.Changes : [Compacted(exists, record, view)];
    }

    /// <summary>Returns the last change of a state up to a version.</summary>
    public static PastChange ReadAt(StateHistory history, IStateReader states, ReadOnlySpan<byte> key, long version)
    {
        while (true)
        {
            var view = history.ReadAround(key, version);
            if (version > view.Published)
                return new(null, view.Floor, view.Published, IsAhead: true);
            if (history.Gaps.EndOfGapAt(version) is not null)
                return new(null, view.Floor, view.Published);
            if (view.Last is not null)
                return new(view.Last, view.Floor, view.Published);
            if (view.Next is { } next)
                return new(next.PreviousVersion == 0 && version >= view.Floor ? NeverKnown : null, view.Floor, view.Published);

            // The history has no change of this state. So the state last changed before the start of the history, unless it is changing right now: read the history again to detect this.
            var exists = states.TryGet(key, out var record);
            var again = history.ReadAround(key, version);
            if (again.Last is not null || again.Next is not null || again.Floor != view.Floor)
                continue;
            if (exists)
                return new(record.Version <= version ? new RecordedChange(record.Version, StateChangeKind.Written, 0, default, record.Pieces) : null, view.Floor, view.Published);
            return new(version >= view.Floor ? NeverKnown : null, view.Floor, view.Published);
        }
    }

    private static bool IsComplete(in HistoryView view, long current, long after)
    {
        // This replica has not reached the version, so there are no changes yet. This is also the case while a snapshot is installed and the history is empty.
        if (after >= view.Floor || after > view.Published)
            return true;

        // Changes up to the floor are not kept. The last version before the kept changes shows whether a change is missing: none is missing if that version is not after the requested one. If no change is kept,
        // this is the current version. If the current version is not published yet, the next call checks it. A watch that starts at 0 misses nothing if the state did not exist.
        var known = view.Changes.Count > 0 ? view.Changes[0].PreviousVersion : current > view.Published ? after : current;
        return known == 0 ? after == 0 : known <= after;
    }

    private static RecordedChange Compacted(bool exists, in StateRecord record, in HistoryView view) => exists
        ? new(record.Version, StateChangeKind.Compacted, 0, default, record.Pieces)
        : new(view.Published, StateChangeKind.Compacted, 0, default, default);
}

/// <summary>The state at a version, as far as this replica knows.</summary>
/// <param name="Change">The last change up to the version; null if the change is not kept, or the version is not reached.</param>
/// <param name="Floor">See <see cref="HistoryView"/>.</param>
/// <param name="Published">See <see cref="HistoryView"/>.</param>
/// <param name="IsAhead">True if the requested version is higher than <paramref name="Published"/>.</param>
internal readonly record struct PastChange(RecordedChange? Change, long Floor, long Published, bool IsAhead = false)
{
    /// <summary>Returns the change that was found for a version of a group.</summary>
    /// <exception cref="VersionNotKeptException">The change is no longer kept.</exception>
    /// <exception cref="ArgumentOutOfRangeException">The group has not reached the version.</exception>
    public RecordedChange Require(string group, long version) => Change ?? throw (IsAhead
        ? new ArgumentOutOfRangeException(
            nameof(version), version, $"Group '{group}' has not reached this version. The last version is {Published}.")
        : new VersionNotKeptException(version, Math.Min(Floor, Published) + 1));
}

/// <summary>Finds the state at a version in the history of this replica.</summary>
internal sealed class PastState(RaftGroup group, byte[] key, StateHistory history)
{
    /// <summary>Waits until the replica has reached a version, and returns the last change up to it.</summary>
    /// <exception cref="VersionNotKeptException">The change is no longer kept.</exception>
    /// <exception cref="ArgumentOutOfRangeException">The group has not reached the version.</exception>
    /// <exception cref="RaftException">The group did not answer.</exception>
    public async ValueTask<RecordedChange> ReadAsync(long version, CancellationToken cancellationToken)
    {
        // After the barrier, the replica has every committed change. If the replica still does not have the version, the group has not reached it.
        if (history.Read(key, long.MaxValue).Published < version)
            await group.ReadBarrierAsync(cancellationToken).ConfigureAwait(false);
        return HistoryReader.ReadAt(history, group.GetReader(IStatesTable.TableName), key, version).Require(group.Name, version);
    }
}
