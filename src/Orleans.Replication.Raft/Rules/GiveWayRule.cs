namespace Orleans.Replication.Raft.Rules;

/// <summary>What a leader knows about another voter that answers its heartbeats.</summary>
/// <param name="WriteTime">How long a write takes there, with the way to the voter and back.</param>
/// <param name="IsStalled">True if entries do not reach the voter at all, although its disk works.</param>
/// <param name="HasWholeLog">True if the voter has all entries of the leader.</param>
/// <param name="HasFailedForLong">True if the messages with entries have failed for several times as long as a stall needs.</param>
internal readonly record struct FollowerFact(TimeSpan WriteTime, bool IsStalled, bool HasWholeLog, bool HasFailedForLong = false);

/// <summary>Decides when a leader lets another voter try (SAFETY S20). It does so only if another one could do better.</summary>
internal static class GiveWayRule
{
    /// <summary>How many times slower than the others' a leader's disk may be.</summary>
    private const int Slower = 4;

    /// <summary>How many times the tolerance a write takes before it counts as hanging.</summary>
    private const int Hanging = 10;

    /// <summary>
    /// True if the leader's current write takes far longer than the writes of a majority without the leader. If the write hangs,
    /// one better voter is enough: it may reach a majority that the leader does not reach.
    /// </summary>
    /// <param name="writing">How long the leader's current write has taken.</param>
    /// <param name="tolerance">A write that is shorter never counts.</param>
    /// <param name="voters">The number of voters, with the leader.</param>
    /// <param name="answering">The other voters that answer.</param>
    public static bool IsDiskTooSlow(TimeSpan writing, TimeSpan tolerance, int voters, IEnumerable<FollowerFact> answering) =>
        answering.Count(voter => writing >= tolerance + (Slower * voter.WriteTime)) > (writing < Hanging * tolerance ? voters / 2 : 0);

    /// <summary>
    /// True if entries cannot reach a majority because of stalled links, and another voter can be elected. If that is unknown, the
    /// leader gives way later: the others may reach voters that it does not reach.
    /// </summary>
    /// <param name="voters">The number of voters, with the leader.</param>
    /// <param name="answering">The other voters that answer.</param>
    public static bool IsStalled(int voters, IReadOnlyCollection<FollowerFact> answering) =>
        answering.Any(voter => voter.IsStalled) && 1 + answering.Count(voter => !voter.IsStalled) <= voters / 2
        && (answering.Count > voters / 2 || answering.Any(voter => voter.HasWholeLog || voter.HasFailedForLong));
}
