using CsCheck;

namespace Orleans.Replication.Raft.Tests.Rules;

/// <summary>Tests which entries are committed (Raft §5.3 and §5.4.2).</summary>
public sealed class CommitRuleTests
{
    [Fact]
    public void A_leader_commits_entries_on_a_majority_of_disks_up_to_an_entry_of_its_own_term() => RuleTable.Holds(
        """
        leader's term | terms of its entries | flushed by voters | committed | commits | because
        2             | 1 1 2 2              | 4 4 0             | 2         | 4       | two of three have entry 4
        2             | 1 1 2 2              | 4 3 3             | 2         | 3       | all have entry 3, and only one has entry 4
        2             | 1 1 2 2              | 4 0 0             | 2         | 2       | one of three is not a majority
        2             | 1 1 2 2              | 4                 | 2         | 4       | a voter that is alone is a majority
        2             | 1 1 2 2              | 4 4               | 2         | 4       | both of two have it
        2             | 1 1 2 2              | 4 2               | 2         | 2       | one of two is not a majority
        2             | 1 1 2 2              | 4 4 2 2           | 2         | 2       | two of four are not a majority
        2             | 1 1 2 2              | 4 4 3 0 0         | 2         | 3       | the third of five has entry 3 (SAFETY S3: the median of the first three answers is 4)
        2             | 1 1 2 2              | 4 4 0 0 0         | 2         | 2       | two of five are not a majority
        4             | 1 2 4                | 3 2 2 1 1         | 1         | 1       | entry 2 is on three of five disks, and a leader of term 3 may still replace it (Raft, figure 8 c)
        4             | 1 2 4                | 3 3 3 1 1         | 1         | 3       | with entry 3 of its own term, entry 2 is committed as well (Raft, figure 8 e)
        2             | 1 1 2 2              | 4 1 1             | 2         | 2       | the commit index never goes back
        """,
        row => CommitRule.OfLeader(row.Number(3), row.Numbers(2), row.Number(0), index => row.Numbers(1)[index - 1]));

    [Fact]
    public void A_follower_commits_only_entries_that_it_has_compared_with_the_leaders_log() => RuleTable.Holds(
        """
        committed at the leader | compared up to | commits | because
        9                       | 12             | 9       | the rest is not committed
        9                       | 5              | 5       | what follows entry 5 here may be another leader's
        """,
        row => CommitRule.OfFollower(row.Number(0), row.Number(1)));

    [Fact]
    public void ReachedByMajority_returns_the_highest_index_that_more_than_half_have_reached() => Gen.Long[0, 8].Array[1, 7].Sample(reached =>
    {
        var expected = reached.Where(index => reached.Count(other => other >= index) > reached.Length / 2).Max();
        return CommitRule.ReachedByMajority(reached.ToArray()) == expected;
    });
}
