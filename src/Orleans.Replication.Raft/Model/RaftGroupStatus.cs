using System.Net;

namespace Orleans.Replication.Raft;

/// <summary>The status of one replica at one moment.</summary>
public sealed record RaftGroupStatus
{
    /// <summary>
    /// Starts the <see cref="DiskAlarm"/> of a replica whose own disk is nearly full. Other silos recognize that state by
    /// this text, also those of other releases: do not change it.
    /// </summary>
    internal const string OwnDiskIsLow = "The disk is nearly full";

    /// <summary>Like <see cref="OwnDiskIsLow"/>, for a replica with room whose group refuses writes.</summary>
    internal const string OtherDisksAreLow = "The disks of other members are nearly full";

    /// <summary>The group's name.</summary>
    public required string Name { get; init; }

    /// <summary>This replica's role.</summary>
    public required RaftRole Role { get; init; }

    /// <summary>The current term, as stored on disk.</summary>
    public required long Term { get; init; }

    /// <summary>The id of the current leader, which may be this member; null if this replica knows none.</summary>
    public required string? Leader { get; init; }

    /// <summary>The highest log index that this replica knows to be committed.</summary>
    public required long CommitIndex { get; init; }

    /// <summary>The highest log index that this replica has applied to its state. Never above <see cref="CommitIndex"/>.</summary>
    public required long AppliedIndex { get; init; }

    /// <summary>The group's members, sorted by id. They come from the newest configuration in this replica's log, which may not be committed yet.</summary>
    public required IReadOnlyList<RaftMember> Members { get; init; }

    /// <summary>
    /// The processes that have asked this member to join, and are not members yet; the oldest request first. They wait for <see cref="RaftGroup.AddVoterAsync"/>, <see
    /// cref="RaftGroup.AddLearnerAsync"/> or <see cref="RaftOptions.AutoAdmit"/>. Requests to other members are not included.
    /// </summary>
    public IReadOnlyList<WaitingPeer> Waiting { get; init; } = [];

    /// <summary>What this member waits for before it takes part: the other first voters while the group is founded, or a leader to catch up with. Null if the member takes part.</summary>
    public string? WaitsFor { get; init; }

    /// <summary>
    /// Voters that are listed in <see cref="RaftGroupOptions.Voters"/>, but are not members of the group and were not among its first voters; sorted. Listing a voter there does
    /// not add it to an existing group: call <see cref="RaftGroup.AddVoterAsync"/>. Empty until this replica has caught up with the group.
    /// </summary>
    public IReadOnlyList<string> UnknownVoters { get; init; } = [];

    /// <summary>
    /// The id of the group's history. It changes when the group is restored from a backup, or recovered from one surviving member. Members refuse peers with another incarnation.
    /// Null while this replica does not know the group yet, and while it is stopped.
    /// </summary>
    public string? Incarnation { get; init; }

    /// <summary>
    /// The cluster version of the group, as this replica knows it: the formats and messages that its members use. It rises
    /// after an upgrade (<see cref="RaftOptions.UpgradeHoldTime"/>). 0 while this replica is stopped.
    /// </summary>
    public int ClusterVersion { get; init; }

    /// <summary>Why this replica is out of service; null while it is healthy.</summary>
    public string? Fault { get; init; }

    /// <summary>True if the member replaces the replica with the <see cref="Fault"/> by itself.</summary>
    internal bool IsRecovering { get; init; }

    /// <summary>
    /// A problem with the disk; null if there is none. Possible problems: the disk of this member, or the disks of the group, are nearly full; no snapshot can be taken; or the
    /// disk accepts no writes, and <see cref="Fault"/> is set too. The alarm ends when there is enough space. No restart is needed.
    /// </summary>
    public string? DiskAlarm { get; init; }

    /// <summary>The index of the last snapshot that a leader has begun to send. The commit index does not show that lag.</summary>
    internal long OfferedIndex { get; init; }

    /// <summary>
    /// Set if the members' states differ and no majority of them is equal (SAFETY 14). The members continue, and an operator must decide which state is right. Null otherwise. If
    /// only a minority differs from a majority, its members go into quarantine instead.
    /// </summary>
    public string? Divergence { get; init; }

    /// <summary>
    /// A problem with the clocks, and how to correct it: this member's clock, or the group's time, differs too much from the clocks of a majority. Null if there is none. The group
    /// continues, because its time advances with the leader's monotonic clock.
    /// </summary>
    public string? Clock { get; init; }

    /// <summary>
    /// Describes the background tasks of this replica that have failed. Null if there are none. A task that was started again
    /// is listed until it has run for a minute.
    /// </summary>
    public string? FailedTasks { get; init; }

    /// <summary>The reason why this member's files were moved to quarantine. The member does not vote until its peers have restored the data. Null otherwise.</summary>
    public string? Quarantine { get; init; }
}

/// <summary>The role of a replica in its group.</summary>
public enum RaftRole
{
    /// <summary>Not started, stopping, or out of service; see <see cref="RaftGroupStatus.Fault"/>.</summary>
    Stopped,

    /// <summary>Receives the log without voting. The replica was added as a learner, is not a member yet, or started with an empty disk.</summary>
    Learner,

    /// <summary>Follows a leader, or waits for an election.</summary>
    Follower,

    /// <summary>Is a candidate in an election.</summary>
    Candidate,

    /// <summary>Is the leader, and has committed an entry of its own term.</summary>
    Leader,

    /// <summary>Was removed from the group. It keeps its data, but does not take part until it is added again.</summary>
    Removed,
}

/// <summary>One member of a group, as stored in the group's log.</summary>
/// <param name="Id">The member's identity.</param>
/// <param name="EndPoint">The member's address, in a form that the connection factory accepts.</param>
/// <param name="Role">Whether the member votes.</param>
public sealed record RaftMember(string Id, EndPoint EndPoint, RaftMemberRole Role)
{
    /// <inheritdoc/>
    public override string ToString() => Id;
}

/// <summary>Whether a member is a voter.</summary>
public enum RaftMemberRole
{
    /// <summary>Receives the log, does not vote, and never leads.</summary>
    Learner = 0,

    /// <summary>Votes, counts for majorities, and can become the leader.</summary>
    Voter = 1,
}

/// <summary>A process that has asked to join a group, and is not a member yet.</summary>
/// <param name="Peer">
/// The process: the id that the transport has authenticated, and the address that the process has reported. Pass it to <see cref="RaftGroup.AddVoterAsync"/> or <see
/// cref="RaftGroup.AddLearnerAsync"/>.
/// </param>
/// <param name="Since">The time of the first request to this member. The process repeats its request. It is removed from the list one minute after the last request.</param>
public sealed record WaitingPeer(RaftPeer Peer, DateTimeOffset Since);
