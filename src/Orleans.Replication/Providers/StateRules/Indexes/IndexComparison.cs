using Orleans.Replication.Raft;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Providers.StateRules.Indexes;

/// <summary>The result of comparing the keys that this build derives from some states with those in their reverse records.</summary>
/// <param name="Differing">The keys of the states that differ.</param>
/// <param name="Next">The key at which to go on; empty after the last state.</param>
internal sealed record IndexComparison(List<byte[]> Differing, int Compared, byte[] Next)
{
    /// <summary>A state that this build cannot read or select does not differ, so it keeps its entries.</summary>
    /// <param name="page">Read from the same state of the group as <paramref name="entries"/>.</param>
    /// <param name="from">The records before this key are left out.</param>
    /// <param name="entries">The table of the indexes.</param>
    public static IndexComparison Of(DeclaredIndex index, IndexingPage page, ReadOnlyMemory<byte> from, IStateReader entries)
    {
        var column = Array.IndexOf(page.Indexes, index);
        var keys = new IndexKeys(index.Index.Name);
        var stored = page.Records is [] ? [] : keys.ReadReverse(entries, page.Records[0].Key, page.Records[^1].Key);
        List<byte[]> differing = [];
        var compared = 0;
        foreach (var record in page.From(from))
        {
            var selection = record.Selections[column];
            if (selection.IsPending)
                return new(differing, compared, record.Key);
            compared++;
            var former = stored.TryGetValue(record.Key, out var reverse) ? Selection.Decode(reverse) : [];
            var agrees = selection.Problem is not null || selection.Keys.SequenceEqual(former, ByteKeyComparer.Instance);
            if (!agrees && !entries.TryGet(keys.Skipped(record.Key), out _))
                differing.Add(record.Key);
        }

        return new(differing, compared, page.Next);
    }
}
