using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.Rules;

/// <summary>
/// Decides which members count for a majority, and when a leader may change them (Raft thesis §4). The last configuration in the log is used as soon as its entry is in the log,
/// even if it is not committed (<see cref="ConfigurationHistory"/>).
/// </summary>
internal static class ConfigurationRule
{
    /// <summary>True if the given members are more than half of the voters. Learners and removed members do not count (thesis §4.2.1).</summary>
    public static bool IsMajority(GroupConfiguration configuration, Func<string, bool> isAmong) =>
        configuration.Voters.Count(voter => isAmong(voter.Id)) > configuration.Voters.Count / 2;

    /// <summary>
    /// Returns the first entry that a leader must not send to a member yet; null if it may send all (SAFETY 33).
    /// A voter gets the entry that takes its vote only when that is committed. With the entry, it cannot be a candidate,
    /// and it refuses the candidates without the entry, which may need its vote.
    /// </summary>
    /// <param name="member">The receiver.</param>
    /// <param name="committed">The last committed configuration.</param>
    /// <param name="now">The last configuration in the leader's log.</param>
    public static long? FindWithheld(string member, LoggedConfiguration committed, LoggedConfiguration now) =>
        committed.Configuration.IsVoter(member) && !now.Configuration.IsVoter(member) ? now.Index : null;

    /// <summary>
    /// Checks whether a leader may append a new configuration to its log. Every majority of the old configuration must share a member with every majority of the new one. Otherwise
    /// two leaders could be elected in one term.
    /// </summary>
    /// <param name="now">The current configuration.</param>
    /// <param name="next">The new configuration.</param>
    /// <param name="committed">The index and the term of the last committed entry.</param>
    /// <param name="term">The leader's term.</param>
    /// <returns>Null if the leader may append the configuration; otherwise the reason, as a sentence.</returns>
    public static string? FindObstacle(LoggedConfiguration now, GroupConfiguration next, (long Index, long Term) committed, long term)
    {
        // Thesis §4.1: change only one server at a time.
        var changed = now.Configuration.Voters.Select(voter => voter.Id).ToHashSet();
        changed.SymmetricExceptWith(next.Voters.Select(voter => voter.Id));
        if (changed.Count > 1)
            return $"One change adds or removes one voter, not {changed.Count}.";
        if (now.Index > committed.Index)
            return $"The configuration of entry {now.Index} is not committed yet.";

        // This is the correction of thesis §4.1 from July 2015. Without it, two leaders could each append a configuration that follows the same old one.
        return committed.Term == term ? null : $"The leader of term {term} has not committed an entry of its term yet.";
    }
}
