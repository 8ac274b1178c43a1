using DotNext.Net.Cluster;
using DotNext.Net.Cluster.Consensus.Raft;
using Orleans.Replication.Raft.Messages;
using NotLeaderException = Orleans.Replication.Raft.Model.NotLeaderException;

namespace Orleans.Replication.Raft.Adapter;

/// <content>
/// Transfers leadership to a successor (Raft thesis §3.10). The leader waits until the successor has the whole log, asks all voters to vote only for the successor, and steps down. Then the successor starts an
/// election at once. The voters do not wait until their promises to the old leader have ended (<see cref="Engine.VotePromise.Reserve"/>). So the group is without a leader for some tens of milliseconds.
/// </content>
internal sealed partial class DotNextEngine
{
    private static readonly TimeSpan CatchUpInterval = TimeSpan.FromMilliseconds(5);

    /// <summary>The last term in which this member has given up its lease as the leader.</summary>
    private long _leaselessTerm;

    /// <summary>Held during a transfer. Two at the same time would reserve the voters for different successors.</summary>
    private readonly SemaphoreSlim _transfer = new(1, 1);

    /// <summary>The last term whose leader has stepped down for this member. Late messages of that leader must not stop this member's election.</summary>
    private long _endedTerm;

    public async Task TransferLeadershipAsync(string? to, CancellationToken cancellationToken)
    {
        await _transfer.WaitAsync(cancellationToken).ConfigureAwait(false);
        try
        {
            var term = Term;
            if (!IsReadyToLead)
                throw new NotLeaderException();
            if (to == _localId)
                return;
            var successor = await StepDownForAsync(term, to, cancellationToken).ConfigureAwait(false);

            // Do not cancel this with the caller. The voters would wait for a successor that does not know that it can start.
            if (successor is not null)
                await TryHoldElectionAsync(successor, term, successor.Peer.Id, hasSteppedDown: true, _stopping.Token).ConfigureAwait(false);
        }
        finally
        {
            _transfer.Release();
        }
    }

    public string? FindSuccessor() => Configuration.Configuration.Voters
        .Where(voter => voter.Id != _localId && HasHeardFrom(voter.Id))
        .MaxBy(voter => (_members.TryGetValue(voter.Id, out var member) ? member.Log.FlushedIndexIn(Term) : 0, Random.Shared.Next()))?.Id;

    /// <summary>Prepares the successor, and steps down. If this fails, this leader accepts writes again.</summary>
    private async Task<PeerMember?> StepDownForAsync(long term, string? to, CancellationToken cancellationToken)
    {
        try
        {
            var successor = await PrepareSuccessorAsync(term, to, cancellationToken).ConfigureAwait(false);
            return await base.ResignAsync(cancellationToken).ConfigureAwait(false) ? successor : throw new NotLeaderException();
        }
        catch
        {
            _log.ResumeAppends();
            throw;
        }
    }

    /// <returns>The successor. Null if the caller has not chosen one, and no voter is able to take over at once. Then any voter can win the next election.</returns>
    private async Task<PeerMember?> PrepareSuccessorAsync(long term, string? to, CancellationToken cancellationToken)
    {
        if ((to ?? FindSuccessor()) is not { } successor)
            return null;
        try
        {
            return await ReserveElectionAsync(term, successor, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception e) when (to is null && e is GroupUnavailableException or ArgumentException)
        {
            return null;
        }
    }

    /// <summary>Asks all voters to vote only for the successor, when it has the whole log.</summary>
    private async Task<PeerMember> ReserveElectionAsync(long term, string to, CancellationToken cancellationToken)
    {
        var successor = Configuration.Configuration.IsVoter(to) && _members.TryGetValue(to, out var known)
            ? known
            : throw new ArgumentException($"'{to}' is not a voter of group '{_options.Name}'.", nameof(to));
        if (!HasHeardFrom(to))
            throw Unreachable(to);
        await CatchUpAsync(successor, term, cancellationToken).ConfigureAwait(false);

        // End the lease before any voter is asked to vote for another member (SAFETY S9). In this term, it does not start again, even if the transfer fails.
        Volatile.Write(ref _leaselessTerm, term);

        // Ask the successor first. If it cannot be reached, the other voters must not wait for it.
        if (!await TryHoldElectionAsync(successor, term, to, hasSteppedDown: false, cancellationToken).ConfigureAwait(false))
            throw Unreachable(to);
        _promise.Reserve(term, to);

        // Do not wait for members that do not answer. They keep their promises, and cannot disturb the election.
        await Task.WhenAll(_members.Values.Where(member => member.IsRemote && member != successor && member.IsHeardWithin(_options.MinElectionTimeout))
            .Select(member => TryHoldElectionAsync(member, term, to, hasSteppedDown: false, cancellationToken))).ConfigureAwait(false);
        return successor;
    }

    private static GroupUnavailableException Unreachable(string member) => new($"Member '{member}' cannot be reached, or does not follow this leader.");

    /// <summary>
    /// Waits a short time until the successor has the whole log. Under load, every voter is slightly behind. So when the successor has all committed entries, this leader stops accepting writes. Other voters
    /// would not vote for a successor that lacks an entry.
    /// </summary>
    private async ValueTask CatchUpAsync(PeerMember successor, long term, CancellationToken cancellationToken)
    {
        for (var left = _options.MinElectionTimeout + successor.Measure(pace => pace.DiskAllowance); ; left -= CatchUpInterval)
        {
            var flushed = successor.Log.FlushedIndexIn(term);
            if (flushed >= CommitIndex && flushed >= _log.PauseAppends(term))
                return;
            if (left <= TimeSpan.Zero)
                throw new GroupUnavailableException($"Member '{successor.Peer.Id}' does not have the whole log: it has entry {flushed}, and the last entry is {LastIndex}. Retry when it has caught up.");
            await Task.Delay(CatchUpInterval, _time, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <returns>False if the member cannot be reached, or does not follow this leader.</returns>
    private static async Task<bool> TryHoldElectionAsync(PeerMember member, long term, string successor, bool hasSteppedDown, CancellationToken cancellationToken)
    {
        try
        {
            return await member.HoldElectionAsync(term, successor, hasSteppedDown, cancellationToken).ConfigureAwait(false);
        }
        catch (MemberUnavailableException)
        {
            return false;
        }
    }

    /// <summary>Answers the leader's request to vote only for its successor. If this member is the successor, and the leader has stepped down, starts the election.</summary>
    private async ValueTask<RaftResponse> HandleHoldAsync(string sender, Hold hold)
    {
        if (hold.Term != Term || Leader?.Peer.Id != sender)
            return new RaftResponse { Term = Term, Result = Refused };
        _promise.Reserve(hold.Term, hold.Candidate);
        if (hold.SteppedDown && hold.Candidate == _localId)
        {
            Volatile.Write(ref _endedTerm, hold.Term);
            await StartElectionAsync().ConfigureAwait(false);
        }

        return new RaftResponse { Term = Term, Result = 1 };
    }

    /// <summary>Starts an election now. The engine has no method for that. So its election timer gets a very short time, once.</summary>
    private async Task StartElectionAsync()
    {
        EngineTimeouts.Set(this, new ElectionTimeout { LowerValue = 1, UpperValue = 1 });
        try
        {
            // Do not cancel this with the old leader's connection. This member would stay without a timer.
            await RestartElectionTimerAsync(_stopping.Token).ConfigureAwait(false);
        }
        finally
        {
            RestoreElectionTimeout();
        }
    }

    private void RestoreElectionTimeout()
    {
        if (ElectionTimeout < _options.MinElectionTimeout)
            DrawElectionTimeout();
    }

    /// <summary>Lets the engine vote for the leader's successor at once. The engine has a rule like <see cref="Engine.VotePromise"/>, but does not know that leadership is being transferred.</summary>
    private void SupportSuccessor()
    {
        // The long timeout of a member that stays back must delay only its own election.
        if (_promise.ReservedFor is not null || _elections.StaysBack)
            EngineTimeouts.ForgetLeader(this);
    }
}
