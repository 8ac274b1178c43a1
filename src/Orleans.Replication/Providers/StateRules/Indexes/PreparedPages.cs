using System.Collections.Immutable;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Providers.StateRules.Indexes;

/// <summary>The keys of a state that has not changed since they were derived.</summary>
/// <param name="IsNew">True if the index has no records of the state.</param>
internal readonly record struct UnchangedKeys(Selection Selection, bool IsNew);

/// <summary>
/// The pages whose steps are under way in one group. A step takes its keys from here, unless the state has changed since. A step that
/// reaches another leader finds nothing, so each leader stores only keys that its own build has derived. Thread-safe.
/// </summary>
internal sealed class PreparedPages
{
    private ImmutableArray<IndexingPage> _all = [];

    public void Add(IndexingPage page) => ImmutableInterlocked.Update(ref _all, all => all.Add(page));

    public void Remove(IndexingPage page) => ImmutableInterlocked.Update(ref _all, all => all.Remove(page));

    /// <summary>Leaves out a state with a problem, because the problem may have passed.</summary>
    /// <param name="from">The first record of the step.</param>
    /// <param name="states">The table of the states, as the step sees it. One scan is much cheaper than a search for each state.</param>
    /// <param name="entries">The table of the indexes.</param>
    public Dictionary<byte[], UnchangedKeys> Find(DeclaredIndex index, ReadOnlyMemory<byte> from, IStateReader states, IStateReader entries)
    {
        Dictionary<byte[], UnchangedKeys> found = new(ByteKeyComparer.Instance);
        if (_all.LastOrDefault(one => one.Indexes.Contains(index)) is not { } page)
            return found;
        var column = Array.IndexOf(page.Indexes, index);
        var usable = page.From(from).Where(record => record.Selections.Length > 0 && record.Selections[column].Problem is null).ToList();
        if (usable.Count == 0)
            return found;

        var reverse = new IndexKeys(index.Index.Name).ReadReverse(entries, usable[0].Key, usable[^1].Key);
        var byKey = usable.ToDictionary<PagedRecord, byte[]>(record => record.Key, ByteKeyComparer.Instance)
            .GetAlternateLookup<ReadOnlySpan<byte>>();
        byte[] end = [.. usable[^1].Key, 0];
        foreach (var (key, stored) in states.ScanRange(usable[0].Key, end))
        {
            if (byKey.TryGetValue(key.Span, out var record) && record.IsStill(stored))
                found[record.Key] = new(record.Selections[column], IsNew: !reverse.ContainsKey(record.Key));
        }

        return found;
    }
}
