using System.Numerics;

namespace Orleans.Replication.Raft.Proposals;

/// <summary>
/// Counts the waiting commands of each record, so that a full queue refuses the callers that have filled it. Records with
/// the same hash share a counter.
/// </summary>
internal sealed class QueueShares
{
    private const int Counters = 1 << 10;

    /// <summary>A record is modest if the average one has this many times as many waiting commands.</summary>
    private const int ModestFactor = 2;

    private readonly int[] _waiting = new int[Counters];
    private int _records;
    private int _commands;

    /// <summary>True if other records have caused the queue. False if the load is spread over many records.</summary>
    public bool IsModest(ReadOnlySpan<byte> key) =>
        Volatile.Read(ref _records) is > 0 and <= Counters / 4 and var records
        && (Volatile.Read(ref _waiting[CounterOf(key)]) + 1L) * ModestFactor * records <= Volatile.Read(ref _commands);

    /// <returns>The argument for <see cref="Leave"/>.</returns>
    public int Enter(ReadOnlySpan<byte> key)
    {
        var counter = CounterOf(key);
        Interlocked.Increment(ref _commands);
        if (Interlocked.Increment(ref _waiting[counter]) == 1)
            Interlocked.Increment(ref _records);
        return counter;
    }

    public void Leave(int counter)
    {
        Interlocked.Decrement(ref _commands);
        if (Interlocked.Decrement(ref _waiting[counter]) == 0)
            Interlocked.Decrement(ref _records);
    }

    private static int CounterOf(ReadOnlySpan<byte> key)
    {
        var hash = uint.MaxValue;
        foreach (var part in key)
            hash = BitOperations.Crc32C(hash, part);
        return (int)(hash % Counters);
    }
}
