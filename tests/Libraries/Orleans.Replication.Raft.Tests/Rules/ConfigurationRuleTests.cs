namespace Orleans.Replication.Raft.Tests.Rules;

/// <summary>Tests which members count for a majority, and when the members may change (Raft thesis §4).</summary>
public sealed class ConfigurationRuleTests
{
    [Fact]
    public void More_than_half_of_the_voters_are_a_majority() => RuleTable.Holds(
        """
        members   | these | majority | because
        a b c     | a b   | True     | two of three
        a b c     | a     | False    | one of three
        a b c d   | a b   | False    | two of four
        a b (c)   | a b   | True     | two of two: learners do not count
        a b (c)   | a c   | False    | one of two
        a b c     | a x y | False    | x and y are not members
        """,
        row => ConfigurationRule.IsMajority(row.Members(0), row.Words(1).Contains));

    [Fact]
    public void A_leader_can_change_one_voter_at_a_time_after_the_last_change_is_committed() => RuleTable.Holds(
        """
        now     | in entry | next      | committed entry, its term | obstacle                                                          | because
        a b c   | 4        | a b c d   | 6 3                       | -                                                                 | one voter more
        a b c   | 4        | a b       | 6 3                       | -                                                                 | one voter less
        a b (c) | 4        | a b c     | 6 3                       | -                                                                 | a learner becomes a voter
        a b c   | 4        | a b c (d) | 6 3                       | -                                                                 | learners do not count
        a b c   | 4        | a b d     | 6 3                       | One change adds or removes one voter, not 2.                      | a with b, and c with d, would be two majorities
        a b c   | 7        | a b c d   | 6 3                       | The configuration of entry 7 is not committed yet.                | two changes at once have majorities that do not meet
        a b c   | 4        | a b c d   | 6 2                       | The leader of term 3 has not committed an entry of its term yet.  | another leader may have begun a change that this one does not know
        """,
        row => ConfigurationRule.FindObstacle(new LoggedConfiguration(row.Number(1), row.Members(0)), row.Members(2), (row.Numbers(3)[0], row.Numbers(3)[1]), term: 3));
}
