using System.Buffers;

namespace Orleans.Replication.Raft.Model;

/// <summary>Compares values that consist of several buffers (<see cref="SharedPieces"/>), without joining them.</summary>
internal static class CommonBytes
{
    /// <summary>Counts the equal bytes at the start of two values.</summary>
    public static long AtStart(in ReadOnlySequence<byte> one, in ReadOnlySequence<byte> other)
    {
        SequenceReader<byte> left = new(one), right = new(other);
        while (left.UnreadSpan.CommonPrefixLength(right.UnreadSpan) is > 0 and var count)
        {
            left.Advance(count);
            right.Advance(count);
        }

        return left.Consumed;
    }

    /// <summary>Counts the equal bytes at the end of two values.</summary>
    public static long AtEnd(in ReadOnlySequence<byte> one, in ReadOnlySequence<byte> other)
    {
        var (length, equal) = (Math.Min(one.Length, other.Length), 0L);
        SequenceReader<byte> left = new(one.Slice(one.Length - length)), right = new(other.Slice(other.Length - length));

        // The buffers are linked forwards. So the count begins anew after each difference.
        while (Math.Min(left.UnreadSpan.Length, right.UnreadSpan.Length) is > 0 and var count)
        {
            var same = AtEnd(left.UnreadSpan[..count], right.UnreadSpan[..count]);
            equal = same == count ? equal + same : same;
            left.Advance(count);
            right.Advance(count);
        }

        return equal;
    }

    private static int AtEnd(ReadOnlySpan<byte> left, ReadOnlySpan<byte> right)
    {
        // A buffer that both values share is not read.
        var rest = left == right ? 0 : left.Length;
        foreach (var step in (ReadOnlySpan<int>)[256, 16, 1])
        {
            while (rest >= step && left[(rest - step)..rest].SequenceEqual(right[(rest - step)..rest]))
                rest -= step;
        }

        return left.Length - rest;
    }
}
