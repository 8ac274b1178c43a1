namespace Orleans.Replication.Raft;

/// <summary>A change of a group's members was refused. Nothing was changed.</summary>
public sealed class MembershipChangeException : RaftException
{
    /// <summary>Creates the exception.</summary>
    public MembershipChangeException(MembershipChangeRefusal reason, string message, long lag = 0) : base(message)
    {
        // Serializers that do not know this class still pass on Data.
        Data[nameof(Reason)] = (int)reason;
        Data[nameof(Lag)] = lag;
    }

    /// <summary>Why the change was refused.</summary>
    public MembershipChangeRefusal Reason => (MembershipChangeRefusal)(Data[nameof(Reason)] as int? ?? 0);

    /// <summary>For <see cref="MembershipChangeRefusal.Lagging"/>: the number of log entries that the learner is missing. 0 if it has all entries, but is not ready for another reason.</summary>
    public long Lag => Data[nameof(Lag)] as long? ?? 0;
}

/// <summary>Why a change of a group's members was refused. The values are part of the wire format.</summary>
public enum MembershipChangeRefusal
{
    /// <summary>An earlier change is not committed yet. Only one member can be changed at a time. Retry later.</summary>
    ChangePending = 1,

    /// <summary>The member to promote, demote or move is not a member of the group.</summary>
    NoMember = 2,

    /// <summary>The peer to add is already a voter, or a learner with another address.</summary>
    MemberAlready = 3,

    /// <summary>The learner has not caught up, or is not ready to vote. <see cref="MembershipChangeException.Lag"/> is the number of missing log entries. Retry later.</summary>
    Lagging = 4,

    /// <summary>The group already has the maximum number of voters (<see cref="RaftGroup.MaxVoters"/>).</summary>
    TooManyVoters = 5,

    /// <summary>The last voter cannot be removed or demoted.</summary>
    LastVoter = 6,

    /// <summary>
    /// Too few of the remaining voters can be reached, or have room on their disks, for a majority. After the change, the
    /// group could not write until some of them are back or have room.
    /// </summary>
    NoMajority = 7,

    /// <summary>The silo has replicas of shards that cannot move to other silos. The message says what is missing.</summary>
    ReplicasNeeded = 8,

    /// <summary>The learner is a standby, which never votes.</summary>
    Standby = 9,
}
