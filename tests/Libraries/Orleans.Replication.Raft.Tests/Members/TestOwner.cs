using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Messages;

namespace Orleans.Replication.Raft.Tests.Members;

/// <summary>Replaces the engine in tests of a log or a member, and allows everything.</summary>
internal sealed class TestOwner : ILogOwner, ICandidate, ILeader
{
    /// <summary>Returns true if this member is elected in a term.</summary>
    public Func<long, GroupConfiguration, bool> IsElected { get; set; } = (_, _) => true;

    public bool MayStand => true;

    public bool IsGroupLow => false;

    public uint UsedReserve => 0;

    public bool MayLead { get; set; } = true;

    public Heartbeat? SharedHeartbeat { get; init; }

    public Heartbeat? NextSharedHeartbeat() => SharedHeartbeat;

    public ValueTask QuiesceAsync(LeaderTerm leadership, CancellationToken cancellationToken) => default;

    public void ProbeLinks()
    {
    }

    public long ReadIndexIn(long term) => 0;

    public void Wake()
    {
    }

    public bool MayVoteFor(string candidate) => true;

    public VoteRound JoinRound(string voter) => new(voters: 1);

    public void OnBallotAnswer(long term, RaftResponse response)
    {
    }

    public void Describe(Append heartbeat)
    {
    }

    public void OnBallot(long term)
    {
    }

    public void OnCandidate()
    {
    }

    public void OnVote(long term, string voter)
    {
    }

    public void OnHigherTerm(string member, long term)
    {
    }

    public void OnLogFailed(Exception exception)
    {
    }

    public void Commit(LeaderTerm leadership)
    {
    }

    /// <summary>The last entry that all voters have acknowledged.</summary>
    public long Flushed { get; set; }

    public long FlushedIndexOf(string voter, long term) => Flushed;

    public void OnCommitted()
    {
    }

    bool ILeader.MayLead(LeaderTerm leadership) => MayLead;

    bool ILogOwner.IsElected(long term, GroupConfiguration configuration) => IsElected(term, configuration);
}
