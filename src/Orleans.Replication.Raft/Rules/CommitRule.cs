namespace Orleans.Replication.Raft.Rules;

/// <summary>Decides which log entries are committed (Raft §5.3 and §5.4.2).</summary>
internal static class CommitRule
{
    /// <summary>
    /// Returns the commit index of a leader. The leader commits all entries up to the last one that a majority has on disk, but only if this last entry is of the leader's own
    /// term. An entry of an earlier leader can be on the disks of a majority and still be replaced (Raft §5.4.2, figure 8).
    /// </summary>
    /// <param name="committed">The current commit index. It never goes back.</param>
    /// <param name="flushed">For each voter: the last entry that is on its disk and equal to the leader's. In any order; this call sorts them.</param>
    /// <param name="term">The leader's term.</param>
    /// <param name="termOf">Returns the term of an entry.</param>
    public static long OfLeader(long committed, Span<long> flushed, long term, Func<long, long> termOf) =>
        ReachedByMajority(flushed) is var index && index > committed && termOf(index) == term ? index : committed;

    /// <summary>
    /// Returns the commit index of a follower. It is limited to the entries that the follower has compared with the leader's (Raft §5.3). Later entries in its log may come from
    /// another leader.
    /// </summary>
    public static long OfFollower(long leaderCommitted, long lastCompared) => Math.Min(leaderCommitted, lastCompared);

    /// <summary>Returns the highest value that more than half of the voters have reached. Sorts the values.</summary>
    public static long ReachedByMajority(Span<long> reached)
    {
        reached.Sort();
        return reached[(reached.Length - 1) / 2];
    }
}
