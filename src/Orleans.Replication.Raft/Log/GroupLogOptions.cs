using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.Log;

/// <summary>The functions that a group's log needs from its engine.</summary>
internal interface ILogOwner
{
    /// <summary>Checks whether this member may start a term as the leader (<see cref="Rules.VoteRule.IsElected"/>).</summary>
    bool IsElected(long term, GroupConfiguration configuration);

    /// <summary>Called before a term or a vote is written.</summary>
    void OnBallot(long term);

    /// <summary>On the leader: commits the entries that a majority has on disk.</summary>
    void Commit(LeaderTerm leadership);

    /// <summary>On the leader: returns the last entry that a voter has acknowledged in a term. For this member itself, returns any higher number. Must not wait.</summary>
    long FlushedIndexOf(string voter, long term);

    /// <summary>Called when the commit index has moved.</summary>
    void OnCommitted();

    /// <summary>Called when this member has voted for itself in a new term, just before the engine asks for votes.</summary>
    void OnCandidate();
}

/// <summary>The options and dependencies of a group's log.</summary>
internal sealed record GroupLogOptions(NodeLog Log, GroupRecords Records, IStateMachine StateMachine, ConfigurationFormat Format, ConfigurationHistory Configurations)
{
    /// <summary>Maximum bytes of entries in one message to a member.</summary>
    public int MaxBytesPerRead { get; init; } = 1 << 20;

    /// Maximum number of entries in one message to a member.
    public int MaxEntriesPerRead { get; init; } = 1024;

    /// <summary>The last entry that the state has applied. If the log ends earlier, it is damaged.</summary>
    public long StateIndex { get; init; }

    /// <summary>Returns the entries to keep behind the newest snapshot. Called without the log's gate.</summary>
    public Func<LogTail> Tail { get; init; } = () => default;

    /// <summary>The minimum term of this member.</summary>
    public long FirstTerm { get; init; }

    /// <summary>Called once, before this member acknowledges an entry for the first time. Null if that has happened before; then the log's entries must exist.</summary>
    public Action? Begun { get; init; }

    /// <summary>Called once, before this member sends the first answer that depends on its term or vote. Null if that has happened before; then the term and the vote must be in the log.</summary>
    public Action? VoteBegun { get; init; }

    /// <summary>Called after a wait for the disk, with the timestamp of the start of the wait.</summary>
    public Action<long>? Flushed { get; init; }

    /// <summary>Called when the leader commits an entry, with the timestamp at which its own copy was on disk.</summary>
    public Action<long>? Committing { get; init; }
}
