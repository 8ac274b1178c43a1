using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Rules;
using Orleans.Replication.Raft.Time;

namespace Orleans.Replication.Raft.Adapter;

/// <content>
/// Quiescence, as in CockroachDB: a quiescent group sends no heartbeats of its own. Instead, its leader is listed in the <see cref="SharedHeartbeats"/> to each member. For a follower, both kinds of
/// heartbeats have the same effect: it does not start an election, and does not vote for others. The group wakes with a linearizable read, and when a member does not answer. A write wakes it only
/// on a member with few groups (<see cref="SharedHeartbeats.HasManyGroups"/>).
/// </content>
internal sealed partial class DotNextEngine
{
    /// <summary>How often a quiescent group sends its own heartbeats, in addition to the shared ones. They contain clocks and disk alarms. All groups send them together.</summary>
    private static readonly TimeSpan OwnHeartbeatInterval = TimeSpan.FromSeconds(10);

    private readonly SharedHeartbeats _heartbeats;

    private readonly ElectionTimer _electionTimer;

    /// <summary>The current quiescence; null while the group is awake.</summary>
    private Quiescence? _quiescence;

    /// <summary>When the group was used for the last time, by the clock for leases.</summary>
    private long _usedAt;

    /// <summary>The number of callers that wait for the next round of the engine's own heartbeats.</summary>
    private int _waitingForRound;

    /// <summary>The last entry that all members were found to have and to know as committed.</summary>
    private long _settledIndex;

    /// <inheritdoc/>
    Heartbeat? IMemberOwner.NextSharedHeartbeat()
    {
        if (Volatile.Read(ref _quiescence) is not { } current)
            return null;

        // An idle group needs no further check. After a write, a member may be behind, or a disk may be full or hang.
        var last = LastIndex;
        var isSettled = last == Volatile.Read(ref _settledIndex);
        if (!IsReadyToLead || Term != current.Term || (!isSettled && !MayQuiesce()))
        {
            Wake();
            return null;
        }

        if (!isSettled && Array.TrueForAll(_others, member => member.Log.HasEverything(current.Term)))
            Volatile.Write(ref _settledIndex, last);
        else if (!isSettled)
            _heartbeats.OnChanged();
        return new Heartbeat { Group = _options.Name, Term = current.Term, CommitIndex = CommitIndex };
    }

    /// <inheritdoc/>
    async ValueTask IMemberOwner.QuiesceAsync(CancellationToken cancellationToken)
    {
        if (!MayQuiesce())
        {
            Wake();
            return;
        }

        var begun = new Quiescence(Term);
        var current = Interlocked.CompareExchange(ref _quiescence, begun, null) ?? begun;
        if (current == begun)
        {
            foreach (var member in _members.Values.Where(member => member.IsRemote))
                _heartbeats.Add(member);
        }

        // A caller may have used the group after the first check, and before it could see that the group is quiescent.
        if (!MayQuiesce())
            Wake();
        await current.Ended.WaitAsync(CoalescedTime.UntilNextTick(OwnHeartbeatInterval), _time, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (cancellationToken.IsCancellationRequested)
            Wake();
        cancellationToken.ThrowIfCancellationRequested();
    }

    /// <inheritdoc/>
    public void Wake()
    {
        if (Interlocked.Exchange(ref _quiescence, null) is not { } ended)
            return;
        _heartbeats.OnChanged();
        ended.End();
    }

    /// <inheritdoc/>
    public TimeSpan? HandleSharedHeartbeat(string leader, Heartbeat heartbeat, HeartbeatSeries series)
    {
        var term = heartbeat.Term;
        if (!Follows(leader, term) || _promise.NeedsDisk)
            return null;

        // The engine does not see these heartbeats. So its election timer is paused, until there are no more of them.
        if (!_heartbeats.TryPause(_electionTimer, series, _options.MinElectionTimeout))
            return null;

        // A vote may change the term at the same moment. If it does so before the second check, the heartbeat is refused. If it does so later, the promise prevents the vote (SAFETY S9).
        var promise = _promise.Renew(term, series);
        Interlocked.MemoryBarrier();
        if (!Follows(leader, term))
            return null;
        _silence.Learn(null);
        _freshness.Heard(series, heartbeat.CommitIndex, AppliedIndex);
        return promise;
    }

    /// <summary>Called after a change that shared heartbeats must not ignore, on the leader and on followers. Their next message contains the list of groups again.</summary>
    private void EndRepetitions()
    {
        _promise.EndSeries();
        _heartbeats.OnChanged();
    }

    private bool Follows(string leader, long term) =>
        _health.Fault is null && !_stopping.IsCancellationRequested && term != Volatile.Read(ref _endedTerm) && _mayFollow && Term == term && Leader?.Peer.Id == leader;

    /// <summary>
    /// True if this member is the leader, and a majority has confirmed that a short time ago. Then no other member may start an election. The engine has the same rule, but does not know of shared
    /// heartbeats.
    /// </summary>
    private bool IsConfirmed() =>
        Leader?.Peer.Id == _localId && LeaseRule.SinceConfirmed(ConfirmedIn(Term)) < _options.MinElectionTimeout + (3 * MajorityRoundTrip);

    /// <summary>Called when the group needs its own heartbeats. Ends its quiescence for some time.</summary>
    private void Use()
    {
        Interlocked.Exchange(ref _usedAt, _leaseClock.GetTimestamp()); // Visible to other threads before the next line reads.
        if (Volatile.Read(ref _quiescence) is not null)
            Wake();
    }

    /// <summary>
    /// True if the group was not used for some time, and the log reaches every member. Only the group's own heartbeats repeat a message that has failed. They also report when a full disk
    /// has space again, and make a leader step down if its disk hangs.
    /// </summary>
    private bool MayQuiesce()
    {
        var term = Term;
        return IsReadyToLead && Volatile.Read(ref _waitingForRound) == 0 && _leaseClock.GetElapsedTime(Volatile.Read(ref _usedAt)) > _options.MaxElectionTimeout
            && MayLead && _engaged == Configuration && !HasLowVoter && !IsGroupLow
            && _others.All(member => member.HasAnsweredWithin(_options.MinElectionTimeout) && member.Log.IsFlowing(term)
                && member.Measure(pace => pace.RoundTrip) < _options.MinElectionTimeout / 2);
    }

    /// <summary>A time in which the group only needs shared heartbeats.</summary>
    private sealed class Quiescence(long term)
    {
        private readonly TaskCompletionSource _ended = new(TaskCreationOptions.RunContinuationsAsynchronously);

        /// <summary>The leader's term.</summary>
        public long Term => term;

        public Task Ended => _ended.Task;

        public void End() => _ended.TrySetResult();
    }
}
