using Orleans.Replication.Raft;

namespace Orleans.Replication.Groups.Access;

/// <summary>Records that were fetched from one snapshot on another silo, held in memory.</summary>
/// <param name="ranges">The requested ranges.</param>
/// <param name="rows">The records in these ranges, ordered by key.</param>
internal sealed class FetchedRecords(IReadOnlyList<RecordRange> ranges, IReadOnlyList<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> rows) : IStateSnapshot
{
    /// <summary>Creates the snapshot. Sorts the rows by key, and removes duplicates.</summary>
    public static FetchedRecords Of(IReadOnlyList<RecordRange> ranges, List<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> rows)
    {
        rows.Sort(static (x, y) => x.Key.Span.SequenceCompareTo(y.Key.Span));
        var distinct = rows.Where((row, i) => i == 0 || !row.Key.Span.SequenceEqual(rows[i - 1].Key.Span));
        return new(ranges, [.. distinct]);
    }

    /// <inheritdoc/>
    public bool TryGet(ReadOnlySpan<byte> key, out StateRecord record)
    {
        Require(RecordRange.Key(key.ToArray()));
        var at = IndexOf(key);
        var isThere = at < rows.Count && rows[at].Key.Span.SequenceEqual(key);
        record = isThere ? rows[at].Value : default;
        return isThere;
    }

    /// <inheritdoc/>
    public IEnumerable<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> Scan(ReadOnlyMemory<byte> prefix)
    {
        var range = RecordRange.Prefix(prefix);
        return ScanRange(range.First, range.End);
    }

    /// <inheritdoc/>
    public IEnumerable<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> ScanRange(ReadOnlyMemory<byte> first, ReadOnlyMemory<byte>? end)
    {
        Require(new(first, end));
        return Enumerate();

        IEnumerable<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> Enumerate()
        {
            for (var i = IndexOf(first.Span); i < rows.Count && (end is not { } bound || rows[i].Key.Span.SequenceCompareTo(bound.Span) < 0); i++)
                yield return rows[i];
        }
    }

    /// <summary>Does nothing: the records are only in memory.</summary>
    public void Dispose()
    {
    }

    /// <returns>The index of the first row whose key is equal to or greater than <paramref name="key"/>.</returns>
    private int IndexOf(ReadOnlySpan<byte> key)
    {
        var (low, high) = (0, rows.Count);
        while (low < high)
        {
            var middle = low + ((high - low) / 2);
            if (rows[middle].Key.Span.SequenceCompareTo(key) < 0)
                low = middle + 1;
            else
                high = middle;
        }

        return low;
    }

    private void Require(in RecordRange wanted)
    {
        foreach (var range in ranges)
        {
            if (range.Contains(wanted))
                return;
        }

        throw new InvalidOperationException(
            $"The caller reads the keys from {Convert.ToHexString(wanted.First.Span)} to {(wanted.End is { } end ? Convert.ToHexString(end.Span) : "the end")}, but did not request them.");
    }
}
