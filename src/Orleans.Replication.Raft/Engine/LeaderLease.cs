using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Rules;

namespace Orleans.Replication.Raft.Engine;

/// <summary>A message of a leader, just before it is sent.</summary>
/// <param name="Number">
/// Rises with each message. A clock cannot order them, because it may stand still between two readings.
/// </param>
/// <param name="SentAt">The clock for leases. The voter's promise may start at any time after it (SAFETY S9).</param>
internal readonly record struct SentMessage(long Number, long SentAt);

/// <summary>
/// Owns the answers of the voters, and decides whether a leader may rely on them (SAFETY 6, S9). Two things end a lease
/// early: the end of its <see cref="LeaderTerm"/>, and a transfer (<see cref="GiveUp"/>). Both happen before they have
/// an effect on another member.
/// </summary>
/// <param name="clock">The clock for leases.</param>
internal sealed class LeaderLease(RaftGroupOptions options, string localId, TimeProvider clock)
{
    private readonly Lock _gate = new();
    private readonly Dictionary<string, Voter> _voters = [];

    /// <summary>No lease is held in this term, or in an earlier one.</summary>
    private long _givenUpTerm = -1;
    private long _sent;

    /// <summary>The number of the last message so far.</summary>
    public long Sent => Volatile.Read(ref _sent);

    /// <summary>Ends the lease for the rest of a leadership.</summary>
    public void GiveUp(LeaderTerm leadership)
    {
        lock (_gate)
            _givenUpTerm = Math.Max(_givenUpTerm, leadership.Term);
    }

    /// <summary>True if answers of the voters can still give a leadership a lease.</summary>
    public bool IsPossible(LeaderTerm leadership)
    {
        lock (_gate)
            return leadership.Term > _givenUpTerm && !leadership.HasEnded;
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

    /// <summary>True if the leadership lasts, and no other member can lead now.</summary>
    public bool IsHeld(LeaderTerm leadership, GroupConfiguration configuration)
    {
        Span<Confirmation> answers = stackalloc Confirmation[configuration.Voters.Count];
        lock (_gate)
        {
            Collect(leadership.Term, configuration, answers);
            return IsPossible(leadership) && LeaseRule.IsHeld(answers, options);
        }
    }

    /// <inheritdoc cref="LeaseRule.SinceConfirmed"/>
    public TimeSpan? SinceConfirmed(LeaderTerm leadership, GroupConfiguration configuration)
    {
        var answers = new Confirmation[configuration.Voters.Count];
        lock (_gate)
            Collect(leadership.Term, configuration, answers);
        return LeaseRule.SinceConfirmed(answers);
    }

    /// <summary>
    /// True if a majority has accepted a message of a leadership with a higher number than <paramref name="sent"/>.
    /// Shared heartbeats do not count.
    /// </summary>
    public bool IsConfirmedAfter(LeaderTerm leadership, long sent, GroupConfiguration configuration)
    {
        lock (_gate)
        {
            return ConfigurationRule.IsMajority(
                configuration, id => id == localId || _voters.GetValueOrDefault(id)?.LastIn(leadership.Term)?.Number > sent);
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
        private (long Term, SentMessage Message, TimeSpan Promise) _own = (-1, default, default);
        private (long Term, HeartbeatSeries? Series, TimeSpan Promise) _shared;

        /// <summary>Numbers a message to the voter. Call this before it is sent.</summary>
        public SentMessage BeginSending(long now) => new(Interlocked.Increment(ref lease._sent), now);

        /// <summary>Called when the voter has accepted a message of the group.</summary>
        /// <param name="term">The term in the message.</param>
        /// <param name="message">The result of <see cref="BeginSending"/>.</param>
        /// <param name="promise">The promise in the answer.</param>
        public void Confirm(long term, SentMessage message, TimeSpan promise)
        {
            lock (lease._gate)
            {
                if (term > _own.Term || (term == _own.Term && message.Number > _own.Message.Number))
                    _own = (term, message, promise);
            }
        }

        /// <summary>Called when the voter has accepted a shared heartbeat. Its repetitions count too.</summary>
        public void Confirm(long term, HeartbeatSeries series, TimeSpan promise)
        {
            lock (lease._gate)
            {
                if (term >= _shared.Term)
                    _shared = (term, series, promise);
            }
        }

        public SentMessage? LastIn(long term) => _own.Term == term ? _own.Message : null;

        public (long SentAt, TimeSpan Promise)? Newest(long term)
        {
            if (_shared is { Series.Last: var last } && _shared.Term == term && !(LastIn(term)?.SentAt > last))
                return (last, _shared.Promise);
            return _own.Term == term ? (_own.Message.SentAt, _own.Promise) : null;
        }
    }
}
