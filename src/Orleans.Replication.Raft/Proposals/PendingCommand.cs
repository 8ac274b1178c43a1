using System.Diagnostics;
using Orleans.Replication.Raft.Diagnostics;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Raft.Proposals;

/// <summary>
/// A command of this member that has no result yet. Its state is one of these: waiting for a session, queued, sent, parked until the next attempt, or finished. It may be sent
/// several times, because the session makes repeats harmless. The state is changed with compare-and-exchange, so only one thread succeeds.
/// </summary>
/// <param name="command">The command.</param>
/// <param name="deadline">The time limit for the result, in ticks of the clock.</param>
/// <param name="space">Counts the command against the limits, until its caller and all queues have released it. Null for a request to open a session.</param>
internal sealed class PendingCommand(Command command, long deadline, QueueSpace? space)
    : TaskCompletionSource<CommandResult?>(TaskCreationOptions.RunContinuationsAsynchronously)
{
    private const int WithoutSession = 0;
    private const int Queued = 1;
    private const int Sent = 2;
    private const int Parked = 3;
    private const int Finished = 4;

    private int _place;
    private int _inDoubt;
    private int _lostLeaders;
    private long _awaitedIndex;
    private long _lastLostTerm = -1;

    /// <summary>The number of users of this command: its caller, and the queues that contain it.</summary>
    private int _holders = 1;

    /// <summary>Null once the space is freed. A queue may still get the command after that, and release it again.</summary>
    private QueueSpace? _space = space;

    public Command Command => command;

    /// <summary>The trace activity; null if nobody listens.</summary>
    public Activity? Activity { get; init; }

    /// <summary>True while this member appends the command as the leader, and the trace does not show that yet.</summary>
    public bool IsAppending { get; set; }

    /// <summary>
    /// Adds the append to the trace, once. The caller of the command also calls this, because the entry can be applied
    /// before the thread that appended it continues.
    /// </summary>
    public void TraceAppended()
    {
        if (Activity is not { } activity)
            return;
        lock (activity)
        {
            if (IsAppending)
                Tracing.Appended(activity);
            IsAppending = false;
        }
    }

    /// <summary>The time limit for the result, in ticks of the clock.</summary>
    public long Deadline { get; set; } = deadline;

    /// <summary>The number that the log gets in place of this member's session and <see cref="Sequence"/>; null for none.</summary>
    public CallerNumber? Caller { get; init; }

    /// <summary>The state of the member's queue when the command entered it.</summary>
    public QueuePace.Place Place { get; init; }

    /// <summary>
    /// The last attempt can still bring a result until this member has applied this log index. <see cref="long.MaxValue"/> while
    /// the leader works on the command; 0 if the attempt has ended without a committed entry.
    /// </summary>
    public long AwaitedIndex
    {
        get => Volatile.Read(ref _awaitedIndex);
        set => Volatile.Write(ref _awaitedIndex, value);
    }

    /// <summary>The command's number in the session. For a request to open a session, a nonce.</summary>
    public required ulong Sequence { get; init; }

    /// <summary>True for a request to open a session.</summary>
    public bool IsOrder => Sequence > long.MaxValue;

    /// <summary>The session in which the command is sent. 0 before that, and for a request to open a session.</summary>
    public ulong Session { get; private set; }

    /// <summary>The command in the format of the log.</summary>
    public byte[] Encoded { get; private set; } = [];

    /// <summary>The time of the last attempt, in ticks of the clock.</summary>
    public long LastSent { get; private set; }

    /// <summary>The leadership epoch of the last attempt.</summary>
    public long LastEpoch { get; private set; }

    /// <summary>The number of attempts that may have written the command to a log. If it is 0 after the command has finished, nothing was written.</summary>
    public int InDoubt => Volatile.Read(ref _inDoubt);

    /// <summary>The number of leaders that were lost while they had this command. The command may be the reason: user code that overflows the stack ends the process.</summary>
    public int LostLeaders => Volatile.Read(ref _lostLeaders) + (Caller?.LostMembers ?? 0);

    /// <summary>True if the command was only for a leadership of this member that has ended.</summary>
    public bool HasLostLeadership => command.LeadershipEnded.IsCancellationRequested;

    /// <summary>True until the command gets a session.</summary>
    public bool IsWithoutSession => Volatile.Read(ref _place) == WithoutSession;

    /// <summary>True if the command was sent and has no result yet.</summary>
    public bool IsSent => Volatile.Read(ref _place) == Sent;

    /// <summary>True if the command waits for the next attempt.</summary>
    public bool IsParked => Volatile.Read(ref _place) == Parked;

    /// <summary>
    /// Encodes the command for a session, and prepares the first attempt. The caller must then add the command to a queue. Returns false if this was done already, or if the
    /// command has finished.
    /// </summary>
    /// <param name="session">The session; 0 for a request to open one.</param>
    /// <param name="floor">All commands of the session with a lower number are finished.</param>
    public bool TryPrepare(ulong session, ulong floor)
    {
        if (!TryMove(WithoutSession, Queued))
            return false;
        Session = session;
        Encoded = IsOrder
            ? CommandFormat.EncodeOpenSession(Sequence)
            : CommandFormat.EncodeApply(session, Caller?.Sequence ?? Sequence, floor, command);
        return true;
    }

    /// <summary>
    /// Marks the command as sent. Returns false if another thread has sent it, or if it must not be sent any more.
    /// </summary>
    public bool TryBeginSend(long now, long epoch)
    {
        if (HasLostLeadership)
            return false;

        // Count the attempt before changing the state. Otherwise, a thread that finishes the command in between could report that nothing was written.
        Interlocked.Increment(ref _inDoubt);
        if (!TryMove(Queued, Sent))
        {
            Interlocked.Decrement(ref _inDoubt);
            return false;
        }

        LastSent = now;
        LastEpoch = epoch;
        AwaitedIndex = long.MaxValue;
        return true;
    }

    /// <summary>Called when the receiver has not processed the command. This attempt has written nothing.</summary>
    public void Refused()
    {
        Interlocked.Decrement(ref _inDoubt);
        TryMove(Sent, Parked);
    }

    /// <summary>Called when the connection to the leader of a term was lost before it answered. Counted once for each term.</summary>
    public void LeaderLost(long term)
    {
        if (Interlocked.Exchange(ref _lastLostTerm, term) != term)
            Interlocked.Increment(ref _lostLeaders);
    }

    /// <summary>True if the time limit ends before this time, and no attempt may have written the command.</summary>
    public bool IsTooLateFor(long resultAt) => Deadline < resultAt && InDoubt == 0;

    /// <summary>Called when the command was removed from its queue without being sent.</summary>
    public void Park() => TryMove(Queued, Parked);

    /// <summary>Prepares another attempt. The caller must then add the command to a queue.</summary>
    public bool TryRequeue() => TryMove(Sent, Queued) || TryMove(Parked, Queued);

    /// <summary>Finishes the command. Returns false if it has finished already.</summary>
    public bool TryFinish() => Interlocked.Exchange(ref _place, Finished) != Finished;

    /// <summary>Adds a user. Call this before adding the command to a queue, even if it has finished.</summary>
    public void Hold() => Interlocked.Increment(ref _holders);

    /// <summary>Removes a user: the caller, or a queue. Without users, the command does not count against the limits any more.</summary>
    public void LetGo()
    {
        if (Interlocked.Decrement(ref _holders) == 0)
            Interlocked.Exchange(ref _space, null)?.Free(BytesOf(command));
    }

    /// <summary>The size of a command that counts against the limits, in bytes.</summary>
    public static int BytesOf(in Command command) => command.Key.Length + command.Payload.Length + command.Ticket.Length;

    private bool TryMove(int from, int to) => Interlocked.CompareExchange(ref _place, to, from) == from;
}

/// <summary>Counts the waiting commands of a group against its limits. When a limit is reached, new commands are refused.</summary>
/// <param name="maxCommands">The maximum number of commands.</param>
/// <param name="maxBytes">The maximum size of the commands, in bytes.</param>
/// <param name="heap">A further limit, together with other groups; null for none.</param>
internal sealed class QueueSpace(long maxCommands, long maxBytes, HeapBudget.Share? heap = null)
{
    /// <summary>
    /// The minimum share of the heap for a command. A waiting command keeps many small objects alive, in its caller too. The
    /// garbage collector copies them while all threads are paused.
    /// </summary>
    private const int MinHeapBytes = 8 << 10;

    private const int ReservedCommands = 256;
    private const int MaxReservedCommandBytes = 16 << 10;

    private long _commands;
    private long _bytes;

    /// <summary>The number of waiting commands.</summary>
    public long Commands => Volatile.Read(ref _commands);

    /// <summary>The size of the waiting commands, in bytes.</summary>
    public long Bytes => Volatile.Read(ref _bytes);

    /// <summary>True if <see cref="TryTake"/> would refuse a command of any size.</summary>
    public bool IsFull => Commands > 0 && (Commands >= maxCommands || Bytes > maxBytes || !HasHeapFor(0));

    /// <summary>False if the queues of all groups have used up their share of the heap.</summary>
    public bool HasHeapFor(long bytes) => heap?.HasRoomFor(Math.Max(bytes, MinHeapBytes)) != false;

    /// <summary>Adds a command. Returns false if a limit is reached.</summary>
    public bool TryTake(long bytes)
    {
        var fitsHeap = heap is null || heap.Add(Math.Max(bytes, MinHeapBytes)) <= heap.Limit;
        var commandsAfter = Interlocked.Increment(ref _commands);
        var bytesAfter = Interlocked.Add(ref _bytes, bytes);

        // The first command always fits, because the group may allow larger commands than this member's options.
        if (commandsAfter == 1 || (commandsAfter <= maxCommands && bytesAfter <= maxBytes && fitsHeap))
            return true;
        Free(bytes);
        return false;
    }

    /// <summary>Adds a small command above the limits. Returns false if the reserve is used up.</summary>
    /// <param name="bytes">The size of the command.</param>
    /// <param name="isUrgent">True for an <see cref="IUrgentTable"/>. Other commands get only a part of the reserve.</param>
    public bool TryTakeReserve(long bytes, bool isUrgent = true)
    {
        var reserved = isUrgent ? ReservedCommands : ReservedCommands / 4;
        heap?.Add(Math.Max(bytes, MinHeapBytes));
        Interlocked.Add(ref _bytes, bytes);
        if (Interlocked.Increment(ref _commands) <= maxCommands + reserved && bytes <= MaxReservedCommandBytes)
            return true;
        Free(bytes);
        return false;
    }

    /// <summary>Removes a command.</summary>
    public void Free(long bytes)
    {
        heap?.Add(-Math.Max(bytes, MinHeapBytes));
        Interlocked.Decrement(ref _commands);
        Interlocked.Add(ref _bytes, -bytes);
    }
}

/// <summary>The reason why a queue has refused a command.</summary>
internal enum QueueLimit
{
    /// <summary>The queue has room again, so the reason is no longer known.</summary>
    Passed,
    Proposals,
    Bytes,
    Pace,
    Heap,
    Time,
}
