using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.Rules;

/// <summary>
/// Decides when a follower may commit an entry before the leader knows of its flush (SAFETY 26). Both halves together
/// are the conditions of <see cref="CommitRule.OfLeader"/>.
/// </summary>
internal static class OfferRule
{
    /// <summary>True if the leader may offer a flushed entry of its own term to a member.</summary>
    /// <param name="members">The last configuration in the leader's log.</param>
    /// <param name="committed">The leader's commit index.</param>
    public static bool MayOffer(LoggedConfiguration members, long committed, string leader, string member) =>
        members.Index <= committed && ConfigurationRule.IsMajority(members.Configuration, id => id == leader || id == member);

    /// <summary>True if a follower may commit one of its entries, because of an offer.</summary>
    /// <param name="entry">The entry, which is on the follower's disk.</param>
    /// <param name="writtenTerm">The highest term that the follower has begun to write.</param>
    public static bool MayTake(LogEntryId offer, LogEntryId entry, long writtenTerm) =>
        entry.Index <= offer.Index && entry.Term == offer.Term && writtenTerm == offer.Term;
}
