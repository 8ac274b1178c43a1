using Orleans.Replication.Groups.Collections;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Providers.Streams.Reading;

/// <summary>
/// Limits the events that the cursors of one log hold, within a budget for the whole process. Events without room stay
/// in the log, and are read again later. Used only by the agent, one turn at a time.
/// </summary>
internal sealed class CursorMemory(HeapBudget.Share share)
{
    /// <summary>Up to this size in all, each cursor may read far ahead.</summary>
    private const int PlentyBytes = 16 << 20;

    private long _limit = share.Limit;

    /// <summary>The size of all batches that wait in a cursor, or are being delivered.</summary>
    public long Bytes { get; set; }

    /// <summary>
    /// A cursor takes another batch while its buffer is smaller than this. Buffers shrink early, and half of the room
    /// is only for subscribers that have nothing to do. So many slow ones leave room for the others.
    /// </summary>
    /// <param name="isDelivering">True if the cursor's subscriber has not finished its last batch.</param>
    public int BufferBytes(bool isDelivering) => Bytes >= _limit ? 0
        : Bytes >= _limit / 2 ? (isDelivering ? 0 : 1 << 10)
        : Bytes >= Math.Min(PlentyBytes, _limit / 4) ? 8 << 10
        : 2 * OffsetLog.PageBytes;

    /// <summary>Reports this log's use of the budget, and takes note of what the others leave.</summary>
    public void BeginRound()
    {
        share.Set(Math.Max(0, Bytes));
        _limit = share.Limit;
    }

    /// <summary>Gives the memory back when the agent has stopped.</summary>
    public void End() => share.Set(0);
}
