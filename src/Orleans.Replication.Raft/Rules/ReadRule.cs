using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.Rules;

/// <summary>Decides whether a leader may give a read index without asking the other voters (SAFETY 6).</summary>
/// <remarks>
/// A read needs a majority that was still in the leader's term after the read began: then no later leader was elected before.
/// The request of a voter proves this for that voter, like its answer to a heartbeat. The leader knows it of itself.
/// </remarks>
internal static class ReadRule
{
    /// <param name="members">The leader's configuration.</param>
    /// <param name="leader">The leader.</param>
    /// <param name="term">The leader's term, after the request has arrived.</param>
    /// <param name="asker">The member that asks.</param>
    /// <param name="askerTerm">Its term after its reads began; 0 if it may have forgotten a later term (SAFETY 12).</param>
    public static bool IsConfirmedBy(GroupConfiguration members, string leader, long term, string asker, long askerTerm) =>
        askerTerm == term && ConfigurationRule.IsMajority(members, id => id == leader || id == asker);
}
