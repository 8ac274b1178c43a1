using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Runtime;

namespace Orleans.Replication.Raft.Engine;

/// <summary>
/// Owns whether a leader's group is quiescent, as in CockroachDB. A quiescent group sends no heartbeats of its own, and is listed
/// in the shared heartbeats instead. For a follower, both kinds have the same effect.
/// <code>
/// awake --TryBegin--> quiescent in one term --Wake, Use, BeginWaiting--> awake
/// </code>
/// </summary>
/// <param name="clock">The clock for leases.</param>
/// <param name="ended">Called after each quiescence, outside of the lock.</param>
internal sealed class Quiescence(RaftGroupOptions options, TimeProvider clock, Action ended)
{
    private readonly Lock _gate = new();

    /// <summary>Null while the group is awake.</summary>
    private Period? _period;
    private long _usedAt;

    /// <summary>The number of callers that wait for a round of the group's own heartbeats. Zero while the group is quiescent.</summary>
    private int _waiting;

    /// <summary>The number of reasons to be awake so far.</summary>
    private long _wakes;

    /// <summary>The current quiescence; null while the group is awake.</summary>
    public Period? Current
    {
        get
        {
            lock (_gate)
                return _period;
        }
    }

    /// <summary>Begins a quiescence, or joins the current one, if the group was not used for some time and is in order.</summary>
    /// <param name="term">The leader's term.</param>
    /// <param name="isInOrder">Called outside of the lock. A reason to wake that arrives meanwhile overrules its result.</param>
    /// <param name="isNew">True for the caller that has begun the quiescence.</param>
    /// <returns>Null if the group is awake.</returns>
    public Period? TryBegin(long term, Func<bool> isInOrder, out bool isNew)
    {
        isNew = false;
        long wakes;
        bool isUnused;
        lock (_gate)
            (wakes, isUnused) = (_wakes, _waiting == 0 && clock.GetElapsedTime(_usedAt) > options.MaxElectionTimeout);
        if (isUnused && isInOrder())
        {
            lock (_gate)
            {
                if (wakes == _wakes && (_period is null || _period.Term == term))
                {
                    Invariant.Holds(_waiting == 0, "No caller waits for the heartbeats of a quiescent group.");
                    isNew = _period is null;
                    return _period ??= new Period(term);
                }
            }
        }

        Wake();
        return null;
    }

    /// <summary>Ends the quiescence. The next one may begin at once.</summary>
    public void Wake() => Wake(usedAt: null, waiting: 0);

    /// <summary>Ends the quiescence for <see cref="RaftOptions.MaxElectionTimeout"/>.</summary>
    public void Use() => Wake(clock.GetTimestamp(), waiting: 0);

    /// <summary>Like <see cref="Use"/>, and keeps the group awake until <see cref="EndWaiting"/>.</summary>
    public void BeginWaiting() => Wake(clock.GetTimestamp(), waiting: 1);

    public void EndWaiting()
    {
        lock (_gate)
        {
            Invariant.Holds(_waiting > 0 && _period is null, "A group stays awake while a caller waits for its heartbeats.");
            _waiting--;
        }
    }

    private void Wake(long? usedAt, int waiting)
    {
        Period? last;
        lock (_gate)
            (last, _period, _usedAt, _waiting, _wakes) = (_period, null, usedAt ?? _usedAt, _waiting + waiting, _wakes + 1);
        if (last is null)
            return;
        ended();
        last.End();
    }

    /// <summary>A time in which the group only needs shared heartbeats.</summary>
    internal sealed class Period(long term)
    {
        private readonly TaskCompletionSource _ended = new(TaskCreationOptions.RunContinuationsAsynchronously);

        /// <summary>The leader's term.</summary>
        public long Term => term;

        public Task Ended => _ended.Task;

        /// <summary>The last entry that all members were found to have and to know as committed. An old value only costs a check.</summary>
        public long SettledIndex { get; set; }

        public void End() => _ended.TrySetResult();
    }
}
