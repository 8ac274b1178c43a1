namespace Orleans.Replication.Raft.StateMachine;

/// <summary>
/// A limit for one kind of data that all groups of the process keep in memory. A limit for each group is not enough,
/// because there can be hundreds of groups.
/// </summary>
/// <remarks>
/// A group can use the free part of the budget, and always its equal share. Idle groups do not have to release anything.
/// So all groups together use at most twice the budget.
/// </remarks>
internal sealed partial class HeapBudget
{
    private readonly Func<long> _limit;
    private long _used;
    private int _shares;

    /// <param name="limit">Returns the budget in bytes. Called for each new share, because the heap limit can change.</param>
    public HeapBudget(Func<long> limit) => _limit = limit;

    /// <summary>The maximum size of the managed heap in bytes: its configured limit, or the memory of the machine.</summary>
    public static long HeapBytes => GC.GetGCMemoryInfo().TotalAvailableMemoryBytes;

    /// <summary>The budget for buffers that only save work.</summary>
    public static HeapBudget Buffers { get; } = new(() => HeapBytes / 32);

    /// <summary>Adds a user of the budget.</summary>
    public Share Join() => new(this);

    /// <summary>The part of a budget that one user has. Thread-safe.</summary>
    internal sealed class Share
    {
        private readonly HeapBudget _budget;
        private readonly long _total;
        private long _bytes;

        public Share(HeapBudget budget)
        {
            (_budget, _total) = (budget, budget._limit());
            Interlocked.Increment(ref budget._shares);
        }

        /// <summary>Tables and their caches are never disposed. The share ends together with the data that it counts.</summary>
        ~Share()
        {
            Set(0);
            Interlocked.Decrement(ref _budget._shares);
        }

        /// <summary>The number of bytes that this user may keep at present.</summary>
        public long Limit => Math.Max(
            _total - Volatile.Read(ref _budget._used) + Volatile.Read(ref _bytes),
            _total / Math.Max(Volatile.Read(ref _budget._shares), 1));

        /// <summary>True if this user may keep this many more bytes at present.</summary>
        public bool HasRoomFor(long bytes) => Volatile.Read(ref _bytes) + bytes <= Limit;

        /// <summary>Adds bytes, or removes them if the number is negative.</summary>
        /// <returns>The number of bytes that this user keeps.</returns>
        public long Add(long bytes)
        {
            Interlocked.Add(ref _budget._used, bytes);
            return Interlocked.Add(ref _bytes, bytes);
        }

        /// <summary>Reports the number of bytes that this user keeps.</summary>
        public void Set(long bytes) => Interlocked.Add(ref _budget._used, bytes - Interlocked.Exchange(ref _bytes, bytes));
    }
}
