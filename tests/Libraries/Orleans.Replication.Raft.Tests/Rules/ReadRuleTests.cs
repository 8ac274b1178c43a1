using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Rules;

public sealed class ReadRuleTests
{
    [Theory]
    [InlineData("abc", "b", 7, true)]
    [InlineData("ab", "b", 7, true)]
    [InlineData("abc", "b", 0, false)]
    [InlineData("abc", "b", 6, false)]
    [InlineData("abc", "b", 8, false)]
    [InlineData("abc", "a", 7, false)]
    [InlineData("abc", "learner", 7, false)]
    [InlineData("abcd", "b", 7, false)]
    [InlineData("abcde", "b", 7, false)]
    [InlineData("bcd", "b", 7, false)]
    public void A_request_confirms_the_leader_only_if_both_are_a_majority_in_one_term(string voters, string asker, long term, bool confirms)
    {
        var members = GroupConfiguration.Of([.. voters.Select(id => TestMember.Peer($"{id}"))]);

        Assert.Equal(confirms, ReadRule.IsConfirmedBy(members, "a", 7, asker, term));
    }
}
