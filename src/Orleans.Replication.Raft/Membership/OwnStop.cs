using System.Collections.Concurrent;
using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Wire;

namespace Orleans.Replication.Raft.Membership;

/// <summary>
/// Announces the stop of this process to all peers (<see cref="StopNotices"/>), and waits while its vote has to move (SAFETY 39).
/// </summary>
internal sealed class OwnStop(
    RaftGroupOptions options, string localId, IConsensusEngine engine, GroupPeers peers, StopNotices notices, Autopilot autopilot,
    TimeProvider time)
{
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(50);

    /// <summary>The peers that have answered their last notice.</summary>
    private readonly ConcurrentDictionary<string, GroupResponse> _answers = new();

    /// <summary>The peers whose last notice has failed.</summary>
    private readonly ConcurrentDictionary<string, bool> _absent = new();

    /// <summary>The last answer of a leader.</summary>
    private volatile LeaderAnswer? _leader;

    private bool IsDisposable => options.Process?.IsDisposable == true;

    /// <summary>Runs until the token is cancelled. Sends nothing before <see cref="IProcessLifetime.Stopping"/>.</summary>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        if (options.Process is not { } process)
            return;
        using (var either = CancellationTokenSource.CreateLinkedTokenSource(process.Stopping, cancellationToken))
        {
            await Task.Delay(Timeout.InfiniteTimeSpan, time, either.Token)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ForceYielding);
        }

        // A peer that hangs must not delay the notices to the others.
        Dictionary<string, Task> sending = [];
        try
        {
            while (true)
            {
                cancellationToken.ThrowIfCancellationRequested();
                notices.Note(localId, IsDisposable);
                foreach (var (id, channel) in peers.Channels.Where(peer => sending.GetValueOrDefault(peer.Key)?.IsCompleted != false))
                    sending[id] = NotifyAsync(id, channel, cancellationToken);
                await Task.Delay(Interval, time, cancellationToken).ConfigureAwait(false);
            }
        }
        finally
        {
            await Task.WhenAll(sending.Values).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Waits while this member votes, and votes can still move. Returns at once in a group without learners.</summary>
    public async Task WaitAsync(CancellationToken cancellationToken)
    {
        var began = time.GetTimestamp();
        var notDueAt = began;
        while (MayLoseVote(engine.Configuration.Configuration))
        {
            notices.Note(localId, IsDisposable);
            if (engine.Leadership is not null)
                _leader = new(autopilot.MovesVotes, time.GetTimestamp());
            var leader = _leader;

            // The leader needs some time to notice that a voter was killed, and the killed one may have been the leader.
            if (IsHandoverDue(engine.Configuration.Configuration))
            {
                if (leader is { MovesVotes: false } && time.GetElapsedTime(notDueAt) > notices.Patience)
                    return;
            }
            else
            {
                notDueAt = time.GetTimestamp();
                if (leader is { MovesVotes: false } || time.GetElapsedTime(leader?.At ?? began) > notices.Patience)
                    return;
                if (HasLostMajority(engine.Configuration.Configuration))
                    return;
            }

            await Task.Delay(PollInterval, time, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>True if the voters that answer this member's notices, and have sent none, are a majority.</summary>
    public bool HasStayingMajority(GroupConfiguration members) => members.Voters.Count(Stays) > members.Voters.Count / 2;

    private bool MayLoseVote(GroupConfiguration members) => options is { AutoAdmit: true, ReplaceDeadVoters: true }
        && engine.Role != RaftRole.Removed && members.IsVoter(localId)
        && (members.Voters.Count > options.MaxVoters || members.Members.Any(IsSpare));

    /// <summary>True if the answers to this member's notices show that a vote must move, and can move.</summary>
    private bool IsHandoverDue(GroupConfiguration members)
    {
        var isNeeded = IsDisposable || (options.MaxVoters > 1 && !HasStayingMajority(members));
        var running = members.Voters.Count(voter => voter.Id == localId || _answers.ContainsKey(voter.Id));
        return isNeeded && running > members.Voters.Count / 2
            && (members.Voters.Count > options.MaxVoters || members.Members.Any(member => IsSpare(member) && Stays(member)));
    }

    /// <summary>Then no leader can answer, and no vote can move.</summary>
    private bool HasLostMajority(GroupConfiguration members) =>
        members.Voters.Count(voter => !_absent.ContainsKey(voter.Id)) <= members.Voters.Count / 2;

    private bool IsSpare(RaftMember member) =>
        member.Role == RaftMemberRole.Learner && options.IsStandby?.Invoke(member.Id) != true;

    private bool Stays(RaftMember member) => _answers.TryGetValue(member.Id, out var answer) && !answer.Stopping;

    private async Task NotifyAsync(string id, GroupChannel channel, CancellationToken cancellationToken)
    {
        try
        {
            var request = new GroupRequest { Status = new() { Stopping = true, Disposable = IsDisposable } };
            var response = await channel.CallAsync(request, engine.RequestTimeout, cancellationToken).ConfigureAwait(false);
            if (response.Answer == Answer.Ok)
            {
                _answers[id] = response;
                _absent.TryRemove(id, out _);
                if (response.Leader == id)
                    _leader = new(response.MovesVotes, time.GetTimestamp());
                return;
            }
        }
        catch (PeerUnavailableException)
        {
            // The next round tries again.
        }

        _answers.TryRemove(id, out _);
        _absent[id] = true;
    }

    private sealed record LeaderAnswer(bool MovesVotes, long At);
}
