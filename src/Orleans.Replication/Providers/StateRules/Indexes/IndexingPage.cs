using System.IO.Hashing;
using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Providers.StateRules.Indexes;

/// <summary>A record of a <see cref="IndexingPage"/>. It keeps a hash in place of the value, so a page needs little memory.</summary>
/// <param name="Selections">One for each index of the page. Empty for a row of a former store.</param>
internal readonly record struct PagedRecord(byte[] Key, long Version, ulong Hash, Selection[] Selections)
{
    public bool IsStill(in StateRecord record) => record.Version == Version && XxHash3.HashToUInt64(record.Value.Span) == Hash;
}

/// <summary>Consecutive records of one state of a grain type, with the keys that some indexes derive from them.</summary>
/// <param name="Next">The key at which the next page begins; empty after the last page.</param>
internal sealed record IndexingPage(DeclaredIndex[] Indexes, List<PagedRecord> Records, byte[] Next)
{
    /// <summary>The records from a key on.</summary>
    public IEnumerable<PagedRecord> From(ReadOnlyMemory<byte> first) => Records.SkipWhile(record => Precedes(record.Key, first));

    /// <summary>True if the work that continues at this key begins before the end of the page.</summary>
    public bool Reaches(ReadOnlyMemory<byte> position) => Next.Length == 0 || Precedes(position, Next);

    private static bool Precedes(ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> other) => key.Span.SequenceCompareTo(other.Span) < 0;
}

/// <summary>
/// Reads the pages for the builds of indexes and feeds, and for comparisons. It deserializes each state once, however many indexes
/// the state has. A page ends at the first limit that it reaches, but always gets past one record.
/// </summary>
internal sealed class StatePageReader(StateSource source, DeclaredIndex[] indexes, TimeProvider time)
{
    /// <summary>The size of the records that a page passes. All writes of the group wait while a step reads them again.</summary>
    private const int MaxValueBytes = 512 << 10;

    /// <summary>The size of the derived keys in a page.</summary>
    private const int MaxSelectedBytes = 256 << 10;

    /// <summary>A page passes at most this many records, including those of other states.</summary>
    private const int MaxPassed = 4096;

    private static readonly TimeSpan MaxTime = TimeSpan.FromMilliseconds(50);

    public int MaxRecords { get; init; } = 1024;

    /// <summary>The size of the keys of the records, which must fit into a command.</summary>
    public int MaxKeyBytes { get; init; } = int.MaxValue;

    /// <summary>True to include the rows of a former store that may become such states.</summary>
    public bool HasRows { get; init; }

    /// <param name="states">The table of the states.</param>
    /// <param name="from">Empty for the first page.</param>
    public IndexingPage Read(IStateReader states, ReadOnlyMemory<byte> from)
    {
        var began = time.GetTimestamp();
        List<PagedRecord> records = [];
        var passed = 0;
        var keyBytes = 0;
        var valueBytes = 0L;
        var selectedBytes = 0;
        foreach (var (key, record) in Scan(states, from))
        {
            var isFull = records.Count == MaxRecords || passed == MaxPassed || keyBytes >= MaxKeyBytes || valueBytes >= MaxValueBytes
                || selectedBytes >= MaxSelectedBytes;
            if (isFull || (passed > 0 && time.GetElapsedTime(began) >= MaxTime))
                return new(indexes, records, key.ToArray());
            passed++;
            valueBytes += record.Value.Length;
            var isState = source.IsState(key.Span);
            if (!isState && !source.IsRow(key.Span))
                continue;
            var selections = isState ? Select(new(key, record)) : [];
            records.Add(new(key.ToArray(), record.Version, XxHash3.HashToUInt64(record.Value.Span), selections));
            keyBytes += key.Length;
            selectedBytes += selections.Sum(static selection => selection.Keys.Sum(static derived => derived.Length));
        }

        return new(indexes, records, []);
    }

    private Selection[] Select(SelectedRecord record) => Array.ConvertAll(indexes, record.Select);

    private IEnumerable<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> Scan(IStateReader states, ReadOnlyMemory<byte> from)
    {
        byte[][] prefixes = HasRows && source.RowsPrefix is { } rows ? [source.Prefix, rows] : [source.Prefix];
        return prefixes.Order(ByteKeyComparer.Instance)
            .Select(prefix => RecordRange.Prefix(prefix))
            .SelectMany(range => states.ScanRange(from.Span.SequenceCompareTo(range.First.Span) > 0 ? from : range.First, range.End));
    }
}
