using System.Runtime.InteropServices;
using Orleans.Replication.Groups;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Providers.StateRules.Indexes;

/// <summary>Adds up the entries that the groups of an index report, for one count. Thread-safe.</summary>
/// <param name="byKey">True to keep a number for each key.</param>
internal sealed class IndexTally(string index, bool byKey)
{
    private readonly Lock _lock = new();
    private readonly Dictionary<byte[], long> _bySection = new(ByteKeyComparer.Instance);

    /// <summary>How the groups must count.</summary>
    public RecordCounting Counting { get; } = byKey ? new IndexKeys(index).CountingByKey : default;

    /// <summary>The number of all entries. Read it after the counting has ended.</summary>
    public long Total => _bySection.Values.Sum();

    /// <summary>Adds one entry, by the key of its record.</summary>
    /// <inheritdoc cref="Add(RecordCount)" path="/exception"/>
    public void Add(ReadOnlyMemory<byte> entry) => Add(new RecordCount(Counting.SectionOf(entry), Records: 1));

    /// <exception cref="InvalidOperationException">There are too many different keys.</exception>
    public void Add(RecordCount count)
    {
        lock (_lock)
        {
            var sections = _bySection.GetAlternateLookup<ReadOnlySpan<byte>>();
            CollectionsMarshal.GetValueRefOrAddDefault(sections, count.Section.Span, out _) += count.Records;
            StateIndex.RequireFewKeys(index, _bySection.Count);
        }
    }

    /// <summary>Returns the number for each key, in the order of the index. Call it after the counting has ended.</summary>
    /// <remarks>A grain can return a <see cref="Dictionary{TKey, TValue}"/>, which keeps its order while nothing is removed.</remarks>
    public Dictionary<TKey, long> ToDictionary<TKey>()
        where TKey : notnull => _bySection.OrderBy(count => count.Key, ByteKeyComparer.Instance)
            .ToDictionary(count => KeyCodec.Decode<TKey>(IndexKeys.KeyOf(count.Key)), count => count.Value);
}
