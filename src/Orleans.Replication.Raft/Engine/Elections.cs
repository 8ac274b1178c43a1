using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.Engine;

/// <summary>Owns the timing of a member's elections, and its current round of votes.</summary>
internal sealed class Elections(RaftGroupOptions options, TimeProvider clock)
{
    private readonly Lock _gate = new();
    private readonly ElectionPace _pace = new(options);
    private readonly long _began = clock.GetTimestamp();
    private readonly HashSet<string> _asked = [];
    private VoteRound? _round;
    private VoteRound? _votes;
    private bool _isCandidate;
    private bool _hasDiskAllowance;

    /// <summary>The range that the engine's timer was last started with, for a leader; null if it may have another one.</summary>
    private (TimeSpan Min, TimeSpan Max)? _following = (options.MinElectionTimeout, options.MaxElectionTimeout);

    /// <summary>The round trip that the last leader has reported.</summary>
    public TimeSpan RoundTrip { get; private set; }

    public (TimeSpan Min, TimeSpan Max) Range
    {
        get
        {
            lock (_gate)
                return _pace.Range(Now);
        }
    }

    /// <inheritdoc cref="ElectionPace.StaysBack"/>
    public bool StaysBack
    {
        get
        {
            lock (_gate)
                return _pace.StaysBack(Now);
        }
    }

    /// <summary>True while this member is a candidate, and waits for votes.</summary>
    public bool IsAskingForVotes => Volatile.Read(ref _votes) is { Decided.IsCompleted: false };

    private TimeSpan Now => clock.GetElapsedTime(_began);

    /// <summary>Returns the current round. The engine asks each voter once in a round, so a second request starts a new one.</summary>
    public VoteRound Join(string voter, int voters)
    {
        lock (_gate)
        {
            if (_round is null || _asked.Contains(voter) || _asked.Count >= voters)
            {
                _asked.Clear();
                _round = new VoteRound(voters);
                (_votes, _isCandidate) = (_isCandidate ? _round : null, false);
            }

            _asked.Add(voter);
            return _round;
        }
    }

    /// <inheritdoc cref="ElectionPace.OnCandidate"/>
    public void OnCandidate(TimeSpan flush)
    {
        lock (_gate)
        {
            _pace.OnCandidate(flush);
            (_round, _isCandidate, _following) = (null, true, null);
        }
    }

    /// <summary>Called with each heartbeat of a leader. Returns true if the election timer needs another length.</summary>
    /// <param name="roundTrip">The leader's report.</param>
    /// <param name="disk">How long the heartbeats of a learner may wait for its disk.</param>
    public bool OnLeader(TimeSpan roundTrip, TimeSpan disk = default)
    {
        lock (_gate)
        {
            RoundTrip = roundTrip;
            _hasDiskAllowance = disk > TimeSpan.Zero;
            _pace.OnLeader(roundTrip + disk);
            var before = _following;
            (_following, _votes) = (_pace.Range(Now), null);
            return _following != before;
        }
    }

    /// <summary>
    /// Called before this member follows as a voter. It drops the time that it had as a learner for its disk, because the leader
    /// may be lost before the next heartbeat. Returns true if the election timer needs another length.
    /// </summary>
    public bool OnVoter()
    {
        lock (_gate)
            return _hasDiskAllowance && OnLeader(RoundTrip);
    }

    /// <summary>Lets this member stay back. Returns false if it did so already.</summary>
    public bool GiveWay()
    {
        lock (_gate)
        {
            var isNew = !_pace.StaysBack(Now);
            _pace.OnGivingWay(Now);
            _following = null;
            return isNew;
        }
    }
}
