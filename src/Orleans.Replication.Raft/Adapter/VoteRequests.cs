using DotNext.Net.Cluster;
using DotNext.Net.Cluster.Consensus.Raft;
using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.Adapter;

/// <summary>Asks one voter, which may be this member itself, for its pre-vote and its vote (SAFETY S8, S19).</summary>
internal sealed class VoteRequests(PeerMember voter, ICandidate candidate, RaftGroupOptions options, GroupLog log, TimeProvider clock)
{
    private volatile bool _hasGrantedPreVote;

    /// <summary>The number of elections in a row that have waited in vain for this voter.</summary>
    private int _lateVotes;

    public async Task<Result<bool>> VoteAsync(Vote vote, CancellationToken token)
    {
        var round = candidate.JoinRound(voter.Peer.Id);
        var result = new Result<bool> { Term = vote.Term };
        if (voter.IsRemote)
        {
            // A voter that has just granted a pre-vote is alive, and only has to write its vote.
            var limit = _hasGrantedPreVote
                ? (options.AppendTimeout + (4 * log.FlushTime) + voter.Contact.Measure(pace => pace.DiskAllowance))
                    * (1 << Math.Min(_lateVotes, 4))
                : voter.Contact.Measure(pace => pace.Expected);
            var response = await AskAsync(round, vote.Term, new() { Vote = vote }, limit, token).ConfigureAwait(false);
            result = new() { Term = response.Term, Value = response.Result == 1 };
        }
        else
        {
            result = result with { Value = AskSelf(round, isInTerm: true) };
        }

        if (result.Value && result.Term <= vote.Term)
            candidate.OnVote(vote.Term, voter.Peer.Id);
        return result;
    }

    public async Task<Result<PreVoteResult>> PreVoteAsync(Vote vote, CancellationToken token)
    {
        var round = candidate.JoinRound(voter.Peer.Id);
        _hasGrantedPreVote = false;
        if (!voter.IsRemote)
        {
            var isGranted = AskSelf(round, isInTerm: log.WrittenTerm <= vote.Term);
            return new() { Term = vote.Term, Value = isGranted ? PreVoteResult.Accepted : PreVoteResult.RejectedByFollower };
        }

        var limit = voter.Contact.Measure(pace => pace.Expected);
        var response = await AskAsync(round, vote.Term, new() { PreVote = vote }, limit, token).ConfigureAwait(false);
        return new() { Term = response.Term, Value = (PreVoteResult)response.Result };
    }

    private bool AskSelf(VoteRound round, bool isInTerm)
    {
        var mayStand = candidate.MayStand;
        var isGranted = mayStand && isInTerm && candidate.MayVoteFor(voter.Peer.Id);
        round.Count(isGranted);
        return mayStand ? isGranted : throw new OperationCanceledException("This member is not allowed to be a candidate.");
    }

    /// <summary>Waits for a vote until the round is decided. The request continues after that, so a late answer is measured.</summary>
    private async Task<RaftResponse> AskAsync(VoteRound round, long term, RaftRequest request, TimeSpan wait, CancellationToken token)
    {
        var asking = TryAskAsync(term, request, voter.Contact.Measure(pace => pace.BackOff(2 * wait)));
        await ((Task)Task.WhenAny(asking, round.Decided, GiveUpIfContestedAsync(round)).WaitAsync(wait, clock, token))
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ForceYielding);
        var response = asking.IsCompleted ? await asking.ConfigureAwait(false) : null;

        // Giving up on one slow voter can lose the round. The other slow voters need more time in the next one too.
        if (request.Vote is not null)
            _lateVotes = asking.IsCompleted || round.IsWon ? 0 : _lateVotes + 1;
        round.Count(response?.Result == 1);
        if (request.Vote is not null && response is { Result: 0 } && IsFinal(response, term))
            round.Contest();
        if (request.Vote is not null && !IsFinal(response, term))
            response = await AskAgainAsync(round, term, request, asking, token).ConfigureAwait(false) ?? response;
        token.ThrowIfCancellationRequested();
        return response ?? throw new MemberUnavailableException(voter, "The election has ended without an answer of this member.", null!);
    }

    /// <summary>
    /// Completes some time after another voter has refused. The usual wait follows past flushes, and can take minutes. After a
    /// split vote, a hanging disk would then stop two members that could elect one of them in the next term.
    /// </summary>
    private async Task GiveUpIfContestedAsync(VoteRound round)
    {
        await Task.WhenAny(round.Contested, round.Decided).ConfigureAwait(false);

        // A voter flushes up to three times before it answers. One slow disk may hang, but two are slow in the next term too.
        var flush = TimeSpan.FromTicks(Math.Min(log.FlushTime.Ticks, voter.Contact.Measure(pace => pace.Flush).Ticks));
        var disk = TimeSpan.FromTicks(Math.Min(3 * flush.Ticks, 4 * options.AppendTimeout.Ticks));
        await round.Decided.WaitAsync((options.AppendTimeout + disk) * (1 << Math.Min(_lateVotes, 8)), clock)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    /// <summary>
    /// Goes on asking a voter that was absent or bound by a promise, while the round waits for others. That wait can be long,
    /// and this member refuses other candidates meanwhile.
    /// </summary>
    /// <returns>Null if the round has ended without a final answer.</returns>
    private async Task<RaftResponse?> AskAgainAsync(
        VoteRound round, long term, RaftRequest request, Task<RaftResponse?> asking, CancellationToken token)
    {
        while (!round.Decided.IsCompleted && !token.IsCancellationRequested)
        {
            if (asking.IsCompleted)
            {
                var response = await asking.ConfigureAwait(false);
                if (response?.Result == 1)
                    round.GrantLate();
                else if (IsFinal(response, term))
                    round.Contest();
                if (IsFinal(response, term))
                    return response;
                var limit = voter.Contact.Measure(pace => pace.BackOff(options.AppendTimeout + pace.DiskAllowance));
                asking = TryAskAsync(term, request, limit);
            }

            await round.Decided.WaitAsync(options.MinElectionTimeout, clock, token)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ForceYielding);
        }

        return null;
    }

    /// <summary>A voter that has refused in this term is not asked again, because each request would restart its election timer.</summary>
    private static bool IsFinal(RaftResponse? response, long term) => response?.Result == 1 || response?.Term >= term;

    /// <returns>Null without an answer. Ends at its time limit, or when the channel is closed.</returns>
    private async Task<RaftResponse?> TryAskAsync(long term, RaftRequest request, TimeSpan timeout)
    {
        try
        {
            var response = await voter.AskAsync(request, timeout, CancellationToken.None).ConfigureAwait(false);
            _hasGrantedPreVote = request.PreVote is not null && response.Result == 1;
            candidate.OnBallotAnswer(term, response);
            return response;
        }
        catch (MemberUnavailableException)
        {
            return null;
        }
    }
}
