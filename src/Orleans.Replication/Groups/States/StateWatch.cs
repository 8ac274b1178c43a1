using System.Runtime.CompilerServices;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Groups.States;

/// <summary>Watches the states on the replica of this silo. The returned lists are never empty.</summary>
internal static class StateWatch
{
    /// <summary>Watches one state, as defined by <see cref="IReplicatedState{TState}.WatchAsync"/>.</summary>
    public static async IAsyncEnumerable<IReadOnlyList<RecordedChange>> OneAsync(
        RaftGroup group, StateHistory history, byte[] key, long? fromVersion, [EnumeratorCancellation] CancellationToken cancellationToken = default)
    {
        // Start the watch before the first read. Then a change between the two ends the first wait.
        using var watch = Begin(group, key);
        var last = fromVersion ?? HistoryReader.LastVersion(history, key);
        while (true)
        {
            IReadOnlyList<RecordedChange> changes;
            try
            {
                while ((changes = HistoryReader.Read(history, group.GetReader(IStatesTable.TableName), key, last)).Count == 0)
                    await watch.WaitAsync(cancellationToken).ConfigureAwait(false);
            }
            catch (Exception error) when (RaftErrors.OfRead(error, group.Name) is { } translated)
            {
                throw translated;
            }

            cancellationToken.ThrowIfCancellationRequested();
            yield return changes;
            last = changes[^1].Version;
        }
    }

    /// <summary>Watches all states, as defined by <see cref="IReplicationGroup.WatchAsync"/>. The changes of one version are always in the same list.</summary>
    public static async IAsyncEnumerable<IReadOnlyList<RecordedChange>> AllAsync(
        RaftGroup group, StateHistory history, long? fromVersion, [EnumeratorCancellation] CancellationToken cancellationToken = default)
    {
        using var watch = Begin(group, key: null);
        var feed = new GroupFeed(group, history, fromVersion ?? history.Published);
        while (true)
        {
            IReadOnlyList<RecordedChange> changes;
            try
            {
                var position = feed.Position;
                changes = feed.Next();
                if (changes.Count == 0 && feed.Position == position)
                    await watch.WaitAsync(cancellationToken).ConfigureAwait(false);
            }
            catch (Exception error) when (RaftErrors.OfRead(error, group.Name) is { } translated)
            {
                throw translated;
            }

            cancellationToken.ThrowIfCancellationRequested();
            if (changes.Count > 0)
                yield return changes;
        }
    }

    private static IRecordWatch Begin(RaftGroup group, byte[]? key)
    {
        try
        {
            return key is null ? group.WatchTable(IStatesTable.TableName) : group.WatchRecord(IStatesTable.TableName, key);
        }
        catch (Exception error) when (RaftErrors.OfRead(error, group.Name) is { } translated)
        {
            throw translated;
        }
    }
}

/// <summary>Reads the changes of all states after a version, from this silo's replica. Not thread-safe.</summary>
/// <param name="group">The group.</param>
/// <param name="history">The history of the group.</param>
/// <param name="after">The version after which the feed starts.</param>
internal sealed class GroupFeed(RaftGroup group, StateHistory history, long after)
{
    private readonly Queue<(long Version, byte[] Key)> _compacted = new();
    private long _compactedFrom;
    private long _compactedUpTo;

    /// <summary>All changes up to this version were returned.</summary>
    public long Position { get; private set; } = after;

    /// <summary>
    /// A version after which a new feed can start without missing a change. This is <see cref="Position"/>, or, while compacted changes are returned, the version before them.
    /// </summary>
    public long SafeStart => _compacted.Count > 0 ? _compactedFrom : Position;

    /// <summary>
    /// Returns the next changes; empty if there are none yet. The changes of one version are returned together. A <see cref="StateChangeKind.Compacted"/> change replaces earlier changes of its state that
    /// are no longer kept.
    /// </summary>
    public IReadOnlyList<RecordedChange> Next()
    {
        if (_compacted.Count > 0)
            return NextCompacted();

        var view = history.ReadAll(Position);

        // Any state may have gone back since a version of a lost history. So all are reported, each with its own version.
        if (history.Gaps.EndOfGapAt(Position) is not null)
            (Position, view) = (0, history.ReadAll(0));
        if (Position >= view.Floor || Position > view.Published)
        {
            // Advance the position even without changes. Then these versions can never count as missed.
            Position = Math.Max(Position, view.Changes.Count > 0 ? view.Changes[^1].Version : view.Published);
            return view.Changes;
        }

        // The states were just replaced, and their last version is not yet known.
        if (view.Floor == long.MaxValue)
            return [];
        Compact(view.Published);
        return NextCompacted();
    }

    /// <summary>Finds all states that changed after <see cref="Position"/>, ordered by version. Newer changes are returned later, from the history.</summary>
    private void Compact(long published)
    {
        var changed = new List<(long Version, byte[] Key)>();
        foreach (var (key, record) in group.GetReader(IStatesTable.TableName).Scan(default))
        {
            if (record.Version > Position && record.Version <= published)
                changed.Add((record.Version, key.ToArray()));
        }

        foreach (var state in changed.OrderBy(state => state.Version))
            _compacted.Enqueue(state);
        (_compactedFrom, _compactedUpTo) = (Position, published);
    }

    private List<RecordedChange> NextCompacted()
    {
        var reader = group.GetReader(IStatesTable.TableName);
        var changes = new List<RecordedChange>();
        var bytes = 0L;
        while (_compacted.TryPeek(out var next)
            && ((changes.Count < StateHistory.MaxChangesInView && bytes < StateHistory.MaxBytesInView) || next.Version == Position))
        {
            _compacted.Dequeue();
            Position = next.Version;

            // If the state has changed again, the newer change is returned later, from the history.
            if (reader.TryGet(next.Key, out var record) && record.Version == next.Version)
            {
                changes.Add(new RecordedChange(next.Version, StateChangeKind.Compacted, 0, default, record.Pieces) { Key = next.Key });
                bytes += record.Pieces.Length;
            }
        }

        if (_compacted.Count == 0)
            Position = _compactedUpTo;
        return changes;
    }
}
