using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Simulator;

/// <summary>
/// Decides which reads of the state need the disk: those of keys that were not read lately. RocksDB's own cache cannot decide
/// it, because all machines and all seeds of a process share that.
/// </summary>
internal sealed class RecordCache(Simulation sim, Disk disk)
{
    private static readonly TimeSpan KeepTime = Seconds(2);

    private readonly Dictionary<byte[], TimeSpan> _lastRead = new(ByteKeyComparer.Instance);

    /// <summary>For each table, the disk reads that were not on a thread for reads. They take no virtual time.</summary>
    public Dictionary<string, int> BlockingReads { get; } = [];

    public bool Contains(ReadOnlySpan<byte> key) => disk.ReadTime == TimeSpan.Zero
        || (_lastRead.GetAlternateLookup<ReadOnlySpan<byte>>().TryGetValue(key, out var time) && sim.Now - time < KeepTime);

    public void Read(ReadOnlySpan<byte> key, bool isBlocking)
    {
        if (Contains(key))
            return;
        _lastRead[key.ToArray()] = sim.Now;
        if (isBlocking && StateKeys.TableOf(key) is { } table)
            BlockingReads[table] = BlockingReads.GetValueOrDefault(table) + 1;
    }
}
