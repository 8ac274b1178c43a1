using System.Buffers.Text;
using System.IO.Hashing;
using System.Text;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.StateRules.Indexes;

/// <summary>
/// A query whose keys are bytes. It knows the positions of its entries (<see cref="IndexKeys.PositionOf"/>).
/// </summary>
/// <remarks>
/// A continuation is <c>hash of the index's name and the direction | position of the last hit</c>, in base64url.
/// </remarks>
internal sealed class EncodedQuery
{
    public const int MaxLimit = 1000;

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
        (First, End) = descending ? (First, last) : ([.. last, 0], End);
    }

    public string Index { get; }

    public bool Descending { get; }

    public int Limit { get; }

    public bool AllowPartial { get; init; }

    /// <summary>The first position, inclusive.</summary>
    public byte[] First { get; }

    /// <summary>The end of the positions, exclusive; null for no limit.</summary>
    public byte[]? End { get; }

    public static EncodedQuery Of<TKey>(StateIndex index, IndexQuery<TKey> query)
    {
        ArgumentNullException.ThrowIfNull(index);
        ArgumentNullException.ThrowIfNull(query);
        return new(index.Name, query.Range.First, query.Range.End, query.Descending, query.Limit, query.Continuation)
        {
            AllowPartial = query.AllowPartial,
        };
    }

    public bool Contains(ReadOnlySpan<byte> position) =>
        position.SequenceCompareTo(First) >= 0 && (End is null || position.SequenceCompareTo(End) < 0);

    /// <summary>Makes a page of the positions that the groups have returned.</summary>
    /// <param name="positions">Of each group, one more than the limit, or all that it has.</param>
    public IndexPage<TKey> ToPage<TKey>(List<byte[]> positions, GrainType type, bool isPartial, Func<byte[], TKey> decode)
    {
        positions.Sort(ByteKeyComparer.Instance);
        if (Descending)
            positions.Reverse();
        List<IndexHit<TKey>> hits =
        [
            .. positions.Take(Limit).Select(position => IndexKeys.Split(position))
                .Select(hit => new IndexHit<TKey>(decode(hit.Key), new(type, new IdSpan(hit.GrainKey)))),
        ];
        return new(hits, positions.Count > Limit ? Base64Url.EncodeToString([.. _mark, .. positions[Limit - 1]]) : null,
            isPartial);
    }
}
