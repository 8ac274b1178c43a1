using System.IO.Hashing;

namespace Orleans.Replication.Providers.Streams.Logs;

/// <summary>
/// Remembers which streams occur in which parts of a log, as far as a reader has read it. So a subscriber that resumes
/// does not read the events of all other streams again. Keeps at most one hash for each batch. Not thread-safe.
/// </summary>
internal sealed class StreamIndex
{
    /// <summary>A part ends with the item that reaches this size.</summary>
    private const int PartBytes = 64 << 10;

    /// <summary>In the order of their offsets. They do not overlap. What lies between them is unknown.</summary>
    private readonly List<Part> _parts = [];

    public static int HashOf(ReadOnlySpan<byte> space, ReadOnlySpan<byte> key) =>
        unchecked((int)XxHash3.HashToUInt64(key, (long)XxHash3.HashToUInt64(space)));

    /// <summary>Notes all streams from one offset to before another.</summary>
    public void Add(long from, long to, List<int> hashes, int bytes)
    {
        while (from < to)
        {
            var at = IndexOf(from);
            var end = at < _parts.Count ? Math.Min(to, _parts[at].From) : to;
            if (end <= from)
            {
                from = _parts[at].To;
                continue;
            }

            if (at == 0 || _parts[at - 1] is not { Bytes: < PartBytes } part || part.To != from)
                _parts.Insert(at, part = new(from));
            (part.To, part.Bytes, from) = (end, part.Bytes + bytes, end);
            foreach (var hash in hashes)
            {
                if (part.Hashes.BinarySearch(hash) is < 0 and var missing)
                    part.Hashes.Insert(~missing, hash);
            }
        }
    }

    /// <summary>Returns the first offset, from the given one on, that may have events of a stream.</summary>
    public long FindStart(int hash, long from)
    {
        for (var at = IndexOf(from); at < _parts.Count && _parts[at].From <= from && !_parts[at].Has(hash); at++)
            from = _parts[at].To;
        return from;
    }

    /// <summary>Returns the size of the parts from an offset on, up to the first one without a stream; at most the limit.</summary>
    public int FindBytes(int hash, long from, int limit)
    {
        var bytes = 0;
        for (var at = IndexOf(from); at < _parts.Count && _parts[at].From <= from && bytes < limit; from = _parts[at++].To)
        {
            if (!_parts[at].Has(hash))
                return bytes;
            bytes += _parts[at].Bytes;
        }

        return limit;
    }

    /// <summary>Forgets the parts that end at or before an offset.</summary>
    public void Trim(long first) => _parts.RemoveRange(0, IndexOf(first));

    /// <summary>Returns the index of the first part that ends after an offset.</summary>
    private int IndexOf(long offset)
    {
        var (low, high) = (0, _parts.Count);
        while (low < high)
        {
            var middle = (low + high) / 2;
            (low, high) = _parts[middle].To > offset ? (low, middle) : (middle + 1, high);
        }

        return low;
    }

    private sealed class Part(long from)
    {
        public long From => from;

        public long To { get; set; }

        public int Bytes { get; set; }

        /// <summary>Sorted.</summary>
        public List<int> Hashes { get; } = [];

        public bool Has(int hash) => Hashes.BinarySearch(hash) >= 0;
    }
}
