namespace Orleans.Replication.Raft.Tests.Rules;

/// <summary>Tests who may vote, who may be a candidate, and who is elected (Raft §5.2).</summary>
public sealed class VoteRuleTests
{
    [Fact]
    public void A_member_may_vote_unless_a_promise_or_a_reservation_forbids_it() => RuleTable.Holds(
        """
        is admitted | has promised | reserved for | candidate | votes | because
        yes         | no           | -            | b         | True  | nothing binds it
        no          | no           | -            | b         | False | its disk may have lost a vote of this very term
        yes         | yes          | -            | b         | False | a leader relies on its promise
        yes         | no           | b            | b         | True  | leadership is being transferred to b
        yes         | no           | b            | c         | False | leadership is being transferred to b, not c
        yes         | yes          | b            | b         | True  | the leader has given up its lease, and has chosen b as its successor
        yes         | yes          | b            | c         | False | leadership is being transferred to b, not c
        no          | yes          | b            | b         | False | its disk may have lost a vote of this very term
        """,
        row => VoteRule.MayVote(new VoterState(row.Yes(0), row.Yes(1), row[2]), row[3]!));

    [Fact]
    public void Only_an_admitted_voter_of_the_last_configuration_may_be_a_candidate() => RuleTable.Holds(
        """
        member | is admitted | is removed | members in its log | members it would ask | stands | because
        a      | yes         | no         | a b c              | a b c                | True   | it is a voter
        a      | yes         | no         | (a) b c            | (a) b c              | False  | a learner does not vote
        a      | yes         | no         | b c                | b c                  | False  | it is not a member
        a      | yes         | yes        | a b c              | a b c                | False  | the group has removed it, which its log does not have yet
        a      | no          | no         | a b c              | a b c                | False  | its disk may have lost the last term
        a      | yes         | no         | a b c d            | a b c                | False  | the votes would be counted by another configuration than they are asked for
        """,
        row =>
        {
            var logged = new LoggedConfiguration(1, row.Members(3));
            return VoteRule.MayStand(row[0]!, row.Yes(1), row.Yes(2), logged, row[3] == row[4] ? logged : new LoggedConfiguration(0, row.Members(4)));
        });

    [Fact]
    public void A_candidate_needs_the_votes_of_a_majority_in_its_own_log() => RuleTable.Holds(
        """
        candidate | term | votes (term, voter) | members in its log | elected | because
        a         | 7    | 7a                  | a b c              | False   | one of three is not a majority
        a         | 7    | 7a 7a               | a b c              | False   | a vote counts once
        a         | 7    | 7a 7c               | a b c              | True    | two of three
        a         | 7    | 7a 7b               | a b c d            | False   | two of four are not a majority
        a         | 7    | 7a 7b 7c            | a d e              | False   | b and c were removed, and may not know it
        a         | 7    | 7a 7b 7c 7d         | a d e              | True    | a and d are two of three
        a         | 7    | 7a 7b               | a (b) c d          | False   | the vote of a learner does not count
        a         | 8    | 7a 7b               | a b c              | False   | these votes are of term 7
        a         | 8    | 7a 8a 7c            | a b c              | False   | c has voted in term 7
        a         | 7    | 7a 7b 8a            | a b c              | False   | it is a candidate of term 8 by now
        a         | 7    | 7a 7b 7c            | b c                | False   | it is not a member itself
        a         | 7    | 7a 7b 7c            | (a) b c            | False   | it is a learner itself
        """,
        row => VoteRule.IsElected(row[0]!, row.Number(1), row.Words(2).Aggregate(Votes.None, (votes, vote) => votes.With(vote[0] - '0', vote[1..])), row.Members(3)));

    [Fact]
    public void A_member_that_lost_its_disk_follows_a_leader_that_a_majority_agrees_on() => RuleTable.Holds(
        """
        voters    | reports (voter, leader, term, history) | follows | because
        a b c     | bb5x cb5x                              | (5, x)  | two of three agree without this member
        a b c     | bb5x                                   | -       | this member may have voted for another leader of term 5
        a b c     | bb5x cb6x                              | -       | they do not agree on the term
        a b c     | bb5x cc5x                              | -       | they do not agree on the leader
        a b c     | bb5x cb5y                              | -       | they are of two histories of the group
        a b (c) d | bb5x cb5x                              | -       | c is a learner
        """,
        row => VoteRule.FindAgreedLeader(row.Words(1).Select(report => new LeaderReport(report[..1], report[1..2], report[2] - '0', report[3..])), row.Members(0)));
}
