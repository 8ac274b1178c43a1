using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Groups;

/// <summary>A range of records to read from a table.</summary>
/// <param name="First">The first key, inclusive.</param>
/// <param name="End">The end of the range, exclusive; null for the end of the table.</param>
/// <param name="MaxRecords">Maximum number of records, from the start of the range; 0 for all.</param>
internal readonly record struct RecordRange(ReadOnlyMemory<byte> First, ReadOnlyMemory<byte>? End, int MaxRecords = 0)
{
    /// <summary>True to begin at the end. Only for a <see cref="RecordScan"/> that is not continued.</summary>
    public bool IsDescending { get; init; }

    /// <summary>Set to count the records. Only for a <see cref="RecordScan"/> that is not continued.</summary>
    public RecordCounting? Counting { get; init; }

    /// <summary>The range of one record.</summary>
    public static RecordRange Key(ReadOnlyMemory<byte> key) => new(key, (byte[])[.. key.Span, 0]);

    /// <summary>The range of all records whose keys start with <paramref name="prefix"/>.</summary>
    public static RecordRange Prefix(ReadOnlyMemory<byte> prefix) =>
        StateKeys.EndOfPrefix(prefix.Span) is { } end ? new(prefix, end) : new(prefix, null);

    /// <summary>True when <paramref name="other"/> is completely within this range.</summary>
    public bool Contains(in RecordRange other) => First.Span.SequenceCompareTo(other.First.Span) <= 0
        && (End is not { } end || (other.End is { } otherEnd && otherEnd.Span.SequenceCompareTo(end.Span) <= 0));
}
