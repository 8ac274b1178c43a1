using System.Collections.Immutable;
using DotNext.Net.Cluster.Consensus.Raft;
using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Rules;

namespace Orleans.Replication.Raft.Adapter;

/// <summary>What a <see cref="VoteRequests"/> needs from this member as a candidate.</summary>
internal interface ICandidate
{
    /// <summary>True if this member may be a candidate (<see cref="VoteRule.MayStand"/>).</summary>
    bool MayStand { get; }

    /// <inheritdoc cref="EngineContext.MayVoteFor"/>
    bool MayVoteFor(string candidate);

    /// <summary>Called before the engine asks a voter, for each voter.</summary>
    /// <returns>The round that the voter's answer belongs to.</returns>
    VoteRound JoinRound(string voter);

    /// <summary>Called with the answer to a vote or a pre-vote that was requested in a term.</summary>
    void OnBallotAnswer(long term, RaftResponse response);

    /// <summary>Called when a voter has voted for this member.</summary>
    void OnVote(long term, string voter);
}

/// <summary>This member as a candidate: whether its election timer runs and how long, and which votes it has received.</summary>
internal sealed class Candidacy(EngineContext engine, MemberSet members) : ICandidate
{
    private readonly DotNextCluster _cluster = engine.Cluster;
    private Task _enteringTerm = Task.CompletedTask;
    private Votes _votes = Votes.None;
    private int _leaderMessages;

    public bool MayStand => engine.Health.Fault is null && IsVoterOf(members.Engaged);

    public bool MayVoteFor(string candidate) => engine.MayVoteFor(candidate);

    public VoteRound JoinRound(string voter)
    {
        // The engine has read its time limit for this round. Its next timer gets a new time. A longer one must not let it
        // refuse other candidates again, because its leader is lost already.
        _cluster.DrawElectionTimeout();
        EngineTimeouts.ForgetLeader(_cluster);
        return engine.Elections.Join(voter, _cluster.Members.Count);
    }

    public void OnBallotAnswer(long term, RaftResponse response)
    {
        engine.Silence.Lower(response.Silences);

        // The engine ignores the term in the answer to a pre-vote. A voter that is two terms ahead would refuse forever.
        if (response.Term > term + 1)
            EnterTerm(response.Term);
    }

    /// <summary>Makes this member a follower without a leader in a term that a peer has reported, if that term is higher.</summary>
    public void EnterTerm(long term)
    {
        if (term > engine.Term && _enteringTerm.IsCompleted)
            _enteringTerm = engine.Start("entering a term", token => _cluster.EnterTermAsync(term, token));
    }

    public void OnVote(long term, string voter) => ImmutableInterlocked.Update(ref _votes, votes => votes.With(term, voter));

    /// <inheritdoc cref="Log.ILogOwner.OnCandidate"/>
    public void OnCandidate()
    {
        if (members.Voters.Count < 2)
            return;
        engine.Elections.OnCandidate(engine.Log.FlushTime);

        // Each request has a shorter limit of its own.
        var slowest = members.Voters.Max(member => member.Contact.Measure(pace => pace.DiskAllowance));
        EngineTimeouts.WaitForVotes(_cluster, 16 * (members.RequestTimeout + slowest));
    }

    /// <inheritdoc cref="Log.ILogOwner.IsElected"/>
    public bool IsElected(long term, GroupConfiguration configuration)
    {
        if (VoteRule.IsElected(engine.LocalId, term, _votes, configuration))
            return true;

        // The engine treats this as a failure, and would stay a candidate forever. So start it again as a follower.
        _ = engine.Start("following after an election", RestartAsync);
        return false;
    }

    /// <summary>Voters run an election timer. All other members follow without one.</summary>
    public async Task UpdateModeAsync(CancellationToken cancellationToken)
    {
        if (engine.Health.Fault is not null)
            return;
        var isVoter = IsVoterOf(engine.Log.Configuration);
        if (isVoter && engine.Elections.OnVoter())
            _cluster.DrawElectionTimeout();
        if (isVoter)
            await _cluster.RevertToNormalModeAsync(cancellationToken).ConfigureAwait(false);
        else
            await _cluster.EnableStandbyModeAsync(cancellationToken).ConfigureAwait(false);

        // The engine may have a new timer, which is not paused.
        _cluster.Timer.OnRestarted();
        engine.EndRepetitions();
    }

    /// <summary>Restarts the election timer with a time from the current range, because a running timer keeps its length.</summary>
    public Task UpdateTimerAsync(CancellationToken cancellationToken)
    {
        _cluster.DrawElectionTimeout();
        return RestartTimerAsync(cancellationToken);
    }

    /// <summary>
    /// Announces a message of a leader, which may restart or pause the election timer. Call this before the check of
    /// <see cref="VotePromise.HasEnded"/>, and <see cref="EndLeaderMessage"/> when the message is done with the timer.
    /// </summary>
    public void BeginLeaderMessage() => Interlocked.Increment(ref _leaderMessages);

    public void EndLeaderMessage() => Interlocked.Decrement(ref _leaderMessages);

    /// <summary>Starts an election now. The engine has no method for that. So its election timer gets a very short time, once.</summary>
    /// <param name="endedTerm">The term of the leader that has stepped down for this member.</param>
    public async Task StartElectionAsync(long endedTerm)
    {
        // If a message of that leader touched the timer later, the engine would drop the election, and wait a whole timeout.
        engine.Promise.EndTerm(endedTerm);
        while (Volatile.Read(ref _leaderMessages) > 0)
            await Task.Delay(TimeSpan.FromMilliseconds(1), engine.Setup.Time, engine.Stopping).ConfigureAwait(false);
        if (engine.Term != endedTerm)
            return;

        EngineTimeouts.Set(_cluster, new ElectionTimeout { LowerValue = 1, UpperValue = 1 });
        try
        {
            // Do not cancel this with the old leader's connection. This member would stay without a timer.
            await RestartTimerAsync(engine.Stopping).ConfigureAwait(false);
        }
        finally
        {
            if (_cluster.ElectionTimeout < engine.Options.MinElectionTimeout)
                _cluster.DrawElectionTimeout();
        }
    }

    /// <summary>Stops leading and taking part in elections, because the replica is out of service.</summary>
    public void StandAside()
    {
        engine.Promise.RefuseBefore(long.MaxValue);
        engine.EndRepetitions();
        _ = engine.Start("standing aside", async token =>
        {
            try
            {
                await _cluster.EnableStandbyModeAsync(token).ConfigureAwait(false);
            }
            finally
            {
                engine.OnLeadershipChanged();
            }
        });
    }

    private bool IsVoterOf(LoggedConfiguration? asked) =>
        VoteRule.MayStand(engine.LocalId, engine.Participation.MayVote, engine.IsRemoved, engine.Log.Configuration, asked);

    private async Task RestartTimerAsync(CancellationToken cancellationToken)
    {
        // A learner has a timer too, after which it forgets its leader. It cannot be a candidate in between (MayStand).
        var role = engine.Role;
        if (role == RaftRole.Learner)
            await _cluster.RevertToNormalModeAsync(cancellationToken).ConfigureAwait(false);
        if (role is RaftRole.Learner or RaftRole.Follower)
            await RestartAsync(cancellationToken).ConfigureAwait(false);
    }

    private async Task RestartAsync(CancellationToken cancellationToken)
    {
        await _cluster.EnableStandbyModeAsync(cancellationToken).ConfigureAwait(false);
        await UpdateModeAsync(cancellationToken).ConfigureAwait(false);
    }
}
