using Orleans.Replication.Raft.Runtime;

namespace Orleans.Replication.Raft.Time;

/// <summary>
/// Synchronizes the log entries of all groups that this member leads. In each round, every group with waiting commands starts one entry, all at the same moment. New commands collect in the queues until the
/// round ends. So each entry contains more commands, and the groups share messages, disk writes and thread switches. Without this, many groups with few commands each cost several times as much as one group.
/// </summary>
/// <remarks>A slow group delays the other groups only once, by at most <see cref="MaxRound"/>. Later rounds do not wait for it, until it finishes an entry in time again.</remarks>
internal sealed class CommonRounds : IDisposable
{
    /// <summary>How long groups can still join a round after its start. The command that starts a round may belong to a group whose loop is only waking up.</summary>
    private static readonly TimeSpan JoiningTime = TimeSpan.FromMilliseconds(1);

    /// <summary>Maximum time that a new round waits for the entries of the last round.</summary>
    private static readonly TimeSpan MaxRound = TimeSpan.FromMilliseconds(10);

    /// <summary>
    /// Maximum time that a new round waits for more commands. The callers of the last round have just received their results, and often send their next command soon. The wait is also shorter than the last round
    /// (<see cref="TryWaitForCallers"/>).
    /// </summary>
    private static readonly TimeSpan MaxWaitForCallers = TimeSpan.FromMilliseconds(5);

    /// <summary>If too few commands arrive during such a wait, this number of rounds starts without waiting.</summary>
    private const int RoundsWithoutWait = 16;

    /// <summary>How much <see cref="_shortest"/> grows with each round, so that it follows a network or a disk that becomes slower.</summary>
    private static readonly TimeSpan ShortestGrowth = TimeSpan.FromMicroseconds(2);

    private readonly Lock _gate = new();
    private readonly TimeProvider _time;
    private readonly ITimer _timer;

    /// <summary>The groups that wait for the next round, and the number of those that are not slow.</summary>
    private readonly List<TaskCompletionSource<long>> _waiting = [];
    private int _joining;

    /// <summary>The number of the current round, its start, and the number of groups that have not left it. Slow groups do not count.</summary>
    private long _round;
    private long _startedAt;
    private int _open;

    /// <summary>The number of groups in the current round.</summary>
    private int _groups;

    /// <summary>The number of commands that were waiting when the current round started.</summary>
    private int _commands;

    /// <summary>The number of commands that were queued since then.</summary>
    private int _queued;

    /// <summary>The value of <see cref="_queued"/> when the last round ended.</summary>
    private int _queuedAtEnd;

    /// <summary>When <see cref="_queued"/> reaches this value, the next round starts without further waiting. It is <see cref="int.MaxValue"/> during a round.</summary>
    private int _wanted = 1;
    private long _endedAt;
    private TimeSpan _duration;

    /// <summary>How long a round takes without load: the shortest of the last rounds.</summary>
    private TimeSpan _shortest = MaxRound;
    private int _withoutWait;

    public CommonRounds(TimeProvider time) => (_time, _timer) = (time, time.CreateTimer(_ => StartLate(), null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan));

    /// <summary>True if several groups take part in the current round, or have taken part in the last one.</summary>
    public bool IsShared => _groups > 1;

    /// <summary>Waits for the next round. Call this when commands are waiting, and call <see cref="Leave"/> when the group's entry is applied.</summary>
    /// <param name="isSlow">The last result of <see cref="Leave"/>.</param>
    /// <returns>The number of the round.</returns>
    public Task<long> JoinAsync(bool isSlow)
    {
        lock (_gate)
        {
            if (_open > 0 && _time.GetElapsedTime(_startedAt) < JoiningTime)
            {
                _open += isSlow ? 0 : 1;
                _groups++;
                return Task.FromResult(_round);
            }

            _joining += isSlow ? 0 : 1;
            if (_waiting.Count == 0 && _open == 0 && !TryWaitForCallers())
            {
                Start();
                return Task.FromResult(_round);
            }

            if (_waiting.Count == 0 && _open > 0)
                _timer.Change(MaxRound, Timeout.InfiniteTimeSpan);
            _waiting.Add(new());
            return _waiting[^1].Task;
        }
    }

    /// <summary>Called when a command was added to the queue of any group.</summary>
    public void OnQueued()
    {
        if (Interlocked.Increment(ref _queued) < Volatile.Read(ref _wanted) || _waiting.Count == 0)
            return;
        lock (_gate)
        {
            if (_waiting.Count > 0 && _queued >= _wanted)
                Start();
        }
    }

    /// <summary>Called when a group has finished its part of a round.</summary>
    /// <param name="round">The number of the round.</param>
    /// <param name="wasSlow">The value that the group has passed to <see cref="JoinAsync"/>.</param>
    /// <returns>True if the group is slow: the next round has started without it.</returns>
    public bool Leave(long round, bool wasSlow)
    {
        lock (_gate)
        {
            if (round != _round)
                return true;
            if (!wasSlow && --_open == 0)
            {
                End();
                if (_waiting.Count > 0 && !TryWaitForCallers())
                    Start();
            }

            return wasSlow && _time.GetElapsedTime(_startedAt) > MaxRound;
        }
    }

    public void Dispose() => _timer.Dispose();

    private static TimeSpan Min(TimeSpan a, TimeSpan b) => a < b ? a : b;

    /// <summary>Sets the timer for the next round, if it is worth waiting for more commands. The last round has ended.</summary>
    private bool TryWaitForCallers()
    {
        // The wait would cost much more than a larger entry saves.
        if (Platform.Current.HasCoarseTimers)
            return false;

        // If load makes the rounds of several groups slower, fewer and larger entries save more time than the wait costs.
        var underLoad = IsShared ? _duration - _shortest : TimeSpan.Zero;
        var normal = _withoutWait > 0 ? TimeSpan.Zero : _duration / 2;
        var left = Min(underLoad > normal ? underLoad : normal, MaxWaitForCallers) - _time.GetElapsedTime(_endedAt);
        if (_queued >= _wanted || left <= TimeSpan.Zero)
            return false;
        _timer.Change(TimeSpan.FromMilliseconds(Math.Ceiling(left.TotalMilliseconds)), Timeout.InfiniteTimeSpan); // Timers ignore parts of a millisecond.
        return true;
    }

    /// <summary>Called when the time limit of a wait has passed.</summary>
    private void StartLate()
    {
        lock (_gate)
        {
            if (_waiting.Count == 0)
                return;
            if (_open == 0 && (_queued - _queuedAtEnd) * 2 < _commands)
                _withoutWait = RoundsWithoutWait;
            Start();
        }
    }

    private void Start()
    {
        (_round, _open, _groups, _joining) = (_round + 1, _joining, _joining, 0);
        _withoutWait = Math.Max(_withoutWait - 1, 0);
        _commands = Interlocked.Exchange(ref _queued, 0);
        _wanted = int.MaxValue;
        _startedAt = _time.GetTimestamp();
        if (_open == 0)
            End();

        // The global queue runs its items in order. So all groups append their entries before the connections send them (see Outbox).
        foreach (var group in _waiting)
            ThreadPool.UnsafeQueueUserWorkItem(static joined => joined.group.SetResult(joined._round), (group, _round), preferLocal: false);
        _waiting.Clear();
    }

    private void End()
    {
        (_endedAt, _duration) = (_time.GetTimestamp(), _time.GetElapsedTime(_startedAt));
        _shortest = Min(_duration, _shortest + ShortestGrowth);
        _queuedAtEnd = _queued;
        _wanted = _queuedAtEnd + _commands - (_commands / 4);
    }
}
