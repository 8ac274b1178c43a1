using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Rules;
using Orleans.Replication.Raft.Runtime;

namespace Orleans.Replication.Raft.Engine;

/// <summary>
/// Owns a leader's lease: the term, the answers of the voters, and whether the leader may still rely on them (SAFETY S9).
/// <code>
/// Following --Begin--> Leading --GiveUp--> GivenUp        a ballot of a later term: from any phase to Following
/// </code>
/// Everything that ends a lease early changes the phase before it has an effect on another member: this member's own vote
/// (<see cref="OnBallot"/>), and a transfer of leadership (<see cref="GiveUp"/>). So one check under one lock decides.
/// </summary>
/// <param name="clock">The clock for leases.</param>
internal sealed class LeaderLease(RaftGroupOptions options, string localId, TimeProvider clock)
{
    private readonly Lock _gate = new();
    private readonly Dictionary<string, Voter> _voters = [];

    /// <summary>The highest term that this member has begun to write or to lead. Never decreases.</summary>
    private long _term;
    private Phase _phase;

    private enum Phase
    {
        Following,
        Leading,
        GivenUp,
    }

    /// <summary>Called before a term or a vote is written.</summary>
    public void OnBallot(long term)
    {
        lock (_gate)
        {
            if (term > _term)
                (_term, _phase) = (term, Phase.Following);
        }
    }

    /// <summary>Called when this member starts a term as the leader. It has no lease until a majority answers.</summary>
    public void Begin(long term)
    {
        lock (_gate)
        {
            OnBallot(term);
            if (term < _term)
                return;
            Invariant.Holds(_phase != Phase.GivenUp, "A lease that was given up does not start again in its term.");
            _phase = Phase.Leading;
        }
    }

    /// <summary>Ends the lease for the rest of a term.</summary>
    public void GiveUp(long term)
    {
        lock (_gate)
        {
            if (term == _term && _phase == Phase.Leading)
                _phase = Phase.GivenUp;
        }
    }

    /// <summary>True if answers of the voters can still give this member a lease in a term.</summary>
    public bool IsPossible(long term)
    {
        lock (_gate)
            return term == _term && _phase == Phase.Leading;
    }

    /// <summary>Starts to count the answers of a voter. Earlier answers of the same member do not count any more.</summary>
    public Voter Add(string id)
    {
        lock (_gate)
            return _voters[id] = new Voter(this);
    }

    public void Remove(string id)
    {
        lock (_gate)
            _voters.Remove(id);
    }

    /// <summary>True if this member leads in this term, and no other member can lead now.</summary>
    public bool IsHeld(long term, GroupConfiguration configuration)
    {
        Span<Confirmation> answers = stackalloc Confirmation[configuration.Voters.Count];
        lock (_gate)
        {
            Collect(term, configuration, answers);
            return IsPossible(term) && LeaseRule.IsHeld(answers, options);
        }
    }

    /// <inheritdoc cref="LeaseRule.SinceConfirmed"/>
    public TimeSpan? SinceConfirmed(long term, GroupConfiguration configuration)
    {
        var answers = new Confirmation[configuration.Voters.Count];
        lock (_gate)
            Collect(term, configuration, answers);
        return LeaseRule.SinceConfirmed(answers);
    }

    /// <summary>
    /// True if a majority has accepted a message that the leader of this term sent after the given time, by the clock for leases.
    /// Shared heartbeats do not count.
    /// </summary>
    public bool IsConfirmedSince(long term, long time, GroupConfiguration configuration)
    {
        lock (_gate)
        {
            return ConfigurationRule.IsMajority(
                configuration, id => id == localId || _voters.GetValueOrDefault(id)?.LastSentAt(term) >= time);
        }
    }

    private void Collect(long term, GroupConfiguration configuration, Span<Confirmation> answers)
    {
        for (var i = 0; i < answers.Length; i++)
        {
            var id = configuration.Voters[i].Id;
            answers[i] = id == localId ? Confirmation.Own
                : _voters.GetValueOrDefault(id)?.Newest(term) is var (sentAt, promise) ? new(clock.GetElapsedTime(sentAt), promise)
                : Confirmation.None;
        }
    }

    /// <summary>The answers of one voter. The lock of the lease guards them.</summary>
    internal sealed class Voter(LeaderLease lease)
    {
        private (long Term, long SentAt, TimeSpan Promise) _own = (-1, 0, default);
        private (long Term, HeartbeatSeries? Series, TimeSpan Promise) _shared;

        /// <summary>Called when the voter has accepted a message of the group.</summary>
        /// <param name="term">The term in the message.</param>
        /// <param name="sentAt">The clock for leases, read before the message was sent.</param>
        /// <param name="promise">The promise in the answer.</param>
        public void Confirm(long term, long sentAt, TimeSpan promise)
        {
            lock (lease._gate)
            {
                if (IsCurrent(term) && (_own.Term != term || sentAt > _own.SentAt))
                    _own = (term, sentAt, promise);
            }
        }

        /// <summary>Called when the voter has accepted a shared heartbeat. Its repetitions count too.</summary>
        public void Confirm(long term, HeartbeatSeries series, TimeSpan promise)
        {
            lock (lease._gate)
            {
                if (IsCurrent(term))
                    _shared = (term, series, promise);
            }
        }

        public long? LastSentAt(long term) => _own.Term == term ? _own.SentAt : null;

        public (long SentAt, TimeSpan Promise)? Newest(long term)
        {
            if (_shared is { Series.Last: var last } && _shared.Term == term && !(LastSentAt(term) > last))
                return (last, _shared.Promise);
            return _own.Term == term ? (_own.SentAt, _own.Promise) : null;
        }

        private bool IsCurrent(long term)
        {
            Invariant.Holds(term <= lease._term, "A leader sends messages only in a term that it has written.");
            return term == lease._term;
        }
    }
}
