using System.Collections.Immutable;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.Rules;

/// <summary>The conditions that limit a member's vote.</summary>
/// <param name="IsAdmitted">False if the member may have lost an earlier vote with its disk.</param>
/// <param name="HasPromised">True while the member has promised a leader not to vote for others.</param>
/// <param name="ReservedFor">The successor that a leader without a lease has chosen; null if there is none.</param>
internal readonly record struct VoterState(bool IsAdmitted, bool HasPromised, string? ReservedFor = null);

/// <summary>The votes that a member received in its last term as a candidate.</summary>
internal sealed record Votes(long Term, ImmutableHashSet<string> Voters)
{
    public static readonly Votes None = new(0, []);

    /// <summary>Adds a vote. Ignores votes of earlier terms.</summary>
    public Votes With(long term, string voter) => term < Term ? this : new(term, (term == Term ? Voters : []).Add(voter));
}

/// <summary>A voter's report about the current leader, for a member that has lost its disk.</summary>
internal readonly record struct LeaderReport(string Voter, string Leader, long Term, string Incarnation);

/// <summary>
/// Decides who may vote, who may be a candidate, and who is elected (Raft §5.2). The engine checks two more rules: a member votes only once in a term (Raft §5.2), and never for a
/// candidate whose log is behind its own (Raft §5.4.1).
/// </summary>
internal static class VoteRule
{
    /// <summary>
    /// True if a member may vote for a candidate, which may be the member itself. Check this before and after the vote, because a message of a leader may arrive in between. A
    /// voter must keep its promise. Otherwise it could replace a leader that still reads by lease (thesis §6.4.1), or disturb a working leader (thesis §4.2.3). A voter that has
    /// lost an earlier vote could vote twice in one term.
    /// <para>
    /// While leadership is transferred, the member votes for the leader's successor only. The promise does not matter then,
    /// because the leader has given up its lease (<see cref="Engine.VotePromise.Reserve"/>).
    /// </para>
    /// </summary>
    public static bool MayVote(VoterState voter, string candidate) =>
        voter.IsAdmitted && (voter.ReservedFor is null ? !voter.HasPromised : voter.ReservedFor == candidate);

    /// <summary>
    /// True if a candidate that is not a voter in this member's log may have become one. Then it has entries that this member
    /// lacks. A member that was removed in this member's log has none, unless a later leader has undone the removal.
    /// </summary>
    public static bool MayBeNewVoter((long Term, long Index) candidateLast, (long Term, long Index) ownLast) =>
        candidateLast.CompareTo(ownLast) > 0;

    /// <summary>
    /// True if a member may be a candidate. It must be a voter in the last configuration in its log, which is also used to count its votes. Any other candidate would only disturb
    /// the leader (thesis §4.2.3).
    /// </summary>
    /// <param name="member">The member.</param>
    /// <param name="isAdmitted">False if the member may have lost an earlier vote with its disk, and with the vote its last term.</param>
    /// <param name="isRemoved">True if the member was removed by a later configuration that is not in its log.</param>
    /// <param name="logged">The last configuration in its log.</param>
    /// <param name="asked">The configuration whose voters the engine would ask.</param>
    public static bool MayStand(string member, bool isAdmitted, bool isRemoved, LoggedConfiguration logged, LoggedConfiguration? asked) =>
        isAdmitted && !isRemoved && asked == logged && logged.Configuration.IsVoter(member);

    /// <summary>
    /// True if a candidate has won the election of a term: a majority of the voters in its own log has voted for it (Raft §5.2). Votes of removed members, of learners, and of
    /// other terms do not count.
    /// </summary>
    public static bool IsElected(string candidate, long term, Votes votes, GroupConfiguration configuration) =>
        votes.Term == term && configuration.IsVoter(candidate) && ConfigurationRule.IsMajority(configuration, votes.Voters.Contains);

    /// <summary>
    /// Finds the leader that a member without its disk may follow. A majority of the voters, not counting this member, must report the same leader. After that, the member may vote
    /// in later terms: its lost votes and promises were for no later term. Raft itself has no such rule, because it does not allow a server to lose its disk (Raft §5.6).
    /// </summary>
    /// <returns>The term and the incarnation of that leader; null if there is none yet.</returns>
    public static (long Term, string Incarnation)? FindAgreedLeader(IEnumerable<LeaderReport> reports, GroupConfiguration configuration) => reports
        .GroupBy(report => (report.Leader, report.Term, report.Incarnation))
        .Where(agreed => ConfigurationRule.IsMajority(configuration, agreed.Select(report => report.Voter).ToHashSet().Contains))
        .Select(agreed => ((long, string)?)(agreed.Key.Term, agreed.Key.Incarnation))
        .FirstOrDefault();
}
