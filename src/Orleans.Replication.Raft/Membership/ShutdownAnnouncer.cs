using System.Collections.Concurrent;
using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Wire;

namespace Orleans.Replication.Raft.Membership;

/// <summary>
/// Announces the stop of this process to all peers (<see cref="StopNotices"/>), and waits while its vote has to move (SAFETY 39).
/// </summary>
internal sealed class ShutdownAnnouncer(
    RaftGroupOptions options, string localId, IConsensusEngine engine, GroupPeers peers, StopNotices notices, TimeProvider time)
{
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(50);

    /// <summary>The peers that have answered their last notice, and whether they stop too.</summary>
    private readonly ConcurrentDictionary<string, bool> _answers = new();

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

    /// <summary>
    /// Waits while <see cref="MembershipPolicy.MustWait"/> is true. Silence of the others never ends the wait: a paused spare or a
    /// lost majority may be back in a few seconds. Returns at once in a group without learners.
    /// </summary>
    public async Task WaitAsync(CancellationToken cancellationToken)
    {
        // The next leader may drop a change that is not committed.
        while (engine.Role != RaftRole.Removed && engine.Configuration.Configuration.IsVoter(localId)
            && (MustWait(engine.Configuration.Configuration) || MustWait(engine.CommittedConfiguration.Configuration)))
        {
            await Task.Delay(PollInterval, time, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>True if the voters that answer this member's notices, and have sent none, are a majority.</summary>
    public bool HasStayingMajority(GroupConfiguration members) =>
        members.Voters.Count(voter => DescribeVoter(voter).Stays) > members.Voters.Count / 2;

    /// <summary>True if the voters without a notice are a majority, whether they answer or not.</summary>
    public bool MayHaveStayingMajority(GroupConfiguration members) =>
        members.Voters.Count(voter => !Stops(voter.Id)) > members.Voters.Count / 2;

    private bool MustWait(GroupConfiguration members) => MembershipPolicy.MustWait(Describe(members), localId);

    /// <summary>The facts as this member sees them. The leader needs some time to notice a killed voter, and may be that one.</summary>
    private MembershipFacts Describe(GroupConfiguration members) => new()
    {
        Voters = [.. members.Voters.Select(DescribeVoter)],
        Learners = [.. members.Members.Where(member => member.Role == RaftMemberRole.Learner).Select(DescribeLearner)],
        AutoAdmit = options.AutoAdmit,
        ReplaceDeadVoters = options.ReplaceDeadVoters,
        MaxVoters = options.MaxVoters,
    };

    private VoterFact DescribeVoter(RaftMember voter) => new(voter.Id, voter.Id == localId || _answers.ContainsKey(voter.Id), IsDead: false)
    {
        Stops = Stops(voter.Id),
        IsDisposable = voter.Id == localId && IsDisposable,
    };

    /// <summary>A dead learner stays a member. It must not delay each stop of all members whose disks stay.</summary>
    private LearnerFact DescribeLearner(RaftMember learner) => new(learner.Id, IsReady: false)
    {
        MayStay = options.IsStandby?.Invoke(learner.Id) != true && !Stops(learner.Id) && (IsDisposable || MayRun(learner.Id)),
    };

    private bool MayRun(string id) => _answers.ContainsKey(id) || engine.ReportedSilenceOf(id) < options.DeadVoterGracePeriod;

    private bool Stops(string id) => id == localId || (_answers.TryGetValue(id, out var stops) ? stops : notices.HasAnnounced(id));

    private async Task NotifyAsync(string id, GroupChannel channel, CancellationToken cancellationToken)
    {
        try
        {
            var request = new GroupRequest { Status = new() { Stopping = true, Disposable = IsDisposable } };
            var response = await channel.CallAsync(request, engine.RequestTimeout, cancellationToken).ConfigureAwait(false);
            if (response.Answer == Answer.Ok)
            {
                _answers[id] = response.Stopping;
                return;
            }
        }
        catch (PeerUnavailableException)
        {
            // The next round tries again.
        }

        _answers.TryRemove(id, out _);
    }
}
