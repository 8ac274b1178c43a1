using Orleans.Replication.Groups;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Providers.StateRules.Indexes;

/// <summary>Compares the keys that this build derives from some states with those in their reverse records.</summary>
/// <param name="maxRecords">The most records that one run passes.</param>
internal sealed class IndexComparison(DeclaredIndex declared, int maxRecords, TimeProvider time)
{
    private static readonly TimeSpan MaxTime = TimeSpan.FromMilliseconds(50);

    /// <summary>A run ends when the keys of the differing states have this size.</summary>
    public int MaxKeyBytes { get; init; } = int.MaxValue;

    /// <summary>A state that this build cannot read or select does not differ, so it keeps its entries.</summary>
    /// <returns>The keys of the states that differ, and the key at which to go on; null after the last state.</returns>
    public (List<byte[]> Differing, int Compared, byte[]? Next) Run(IStateReader states, IStateReader index, ReadOnlyMemory<byte> from)
    {
        var source = declared.State.Source;
        var keys = new IndexKeys(declared.Index.Name);
        var began = time.GetTimestamp();
        List<byte[]> differing = [];
        var keyBytes = 0;
        var compared = 0;
        var passed = 0;
        foreach (var (key, record) in states.ScanRange(from, RecordRange.Prefix(source.Prefix).End))
        {
            if (passed++ > 0 && (passed > maxRecords || keyBytes >= MaxKeyBytes || time.GetElapsedTime(began) >= MaxTime))
                return (differing, compared, key.ToArray());
            if (!source.IsState(key.Span))
                continue;
            var selection = new SelectedRecord(key, record).Select(declared);
            if (selection.IsPending)
                return (differing, compared, key.ToArray());
            compared++;
            var stored = index.TryGet(keys.Reverse(key.Span), out var reverse) ? Selection.Decode(reverse.Value) : [];
            if (selection.Problem is not null || selection.Keys.SequenceEqual(stored, ByteKeyComparer.Instance)
                || index.TryGet(keys.Skipped(key.Span), out _))
                continue;
            differing.Add(key.ToArray());
            keyBytes += key.Length;
        }

        return (differing, compared, null);
    }
}
