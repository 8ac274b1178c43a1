using System.Buffers.Binary;

namespace Orleans.Replication.Raft.Model;

/// <summary>
/// The versions that a group has skipped at its restores and recoveries (SAFETY 21). A lost history may have issued them.
/// </summary>
/// <remarks>
/// The counter jumps to the microseconds since 1970. No group runs a million commands in a second, so that is above all
/// versions of the source, and of each earlier restore. It stays below 2^53, so versions are exact as JSON numbers.
/// </remarks>
/// <param name="Gaps">The skipped ranges, the oldest first. Neither end of a range was skipped.</param>
/// <param name="PendingLead">
/// Set if the voters were restored one by one, and have no common time yet. Then the first log entry at cluster version 3
/// lifts the counter to its own time, plus this lead.
/// </param>
internal sealed record VersionGaps(IReadOnlyList<(long After, long Next)> Gaps, long? PendingLead = null)
{
    public static readonly VersionGaps None = new([]);

    private const int MaxGaps = 64;
    private const int FirstVersionThatJumps = 3;

    /// <summary>The year 2112. A clock that shows a later time is wrong.</summary>
    private const long MaxMicroseconds = 1L << 52;

    /// <summary>The counter after the last gap.</summary>
    public long End => Gaps[^1].Next;

    /// <summary>Returns the counter after the gap that contains a version; null if the version was not skipped.</summary>
    public long? EndOfGapAt(long version)
    {
        for (var i = 0; i < Gaps.Count; i++)
        {
            if (version > Gaps[i].After && version < Gaps[i].Next)
                return Gaps[i].Next;
        }

        return null;
    }

    /// <summary>Adds the gap of a restore or a recovery.</summary>
    /// <param name="counter">The counter in the data.</param>
    /// <param name="taken">When the source had this counter.</param>
    /// <param name="now">The time of the restore, the same on all voters; null if they have none.</param>
    public VersionGaps AfterLoss(long counter, DateTimeOffset taken, DateTimeOffset? now)
    {
        // A source whose clock was ahead keeps its lead. Otherwise, a later restore would not be higher.
        var lead = Math.Max(0, counter - Microseconds(taken));
        return Add(counter, lead + Microseconds(now > taken ? now.Value : taken) + 1) with { PendingLead = now is null ? lead : null };
    }

    /// <summary>Returns the gaps before the commands of a log entry run; null if the entry does not change them.</summary>
    public VersionGaps? BeforeEntry(long counter, DateTimeOffset time, int clusterVersion) =>
        PendingLead is { } lead && clusterVersion >= FirstVersionThatJumps
            ? Add(counter, Math.Max(counter, lead + Microseconds(time)) + 1)
            : null;

    /// <summary><code>pending lead or -1 i64, then for each gap: after i64, next i64</code></summary>
    public byte[] Encode()
    {
        long[] numbers = [PendingLead ?? -1, .. Gaps.SelectMany(gap => (long[])[gap.After, gap.Next])];
        var encoded = new byte[numbers.Length * sizeof(long)];
        for (var i = 0; i < numbers.Length; i++)
            BinaryPrimitives.WriteInt64LittleEndian(encoded.AsSpan(i * sizeof(long)), numbers[i]);
        return encoded;
    }

    /// <param name="encoded">Empty for a group that has skipped nothing.</param>
    public static VersionGaps Decode(ReadOnlyMemory<byte> encoded)
    {
        if (encoded.Length < sizeof(long))
            return None;
        var gaps = Enumerable.Range(0, ((encoded.Length / sizeof(long)) - 1) / 2).Select(i => (At((2 * i) + 1), At((2 * i) + 2)));
        return new([.. gaps], At(0) < 0 ? null : At(0));

        long At(int number) => BinaryPrimitives.ReadInt64LittleEndian(encoded.Span[(number * sizeof(long))..]);
    }

    private static long Microseconds(DateTimeOffset time) =>
        Math.Clamp((time - DateTimeOffset.UnixEpoch).Ticks / TimeSpan.TicksPerMicrosecond, 0, MaxMicroseconds);

    private VersionGaps Add(long after, long next) => new([.. Gaps.TakeLast(MaxGaps - 1), (after, next)]);
}

/// <summary>A table that reports its changes to watchers, and so must know which versions its group has lost.</summary>
internal interface IWatchedTable : IReplicatedTable
{
    /// <summary>Called after each <see cref="IReplicatedTable.Reset"/>, on the thread that applies entries.</summary>
    void Skip(VersionGaps gaps);
}
