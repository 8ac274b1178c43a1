using System.Buffers.Text;
using System.IO.Hashing;
using System.Text;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.StateRules.Indexes;

/// <summary>
/// A query whose keys are bytes. It knows the positions of its entries (<see cref="IndexKeys.PositionOf"/>).
/// </summary>
/// <remarks>
/// A continuation is <c>hash of the index's name and the direction | position of the last hit</c>, in base64url. If the
/// range has a bound ahead, the position is just past that hit, and ends with FF and the hash. Release 0.4.0 takes both.
/// </remarks>
internal sealed class EncodedQuery
{
    public const int MaxLimit = 1000;

    /// <summary>The most hits that all shards together return for a query that <see cref="TakesAll"/>.</summary>
    private const int MaxRound = 16_000;

    private readonly byte[] _mark;

    /// <param name="first">The first key, as in <see cref="ItemRange{TKey}"/>.</param>
    /// <param name="end">The end of the keys.</param>
    /// <exception cref="ArgumentException">The limit or the continuation is invalid.</exception>
    public EncodedQuery(string index, byte[]? first, byte[]? end, bool descending, int limit, string? continuation)
    {
        if (limit is < 1 or > MaxLimit)
            throw new ArgumentException(
                $"The limit of a query is {limit}. Write 1 to {MaxLimit}, and continue with the next page.");
        (Index, Descending, Limit) = (index, descending, limit);
        (First, End) = (IndexKeys.BoundOf(first), end is null ? null : IndexKeys.BoundOf(end));
        _mark = XxHash32.Hash(Encoding.UTF8.GetBytes($"{index} {descending}"));
        if (string.IsNullOrEmpty(continuation))
            return;
        var last = Base64Url.IsValid(continuation) ? Base64Url.DecodeFromChars(continuation) : [];
        if (!last.AsSpan().StartsWith(_mark) || !Contains(last = last[_mark.Length..]))
            throw new ArgumentException($"The continuation is not one of index '{index}' with this range and direction.");
        if (last.AsSpan().EndsWith(BoundMark) && !HasBoundAhead)
        {
            throw new ArgumentException(
                $"The continuation is of a query of index '{index}' with a narrower range. Repeat that range for each page.");
        }

        (First, End) = descending ? (First, last) : ([.. last, 0], End);
    }

    public string Index { get; }

    public bool Descending { get; }

    public int Limit { get; }

    public bool AllowPartial { get; init; }

    /// <inheritdoc cref="IndexQuery{TKey}.TakesAll"/>
    public bool TakesAll { get; init; }

    /// <summary>The first position, inclusive.</summary>
    public byte[] First { get; }

    /// <summary>The end of the positions, exclusive; null for no limit.</summary>
    public byte[]? End { get; }

    private bool HasBoundAhead => Descending ? First.Length > 0 : End is not null;

    private byte[] BoundMark => [byte.MaxValue, .. _mark];

    public static EncodedQuery Of<TKey>(StateIndex index, IndexQuery<TKey> query)
    {
        ArgumentNullException.ThrowIfNull(index);
        ArgumentNullException.ThrowIfNull(query);
        return new(index.Name, query.Range.First, query.Range.End, query.Descending, query.Limit, query.Continuation)
        {
            AllowPartial = query.AllowPartial,
            TakesAll = query.TakesAll,
        };
    }

    public bool Contains(ReadOnlySpan<byte> position) =>
        position.SequenceCompareTo(First) >= 0 && (End is null || position.SequenceCompareTo(End) < 0);

    /// <summary>Returns how many positions each group must return, if it has them.</summary>
    public int ShareOf(int groups) => 1 + (TakesAll ? Math.Clamp(MaxRound / groups, 1, Limit) : Limit);

    public IEnumerable<byte[]> Sort(IEnumerable<byte[]> positions) => positions.Order(Comparer<byte[]>.Create(Compare));

    /// <summary>Merges the answers of the groups.</summary>
    /// <param name="ofGroups">Of each group, the first positions in the order of the query: its share, or all.</param>
    public FoundPositions Merge(IReadOnlyList<List<byte[]>> ofGroups, bool isPartial)
    {
        var all = ofGroups is [var only] ? only : [.. Sort(ofGroups.SelectMany(positions => positions))];

        // Past the last position of a group that has more, the order has gaps.
        var ends = ofGroups.Where(positions => positions.Count == ShareOf(ofGroups.Count)).Select(positions => positions[^1]);
        var firstEnd = Sort(ends).FirstOrDefault();
        var count = !TakesAll ? Math.Min(Limit, all.Count) : firstEnd is null ? all.Count : all.IndexOf(firstEnd);
        return new(all, count, isPartial);
    }

    public IndexPage<TKey> ToPage<TKey>(FoundPositions found, GrainType type, Func<byte[], TKey> decode)
    {
        var hits = found.Split(type).Select(hit => new IndexHit<TKey>(decode(hit.Key), hit.Grain));
        return new([.. hits], ContinuationOf(found), found.IsPartial);
    }

    public string? ContinuationOf(FoundPositions found)
    {
        if (found.Count == found.All.Count)
            return null;
        var (last, next) = (found.All[found.Count - 1], found.All[found.Count]);
        byte[] marked = Descending ? [.. last[..^1], unchecked((byte)(last[^1] - 1)), .. BoundMark] : [.. last, 0, .. BoundMark];

        // Only grain keys with the bytes 0 or FF can leave no room between two positions.
        var fits = HasBoundAhead && Compare(last, marked) < 0 && Compare(marked, next) < 0;
        return Base64Url.EncodeToString([.. _mark, .. fits ? marked : last]);
    }

    private int Compare(byte[] one, byte[] other) =>
        Descending ? other.AsSpan().SequenceCompareTo(one) : one.AsSpan().SequenceCompareTo(other);
}

/// <summary>The positions that a query has read, in its order.</summary>
/// <param name="Count">The number of those in the page. If there are others, a page follows.</param>
internal sealed record FoundPositions(List<byte[]> All, int Count, bool IsPartial)
{
    /// <summary>Returns the encoded keys and the grains of the page.</summary>
    public IEnumerable<(byte[] Key, GrainId Grain)> Split(GrainType type) =>
        All.Take(Count).Select(position =>
        {
            var (key, grainKey) = IndexKeys.Split(position);
            return (key, new GrainId(type, new IdSpan(grainKey)));
        });
}
