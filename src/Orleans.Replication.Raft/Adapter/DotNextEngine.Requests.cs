using System.Runtime.CompilerServices;
using DotNext.Net.Cluster.Consensus.Raft;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Rules;
using Orleans.Replication.Raft.Snapshots;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Raft.Wire;

namespace Orleans.Replication.Raft.Adapter;

/// <content>Answers the requests of peers.</content>
internal sealed partial class DotNextEngine
{
    private const int EngineVersion = 0;
    private const uint Refused = 0;
    private const uint GoOn = 1;
    private const uint HasSnapshot = 2;

    /// <summary>The commit index that a follower passes to the engine. It is always 0, because <see cref="GroupLog"/> commits the entries itself.</summary>
    private const long CommitLater = 0;

    /// <summary>When the engine has last heard of a leader.</summary>
    private long _heardAt;

    /// <summary>The difference between this member's clock and the clocks of a majority, from the last message of a leader.</summary>
    private volatile Offset? _clockOffset;

    /// <summary>True until the leader is notified with the answer to a heartbeat.</summary>
    private bool _hasLostCommands;

    public void OnCommandsLost() => Volatile.Write(ref _hasLostCommands, true);

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<RaftResponse> HandleAsync(
        string sender, RaftRequest request, SnapshotReceiver snapshots, CancellationToken cancellationToken, bool asLearner = false)
    {
        if (_health.Fault is { } fault)
            return new RaftResponse { Refused = $"out of service: {fault}" };
        if (!_mayFollow && !asLearner)
            return new RaftResponse { Refused = "its disk was empty, and it does not know the leader yet" };
        try
        {
            // The transport may call this method on the thread that receives the messages of all groups. Only log entries may be handled on that thread, because another thread
            // writes them. Other requests continue on the thread pool.
            if (request.KindCase != RaftRequest.KindOneofCase.Append || _promise.NeedsDisk)
                await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
            var response = request.KindCase switch
            {
                RaftRequest.KindOneofCase.Vote => await HandleVoteAsync(sender, request.Vote, cancellationToken).ConfigureAwait(false),
                RaftRequest.KindOneofCase.PreVote => await HandlePreVoteAsync(sender, request.PreVote, cancellationToken).ConfigureAwait(false),
                RaftRequest.KindOneofCase.Append => await HandleAppendAsync(sender, request.Append, cancellationToken).ConfigureAwait(false),
                RaftRequest.KindOneofCase.SnapshotBegin => await HandleSnapshotBeginAsync(
                    sender, request.SnapshotBegin, snapshots, cancellationToken).ConfigureAwait(false),
                RaftRequest.KindOneofCase.SnapshotChunk => await HandleSnapshotPartAsync(
                    sender, request.SnapshotChunk.Term, () => snapshots.WriteAsync(request.SnapshotChunk, cancellationToken), cancellationToken).ConfigureAwait(false),
                RaftRequest.KindOneofCase.SnapshotEnd => await HandleSnapshotEndAsync(
                    sender, request.SnapshotEnd.Term, snapshots, cancellationToken).ConfigureAwait(false),
                RaftRequest.KindOneofCase.Hold => await HandleHoldAsync(sender, request.Hold).ConfigureAwait(false),
                _ => throw new ProtocolViolationException("The peer sent a kind of request that this version does not support."),
            };
            response.ClockTicks = _time.GetUtcNow().UtcTicks;
            (response.FlushTicks, response.WritingTicks) = (_log.FlushTime.Ticks, _log.WriteTime.Ticks);
            return response;
        }
        catch (Exception e) when (e is LogFormatException || FaultKinds.Of(e) != FaultKind.Failure)
        {
            _health.Fail("Its log or state failed.", e);
            return new RaftResponse { Refused = $"out of service: {_health.Fault}" };
        }
    }

    private async ValueTask<RaftResponse> HandleVoteAsync(string sender, Vote vote, CancellationToken cancellationToken)
    {
        if (!MayVoteFor(sender))
            return new RaftResponse { Term = Term, Result = Refused };
        SupportSuccessor();
        var result = _members.ContainsKey(sender)
            ? await VoteAsync(MemberIds.Of(sender), vote.Term, vote.LastIndex, vote.LastTerm, EngineVersion, cancellationToken).ConfigureAwait(false)
            : await VoteForNewVoterAsync(sender, vote, cancellationToken).ConfigureAwait(false);
        return new RaftResponse { Term = result.Term, Result = result.Value && MayVoteFor(sender) ? 1u : Refused, Silences = _silence.Known };
    }

    /// <summary>
    /// Votes for a candidate that is not a voter in this member's log. It may have become one in entries that this member has
    /// missed (Raft thesis §4.1). The engine refuses such a candidate, so the vote is written here, under the engine's lock.
    /// </summary>
    private async ValueTask<Result<bool>> VoteForNewVoterAsync(string sender, Vote vote, CancellationToken cancellationToken)
    {
        if (!MayBeNewVoter(vote) || IsConfirmed())
            return new() { Term = Term };
        await EnterTermAsync(vote.Term, cancellationToken).ConfigureAwait(false);
        var locked = await ChangeConfigurationAsync(cancellationToken).ConfigureAwait(false);
        try
        {
            var isGranted = Term == vote.Term && MayBeNewVoter(vote) && _log.IsVotedFor(MemberIds.Of(sender));
            if (isGranted)
                await _log.UpdateVotedForAsync(MemberIds.Of(sender), cancellationToken).ConfigureAwait(false);
            return new() { Term = Term, Value = isGranted };
        }
        finally
        {
            await locked.DisposeAsync().ConfigureAwait(false);
        }
    }

    private bool MayBeNewVoter(Vote vote) =>
        LastIndex is var last && VoteRule.MayBeNewVoter((vote.LastTerm, vote.LastIndex), (_log.GetTerm(last), last));

    private async ValueTask<RaftResponse> HandlePreVoteAsync(string sender, Vote vote, CancellationToken cancellationToken)
    {
        // With slow disks, an election takes longer than the election timeout. Another one must not interrupt it.
        var isElecting = _log.WrittenTerm > Term || _elections.IsAskingForVotes;
        if (!MayVoteFor(sender) || IsConfirmed() || isElecting || !(_members.ContainsKey(sender) || MayBeNewVoter(vote)))
            return new RaftResponse { Term = Term, Result = (uint)PreVoteResult.RejectedByFollower };
        SupportSuccessor();

        // The engine refuses a candidate that it does not know. A pre-vote changes nothing, so any known id gets the same answer.
        var known = MemberIds.Of(_members.ContainsKey(sender) ? sender : _localId);
        var result = await PreVoteAsync(known, vote.Term + 1, vote.LastIndex, vote.LastTerm, EngineVersion, cancellationToken).ConfigureAwait(false);
        return new RaftResponse { Term = result.Term, Result = (uint)result.Value };
    }

    /// <summary>Handles entries and heartbeats. A heartbeat has neither entries nor a previous entry.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<RaftResponse> HandleAppendAsync(string sender, Append append, CancellationToken cancellationToken)
    {
        if (append.Term == Volatile.Read(ref _endedTerm))
            return new RaftResponse { Refused = "this leader has stepped down" };
        var arrivedAt = _freshness.Now;
        var promise = append.Term >= Term ? _promise.Renew(append.Term) : TimeSpan.Zero;
        var clockOffset = append.ClockTicks > 0 ? new Offset(_time.GetUtcNow().UtcTicks - append.ClockTicks) : _clockOffset;
        var isAccepted = IsFollowing(sender, append.Term) || await AcceptLeaderAsync(sender, append.Term, cancellationToken).ConfigureAwait(false);
        if (isAccepted && append.ClockTicks > 0)
        {
            _silence.Learn(append);
            if (_elections.OnLeader(ElectionPace.Reported(append.RoundTripTicks)))
            {
                DrawElectionTimeout();
                await RestartElectionTimerAsync(_stopping.Token).ConfigureAwait(false);
            }
        }

        if (isAccepted && (append.PreviousIndex > 0 || append.Entries.Count > 0))
        {
            var entries = new List<ReceivedEntry>(append.Entries.Count);
            foreach (var entry in append.Entries)
                entries.Add(new(entry.Term, entry.Payload.Memory));
            try
            {
                EntryId previous = new(append.PreviousIndex, append.PreviousTerm);
                isAccepted = await _log.AppendAsync(append.Term, previous, entries, append.CommitIndex, cancellationToken).ConfigureAwait(false);
            }
            finally
            {
                // The entries stay in the log if the leader is lost during their flush. With the old members, this member
                // could never be a candidate again.
                await FollowConfigurationAsync().ConfigureAwait(false);
            }
        }

        // A refusal names the term that this member is about to vote in. Otherwise, the leader would take it for a missing entry, and repeat the message at once.
        var term = isAccepted ? Term : _log.WrittenTerm;
        if (isAccepted)
        {
            _clockOffset = clockOffset;
            _freshness.Heard(arrivedAt, append.CommitIndex, AppliedIndex);
        }

        if (term <= append.Term)
            _isToldLow = append.LowDisk;
        return new RaftResponse
        {
            Term = term,
            Result = (uint)(isAccepted ? HeartbeatResult.ReplicatedWithLeaderTerm : HeartbeatResult.Rejected),
            LastIndex = isAccepted || term > append.Term ? LastIndex : LastPossibleMatch(append.PreviousIndex),
            CommitIndex = CommitIndex,
            PromiseTicks = promise.Ticks,
            LowDisk = _disk.IsLow,
            FilledDisk = _disk.IsFilledByState,
            LostCommands = append.ClockTicks > 0 && Interlocked.Exchange(ref _hasLostCommands, false),
            Padding = append.Padding,
        };
    }

    /// <summary>
    /// True if this member follows the sender already, and the engine has heard of the sender a short time ago or its timer is paused. Then the message does not have to pass through
    /// the engine, which would restart its election timer each time.
    /// </summary>
    private bool IsFollowing(string leader, long term) =>
        Term == term && Leader?.Peer.Id == leader && (_electionTimer.IsPaused || _time.GetElapsedTime(Volatile.Read(ref _heardAt)) < _options.MinElectionTimeout * ClusterTiming.HeartbeatPart / 2);

    /// <summary>
    /// Returns the index from which the leader should try next. It skips all entries of the conflicting term, instead of one entry per round (the optimization at the end of Raft
    /// §5.3).
    /// </summary>
    private long LastPossibleMatch(long rejectedIndex)
    {
        var last = LastIndex;
        if (rejectedIndex > last)
            return last;
        var lowest = Math.Max(CommitIndex, _stateMachine.Snapshot?.Index ?? 0);
        var conflictingTerm = _log.GetTerm(rejectedIndex);
        var index = rejectedIndex - 1;
        while (index > lowest && _log.GetTerm(index) == conflictingTerm)
            index--;
        return Math.Max(index, lowest);
    }

    private async ValueTask<RaftResponse> HandleSnapshotBeginAsync(
        string sender, SnapshotBegin begin, SnapshotReceiver snapshots, CancellationToken cancellationToken)
    {
        if (begin.Index <= CommitIndex && await AcceptLeaderAsync(sender, begin.Term, cancellationToken).ConfigureAwait(false))
            return new RaftResponse { Term = Term, Result = HasSnapshot };
        return await HandleSnapshotPartAsync(sender, begin.Term, () => snapshots.BeginAsync(begin, cancellationToken), cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Accepts a part of a snapshot from the leader only. Each part also restarts the election timer.</summary>
    private async ValueTask<RaftResponse> HandleSnapshotPartAsync(
        string sender, long term, Func<ValueTask<SnapshotPosition>> take, CancellationToken cancellationToken)
    {
        if (!await AcceptLeaderAsync(sender, term, cancellationToken).ConfigureAwait(false))
            return new RaftResponse { Result = Refused, Term = Term };
        try
        {
            return new RaftResponse { Result = GoOn, Wanted = await take().ConfigureAwait(false), Term = Term };
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException && FaultKinds.Of(e) == FaultKind.Disk)
        {
            // This member's own data is still intact. The leader sends the part again later.
            LogSnapshotRefused(_options.Name, e.Message);
            return new RaftResponse { Result = Refused, Term = Term };
        }
    }

    private async ValueTask<RaftResponse> HandleSnapshotEndAsync(
        string sender, long term, SnapshotReceiver snapshots, CancellationToken cancellationToken)
    {
        if (!await AcceptLeaderAsync(sender, term, cancellationToken).ConfigureAwait(false))
            return new RaftResponse { Term = Term, Result = Refused };
        var arrived = await snapshots.EndAsync(cancellationToken).ConfigureAwait(false);
        if (arrived.Index <= CommitIndex)
            return new RaftResponse { Term = Term, Result = (uint)HeartbeatResult.Replicated };
        _stateMachine.Expect(arrived);
        _log.Expect(AppliedConfiguration.Decode(Database.Read(arrived.Folder, StateKeys.Configuration.ToArray()), _format));
        try
        {
            var snapshot = new InstalledSnapshot(arrived.Term);
            var result = await InstallSnapshotAsync(MemberIds.Of(sender), term, snapshot, arrived.Index, EngineVersion, cancellationToken)
                .ConfigureAwait(false);
            return new RaftResponse { Term = result.Term, Result = (uint)result.Value };
        }
        finally
        {
            await FollowConfigurationAsync().ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Checks whether the sender is the leader, and restarts the election timer. The engine has no method for that. So this method appends no entries after entry 0, which every log contains.
    /// </summary>
    private async ValueTask<bool> AcceptLeaderAsync(string sender, long term, CancellationToken cancellationToken)
    {
        Volatile.Write(ref _heardAt, _time.GetTimestamp());
        var result = await AppendEntriesAsync(
            MemberIds.Of(sender), term, new NoEntries(), prevLogIndex: 0, prevLogTerm: 0, CommitLater, EngineVersion,
            cancellationToken).ConfigureAwait(false);

        // The engine has started its election timer again. Only a new list of heartbeats can pause it.
        _electionTimer.OnRestarted();
        _promise.EndSeries();
        return result.Term <= term && result.Value.Result != HeartbeatResult.Rejected;
    }

    private sealed record Offset(long Ticks);

    [LoggerMessage(Level = LogLevel.Error, Message = "A received snapshot of group '{Group}' cannot be stored. The transfer will be repeated. This member stays behind until there is enough space: {Reason}")]
    private partial void LogSnapshotRefused(string group, string reason);

    /// <inheritdoc/>
    public bool MayVoteFor(string candidate) => VoteRule.MayVote(new VoterState(_mayVote, _promise.Binds, _promise.ReservedFor), candidate);
}
