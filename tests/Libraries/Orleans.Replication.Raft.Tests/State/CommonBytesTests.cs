using System.Buffers;
using CsCheck;

namespace Orleans.Replication.Raft.Tests.State;

/// <summary>A count that is too high would drop a change, from the log or as a whole write.</summary>
public sealed class CommonBytesTests
{
    private static readonly Gen<int[]> Cuts = Gen.Int[0, 700].Array[0, 6];

    [Fact]
    public void The_counts_are_exact_however_the_values_are_split() =>
        Gen.Select(Gen.Byte[0, 1].Array[0, 600].Array[3], Gen.Byte[0, 1].Array[0, 2].Array[4], Cuts, Cuts).Sample(
            (same, own, leftCuts, rightCuts) =>
            {
                byte[] left = [.. same[0], .. own[0], .. same[1], .. own[1], .. same[2]];
                byte[] right = [.. same[0], .. own[2], .. same[1], .. own[3], .. same[2]];
                Compare(Split(left, leftCuts), Split(right, rightCuts));
            },
            iter: 2000);

    [Fact]
    public void The_counts_are_exact_for_values_that_share_memory() =>
        Gen.Select(Gen.Byte[0, 1].Array[2, 1500], Gen.Int[0, 1], Gen.Int[0, 1], Cuts).Sample(
            (bytes, start, end, cuts) => Compare(new(bytes), Split(bytes.AsMemory(start..^end), cuts)), iter: 500);

    [Fact]
    public void A_missing_value_has_nothing_in_common() => Compare(default, new([1]));

    private static void Compare(ReadOnlySequence<byte> one, ReadOnlySequence<byte> other)
    {
        var (left, right) = (one.ToArray(), other.ToArray());
        Assert.Equal(left.AsSpan().CommonPrefixLength(right), CommonBytes.AtStart(one, other));
        Array.Reverse(left);
        Array.Reverse(right);
        Assert.Equal(left.AsSpan().CommonPrefixLength(right), CommonBytes.AtEnd(one, other));
    }

    /// <summary>Some buffers are empty, such as the first one. That is so for a record without its version.</summary>
    private static ReadOnlySequence<byte> Split(ReadOnlyMemory<byte> rest, int[] lengths)
    {
        var first = new ValueSegment(default, 0);
        var last = first;
        foreach (var length in lengths.Append(int.MaxValue))
        {
            last = last.Append(rest[..Math.Min(length, rest.Length)]);
            rest = rest[last.Memory.Length..];
        }

        return new(first, 0, last, last.Memory.Length);
    }
}
